#include "node/health/availability.h"

#include "health.pb-c.h"
#include "history.pb-c.h"
#include "node/pages/health.h"
#include "tests/sim/world/sim_net.h"
#include "tests/unit/node/lockers.h"

#define PROMPT_MS 20

enum { HOLDER, WAITER, ETCD_WAITER, WATCHER };

static uint32_t follower;
static uint32_t other;

/* On a follower, two clients wait for a lock and one watches without requiring a leader.
 */
static void three(void)
{
    Etcdserverpb__WatchRequest req = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;

    open_lockers(3, 1);
    grant_leases(3);
    follower = leader_number() % 3 + 1;
    other = follower % 3 + 1;
    for (int i = 0; i < LOCKERS; i++) {
        locker_connect(i, follower);
    }
    acquire_begin(HOLDER, "n", 1, "h", FOR_EVER);
    acquire_begin(WAITER, "n", 2, "h", FOR_EVER);
    lock_begin(ETCD_WAITER, "n", 3);
    create.key = bytes_of("k");
    req.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    req.create_request = &create;
    lockers[WATCHER].type = &etcdserverpb__watch_response__descriptor;
    sim_rpc_begin(&lockers[WATCHER].rpc, "/etcdserverpb.Watch/Watch", false);
    sim_rpc_send(&lockers[WATCHER].rpc, &req.base);
    run_ms(SETTLE_MS);
    cr_assert_eq(lockers[WATCHER].n_heard, 1);
}

TestSuite(availability, .init = three, .fini = close_lockers, .timeout = 60);

static void isolate(uint32_t number)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        if (i != number) {
            sim_net_cut(sim_world_net(world), number, i, true);
            sim_net_cut(sim_world_net(world), i, number, true);
        }
    }
}

static bool is_serving(void)
{
    Grpc__Health__V1__HealthCheckRequest req =
        GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;

    cr_assert_eq(ask("/grpc.health.v1.Health/Check", &req,
                     &grpc__health__v1__health_check_response__descriptor),
                 GRPC_OK);
    return ((const Grpc__Health__V1__HealthCheckResponse *)answer_reply)->status ==
           GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING;
}

