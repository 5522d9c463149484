/* The Cluster service on complete members: membership changes as clients see them. */
#include <stdarg.h>

#include "api/cluster_version.h"
#include "kv/kv_private.h"
#include "tests/unit/node/members.h"

#define HEALTHY_MS 6000 /* links are up for long enough */

static void open_healthy(uint32_t n)
{
    open_world(n);
    run_until_ready();
    run_ms(HEALTHY_MS);
    connect_to(1);
}

static void one(void)
{
    open_healthy(1);
}

static void three(void)
{
    open_healthy(3);
}

TestSuite(rpc_cluster_one, .init = one, .fini = close_world);
TestSuite(rpc_cluster, .init = three, .fini = close_world);

/* ---- calls, returning "" or the error text ---- */

static const char *outcome(int code)
{
    return code == GRPC_OK ? "" : answer_text;
}

static const char *add(const char *url, bool learner)
{
    Etcdserverpb__MemberAddRequest req = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
    char *urls[] = {(char *)url};

    req.n_peerurls = url != NULL;
    req.peerurls = urls;
    req.islearner = learner;
    return outcome(ask("/etcdserverpb.Cluster/MemberAdd", &req,
                       &etcdserverpb__member_add_response__descriptor));
}

static uint64_t added_id(void)
{
    return ((const Etcdserverpb__MemberAddResponse *)answer_reply)->member->id;
}

static const char *remove_member(uint64_t id)
{
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;

    req.id = id;
    return outcome(ask("/etcdserverpb.Cluster/MemberRemove", &req,
                       &etcdserverpb__member_remove_response__descriptor));
}

static const char *update(uint64_t id, const char *url)
{
    Etcdserverpb__MemberUpdateRequest req = ETCDSERVERPB__MEMBER_UPDATE_REQUEST__INIT;
    char *urls[] = {(char *)url};

    req.id = id;
    req.n_peerurls = 1;
    req.peerurls = urls;
    return outcome(ask("/etcdserverpb.Cluster/MemberUpdate", &req,
                       &etcdserverpb__member_update_response__descriptor));
}

static const char *promote(uint64_t id)
{
    Etcdserverpb__MemberPromoteRequest req = ETCDSERVERPB__MEMBER_PROMOTE_REQUEST__INIT;

    req.id = id;
    return outcome(ask("/etcdserverpb.Cluster/MemberPromote", &req,
                       &etcdserverpb__member_promote_response__descriptor));
}

static const Etcdserverpb__MemberListResponse *list(void)
{
    Etcdserverpb__MemberListRequest req = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;

    req.linearizable = true;
    cr_assert_str_eq(outcome(ask("/etcdserverpb.Cluster/MemberList", &req,
                                 &etcdserverpb__member_list_response__descriptor)),
                     "");
    return (const Etcdserverpb__MemberListResponse *)answer_reply;
}

static const Etcdserverpb__Member *listed(uint64_t id)
{
    const Etcdserverpb__MemberListResponse *all = list();

    for (size_t i = 0; i < all->n_members; i++) {
        if (all->members[i]->id == id) {
            return all->members[i];
        }
    }
    return NULL;
}

static uint64_t id_of(uint32_t number)
{
    return members[number].node->members.self;
}

/* Marks it as a learner on all members, as if it had been added as one. */
static void make_learner(uint32_t number)
{
    uint64_t id = id_of(number);

    for (uint32_t i = 1; i <= n_members; i++) {
        struct kv *kv = members[i].node->kv;
        Kvd__Command__Member row = *members_row(kv, id);

        row.learner = true;
        while (kv->in_batch) {
            run_ms(1);
        }
        kv_begin(kv);
        members_put(kv, &row);
        kv_commit(kv);
    }
}

/* ---- one member ---- */

