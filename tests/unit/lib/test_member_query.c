/* How a client uses discovered members once its configured server is gone. */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include "cli/lib/client.h"
#include "cli/lib/socket.h"
#include "rpc.pb-c.h"
#include "script_server.h"

#define LEARNED_MS 2500 /* discovery is due by then */

static struct script_server a, b;
static uint64_t cluster_of_b;
static atomic_bool a_is_over;
static atomic_int n_lists;
static atomic_int n_reads_of_b;

/* Each server lists the other as a member. */
static void answer(struct script_server *s, struct wire_call *call, const char *path,
                   struct slice message)
{
    (void)message;
    if (s == &a && atomic_load(&a_is_over)) {
        s->hang_up = true;
        s->mute = true;
    } else if (strstr(path, "ListTimelines") != NULL) {
        wire_finish(call, GRPC_UNIMPLEMENTED, "unknown service kvd.v1.History");
    } else if (strstr(path, "MemberList") != NULL) {
        char url[40];
        char *urls[] = {url};
        Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
        Etcdserverpb__Member member = ETCDSERVERPB__MEMBER__INIT;
        Etcdserverpb__Member *members[] = {&member};
        Etcdserverpb__MemberListResponse list = ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;

        snprintf(url, sizeof(url), "http://127.0.0.1:%d", s == &a ? b.port : a.port);
        header.cluster_id = s == &a ? 1 : cluster_of_b;
        member.clienturls = urls;
        member.n_clienturls = 1;
        list.header = &header;
        list.members = members;
        list.n_members = 1;
        atomic_fetch_add(&n_lists, 1);
        script_send(call, &list.base);
        wire_finish(call, GRPC_OK, NULL);
    } else {
        atomic_fetch_add(&n_reads_of_b, s == &b);
        wire_send(call, slice_of("", 0));
        wire_finish(call, GRPC_OK, NULL);
    }
}

static int get(struct client *client, struct err *err)
{
    struct arena arena = {.max = MIB};
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RangeResponse *res;
    int rc = client_call(client, &client_range, &request.base, &arena, &res, err);

    arena_close(&arena);
    return rc;
}

/* A client with one configured server reads, then reads again after that server stops. */
static int read_when_it_is_gone(bool fixed, struct err *err)
{
    struct client_options options = {.n_endpoints = 1,
                                     .fixed = fixed,
                                     .dial_timeout_ms = 20000,
                                     .command_timeout_ms = 4000};
    struct endpoint ep;
    struct client *client;
    char text[64];
    int rc;

    script_start_heard(&a, answer);
    script_start_heard(&b, answer);
    snprintf(text, sizeof(text), "127.0.0.1:%d", a.port);
    cr_assert_eq(endpoint_parse(text, &ep, NULL), 0);
    options.endpoints = &ep;
    cr_assert_eq(client_open(&options, &client, NULL), 0);
    cr_assert_eq(get(client, err), 0);
    nanosleep(&(struct timespec){LEARNED_MS / 1000, LEARNED_MS % 1000 * 1000000}, NULL);
    AWAIT(fixed || atomic_load(&n_lists) > 0);
    cr_assert_eq(get(client, err), 0);
    cr_assert_eq(b.n_connections, 0, "the given server is there");

    atomic_store(&a_is_over, true);
    shutdown(a.listener, SHUT_RDWR);
    rc = get(client, err);

    client_close(client);
    script_stop(&a);
    script_stop(&b);
    return rc;
}

Test(member_query, a_discovered_member_replaces_an_unreachable_endpoint)
{
    struct err err;

    cluster_of_b = 1;
    cr_assert_eq(read_when_it_is_gone(false, &err), 0, "%s", err.text);
}

Test(member_query, a_foreign_cluster_at_a_discovered_address_gets_no_calls)
{
    struct err err;

    cluster_of_b = 2;
    cr_assert_eq(read_when_it_is_gone(false, &err), ERR_NETWORK);
    cr_assert_not_null(strstr(err.text, "now belongs to another cluster"), "%s",
                       err.text);
    cr_assert_eq(atomic_load(&n_reads_of_b), 0, "only its identity is queried");
}

Test(member_query, fixed_endpoints_disable_discovery)
{
    struct err err;

    cluster_of_b = 1;
    cr_assert_eq(read_when_it_is_gone(true, &err), ERR_NETWORK);
    cr_assert_eq(atomic_load(&n_lists), 0);
}