static bool status_lists(enum api_status status)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;
    const Etcdserverpb__StatusResponse *res;

    cr_assert_eq(ask("/etcdserverpb.Maintenance/Status", &req,
                     &etcdserverpb__status_response__descriptor),
                 GRPC_OK);
    res = (const Etcdserverpb__StatusResponse *)answer_reply;
    for (size_t i = 0; i < res->n_errors; i++) {
        if (strcmp(res->errors[i], api_status_text(status)) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_ready(uint32_t number)
{
    const struct health_query query = {.check = slice_str("linearizable_read")};
    struct health health;
    struct buf page;
    bool ready;

    buf_init(&page, MIB);
    node_get_health(members[number].node, &health);
    ready = health_render(HEALTH_PAGE_READYZ, &query, &health, true, &page);
    buf_close(&page);
    return ready;
}

static void assert_ended(int i, enum api_status status)
{
    cr_assert(lockers[i].done, "client %d still waits", i);
    cr_assert_eq(lockers[i].code, GRPC_UNAVAILABLE);
    cr_assert_str_eq(lockers[i].text, api_status_text(status));
}

static void assert_rejects(uint32_t number, enum api_status status)
{
    uint64_t began;

    connect_to(number);
    began = sim_world_now(world);
    cr_assert_eq(get("k", false), GRPC_UNAVAILABLE);
    cr_assert_str_eq(answer_text, api_status_text(status));
    cr_assert_eq(grant(9, 100), GRPC_UNAVAILABLE);
    cr_assert_eq(revoke(1), GRPC_UNAVAILABLE);
    cr_assert_str_eq(answer_text, api_status_text(status));
    cr_assert_lt(sim_world_now(world) - began, PROMPT_MS * SIM_MS);
    cr_assert_eq(get("k", true), GRPC_OK);
    cr_assert(status_lists(status));
    cr_assert_not(is_serving());
    cr_assert_not(is_ready(number));
}

static void assert_recovered(uint32_t number)
{
    connect_to(number);
    cr_assert_eq(get("k", false), GRPC_OK, "%s", answer_text);
    cr_assert_eq(grant(9, 100), GRPC_OK);
    cr_assert(is_serving());
    cr_assert(is_ready(number));
    cr_assert(exists("n/2"), "the waiter lost its place");
}

Test(availability, an_isolated_follower_rejects_what_needs_a_quorum_and_keeps_its_watches)
{
    isolate(follower);
    run_ms(5100);

    assert_ended(WAITER, API_NO_LEADER);
    assert_ended(ETCD_WAITER, API_NO_LEADER);
    cr_assert_not(lockers[WATCHER].done);
    assert_rejects(follower, API_NO_LEADER);
    sim_net_heal(sim_world_net(world));
    run_ms(5000);
    assert_recovered(follower);
}

Test(availability, an_isolated_leader_does_the_same)
{
    uint32_t leader = leader_number();

    isolate(leader);
    run_ms(5100);

    assert_rejects(leader, API_NO_LEADER);
}

Test(availability, an_election_ends_no_call)
{
    for (int i = 0; i < 5; i++) {
        uint32_t leader = leader_number();

        if (leader == follower) {
            cr_assert_eq(raftlog_transfer(members[leader].node->log, 0), 0);
            run_ms(500);
            leader = leader_number();
        }
        isolate(leader);
        run_ms(6000);
        sim_net_heal(sim_world_net(world));
        run_ms(5000);
    }

    cr_assert_not(lockers[WAITER].done, "%s", lockers[WAITER].text);
    cr_assert_not(lockers[ETCD_WAITER].done);
    cr_assert_not(lockers[WATCHER].done);
}

Test(availability, a_full_member_serves_until_it_misses_an_entry)
{
    members[follower].disk.space = DISK_RESERVE - MIB;
    run_ms(500);
    connect_to(follower);
    cr_assert_eq(get("k", false), GRPC_OK);
    cr_assert(status_lists(API_DISK_FULL));
    cr_assert_not(lockers[WATCHER].done);

    connect_to(other);
    cr_assert_eq(put("k", "v"), GRPC_OK);
    run_ms(300);

    assert_ended(WAITER, API_DISK_FULL);
    assert_ended(ETCD_WAITER, API_DISK_FULL);
    assert_ended(WATCHER, API_DISK_FULL);
    assert_rejects(follower, API_DISK_FULL);
    members[follower].disk.space = GIB;
    run_ms(1000);
    assert_recovered(follower);
}

Test(availability, a_member_that_stops_applying_for_another_reason_ends_its_watches)
{
    connect_to(other);
    run_stalled_ms(follower, 10);
    cr_assert_eq(put("k", "v"), GRPC_OK);
    run_stalled_ms(follower, 2500);
    cr_assert_not(lockers[WATCHER].done);
    run_stalled_ms(follower, 600);

    assert_ended(WATCHER, API_LAGGING);
    assert_ended(WAITER, API_LAGGING);
    cr_assert_not(is_ready(follower));
    run_ms(500);
    assert_recovered(follower);
}

Test(availability, a_lagging_member_sends_writes_with_a_request_id_elsewhere)
{
    Kvd__V1__NewRequestIDRequest new_id = KVD__V1__NEW_REQUEST_IDREQUEST__INIT;
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;
    static const enum api_status ends[] = {API_TIMEOUT_CONNECTION_LOST, API_LAGGING};
    char id[KV_REQUEST_ID_TEXT];

    connect_to(other);
    cr_assert_eq(ask("/kvd.v1.History/NewRequestID", &new_id,
                     &kvd__v1__new_request_idresponse__descriptor),
                 GRPC_OK);
    snprintf(id, sizeof(id), "%s",
             ((const Kvd__V1__NewRequestIDResponse *)answer_reply)->id);
    req.key = bytes_of("k");
    run_stalled_ms(follower, 10);
    for (size_t i = 0; i < 2; i++) { /* before and after the member notices the lag */
        locker_forget(&lockers[HOLDER]);
        sim_rpc_set_request_id(&lockers[HOLDER].rpc, id);
        sim_rpc_call(&lockers[HOLDER].rpc, "/etcdserverpb.KV/Put", &req.base, 60000);
        run_stalled_ms(follower, i == 0 ? 3300 : PROMPT_MS);
        assert_ended(HOLDER, ends[i]);
    }
    run_ms(500);
    cr_assert(is_ready(follower));
}