Test(rpc_cluster_one, a_cluster_of_one_grows)
{
    cr_expect_str_eq(add("http://10.0.0.9:2380", false), "");
    cr_expect_eq(((const Etcdserverpb__MemberAddResponse *)answer_reply)->n_members, 2);
    cr_expect_str_eq(add("http://10.0.0.8:2380", false),
                     api_status_text(API_NOT_ENOUGH_STARTED));
}

Test(rpc_cluster_one, the_last_member_cannot_be_removed)
{
    cr_expect_str_eq(remove_member(id_of(1)), api_status_text(API_NOT_ENOUGH_STARTED));
    members[1].config.strict_reconfig = false;
    cr_expect_str_eq(remove_member(id_of(1)), api_status_text(API_LAST_VOTER));
}

Test(rpc_cluster_one, a_learner_serves_the_same_rpcs_as_in_etcd)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;

    cr_assert_eq(put("k", "v"), GRPC_OK);
    make_learner(1);

    cr_expect_eq(get("k", true), GRPC_OK);
    cr_expect_eq(got()->n_kvs, 1);
    cr_expect_str_eq(outcome(get("k", false)), api_status_text(API_NOT_FOR_LEARNER));
    cr_expect_str_eq(outcome(put("k", "w")), api_status_text(API_NOT_FOR_LEARNER));
    cr_expect_eq(ask("/etcdserverpb.Maintenance/Status", &req,
                     &etcdserverpb__status_response__descriptor),
                 GRPC_OK);
    cr_expect(((const Etcdserverpb__StatusResponse *)answer_reply)->islearner);
}

Test(rpc_cluster_one, urls_are_checked)
{
    static const char *const bad[] = {
        NULL,         "",          "10.0.0.9:2380",       "ftp://10.0.0.9:2380",
        "http://a",   "http://:1", "http://10.0.0.9:1/x", "http://10.0.0.9:99999",
        "http://a:b",
    };

    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        cr_expect_str_eq(add(bad[i], false), api_status_text(API_MEMBER_BAD_URLS), "%s",
                         bad[i]);
    }
    cr_expect_str_eq(update(id_of(1), "http://a/"), api_status_text(API_MEMBER_BAD_URLS));
    cr_expect_eq(list()->n_members, 1);
}

/* ---- three ---- */

Test(rpc_cluster, an_added_member_has_no_name_until_it_starts)
{
    uint64_t id;

    cr_expect_str_eq(add("http://10.0.0.9:2380", false), "");
    id = added_id();
    for (uint32_t i = 1; i <= n_members; i++) {
        connect_to(i);
        cr_assert_not_null(listed(id));
        cr_expect_eq(list()->n_members, 4);
        cr_expect_str_eq(listed(id)->name, "");
        cr_expect_str_eq(listed(id)->peerurls[0], "http://10.0.0.9:2380");
        cr_expect_eq(listed(id)->n_clienturls, 0);
        cr_expect_str_neq(listed(id_of(2))->name, "");
        cr_expect_eq(listed(id_of(2))->n_clienturls, 1);
    }
    cr_expect_eq(list()->header->revision, 0);
}

Test(rpc_cluster, an_existing_member_is_not_added_again)
{
    cr_expect_str_eq(add("http://10.0.0.9:2380", false), "");
    cr_expect_str_eq(add("http://10.0.0.9:2380", false),
                     api_status_text(API_PEER_URL_EXIST));
    cr_expect_str_eq(update(id_of(1), "http://10.0.0.9:2380"),
                     api_status_text(API_PEER_URL_EXIST));
}

Test(rpc_cluster, an_id_is_never_reused)
{
    uint64_t id;

    cr_assert_str_eq(add("http://10.0.0.9:2380", false), "");
    id = added_id();
    cr_expect_str_eq(remove_member(id), "");
    cr_expect_str_eq(remove_member(id), api_status_text(API_MEMBER_NOT_FOUND));
    cr_assert_str_eq(add("http://10.0.0.9:2380", false), "", "within the same second");
    cr_expect_neq(added_id(), id);
}

Test(rpc_cluster, an_address_is_changed)
{
    cr_expect_str_eq(update(id_of(3), "http://10.0.0.9:2380"), "");
    cr_expect_str_eq(listed(id_of(3))->peerurls[0], "http://10.0.0.9:2380");
    cr_expect_str_eq(update(99, "http://10.0.0.8:2380"),
                     api_status_text(API_MEMBER_NOT_FOUND));
}

Test(rpc_cluster, a_cluster_that_just_started_rejects_changes)
{
    kill_member(2);
    start_member(2);
    kill_member(3);
    start_member(3);
    run_until_ready();

    cr_expect_str_eq(add("http://10.0.0.9:2380", false), api_status_text(API_UNHEALTHY));
    cr_expect_str_eq(add("http://10.0.0.9:2380", true), api_status_text(API_UNHEALTHY));
    cr_expect_str_eq(remove_member(id_of(2)), api_status_text(API_UNHEALTHY));
    run_ms(HEALTHY_MS);
    cr_expect_str_eq(add("http://10.0.0.9:2380", false), "");
}

Test(rpc_cluster, only_the_unreachable_member_may_be_removed)
{
    uint64_t down = id_of(3);

    kill_member(3);
    run_ms(HEALTHY_MS);

    cr_expect_str_eq(remove_member(id_of(2)), api_status_text(API_UNHEALTHY));
    cr_expect_str_eq(add("http://10.0.0.9:2380", false), api_status_text(API_UNHEALTHY));
    cr_expect_str_eq(remove_member(down), "");
    cr_expect_eq(list()->n_members, 2);
}

Test(rpc_cluster, no_member_promotes_a_lagging_learner)
{
    uint64_t id;

    cr_assert_str_eq(add("http://10.0.0.9:2380", true), "");
    id = added_id();
    cr_expect(listed(id)->islearner);
    cr_expect_str_eq(add("http://10.0.0.8:2380", true),
                     api_status_text(API_TOO_MANY_LEARNERS));
    for (uint32_t i = 1; i <= n_members; i++) {
        connect_to(i);
        cr_expect_str_eq(promote(id), api_status_text(API_LEARNER_NOT_READY), "%u", i);
        cr_expect_str_eq(promote(id_of(2)), api_status_text(API_MEMBER_NOT_LEARNER));
        cr_expect_str_eq(promote(99), api_status_text(API_MEMBER_NOT_FOUND));
    }
}

Test(rpc_cluster, any_member_promotes_a_caught_up_learner)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        uint32_t learner = i % n_members + 1;

        make_learner(learner);
        connect_to(i);
        cr_expect_str_eq(promote(id_of(learner)), "", "%u", i);
        cr_expect_not(listed(id_of(learner))->islearner);
    }
}

/* ---- before version 5 ---- */

static void three_old(void)
{
    open_world(3);
    for (uint32_t i = 1; i <= n_members; i++) {
        kill_member(i);
        members[i].config.version_max = CLUSTER_VERSION_FIRST;
    }
    for (uint32_t i = 1; i <= n_members; i++) {
        start_member(i);
    }
    run_until_ready();
    connect_to(1);
}

TestSuite(rpc_cluster_old, .init = three_old, .fini = close_world);

Test(rpc_cluster_old, membership_cannot_change)
{
    const char *why = api_status_text(API_MEMBERS_FIXED);

    cr_assert_eq(kv_cluster_version(members[1].node->kv), CLUSTER_VERSION_FIRST);
    cr_expect_str_eq(add("http://10.0.0.9:2380", false), why);
    cr_expect_str_eq(remove_member(id_of(2)), why);
    cr_expect_str_eq(update(id_of(2), "http://10.0.0.9:2380"), why);
    cr_expect_str_eq(promote(id_of(2)), why);
    cr_expect_eq(list()->n_members, 3);
    cr_expect_str_neq(listed(id_of(2))->name, "");
}
