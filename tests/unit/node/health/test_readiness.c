/* Which clients a member admits while it is catching up or has no quorum. */
/* STAGE = 2 */
#include "node/health/readiness.h"

#include <errno.h>

#include "health.pb-c.h"
#include "tests/unit/node/watches.h"

#define SERVING     GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING
#define NOT_SERVING GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING

static char logged[64 * KIB];

static void on_line(void *owner, const char *line)
{
    size_t len = strlen(logged);

    snprintf(logged + len, sizeof(logged) - len, "%s\n", line);
}

static void three(void)
{
    open_watches(3);
    log_redirect(on_line, NULL);
}

TestSuite(readiness, .init = three, .fini = close_watches, .timeout = 60);

static void kill_all(void)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        if (members[i].node != NULL) {
            kill_member(i);
        }
    }
}

static void remove_files(const char *which)
{
    char command[160];

    snprintf(command, sizeof(command), "rm -rf %s/%s", base_dir, which);
    cr_assert_eq(system(command), 0);
}

/* A cluster with the key k, in which only the first member runs. */
static void leave_one(void)
{
    cr_assert_eq(put("k", "v"), GRPC_OK);
    run_ms(500);
    kill_all();
    logged[0] = '\0';
    start_member(1);
}

static const Etcdserverpb__StatusResponse *status(void)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;

    cr_assert_eq(ask("/etcdserverpb.Maintenance/Status", &req,
                     &etcdserverpb__status_response__descriptor),
                 GRPC_OK, "%s", answer_text);
    return (const Etcdserverpb__StatusResponse *)answer_reply;
}

static int serving(void)
{
    Grpc__Health__V1__HealthCheckRequest req =
        GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;

    cr_assert_eq(ask("/grpc.health.v1.Health/Check", &req,
                     &grpc__health__v1__health_check_response__descriptor),
                 GRPC_OK);
    return ((const Grpc__Health__V1__HealthCheckResponse *)answer_reply)->status;
}

Test(readiness, a_lone_member_serves_local_state_and_reports_its_wait)
{
    uint64_t began_ms;

    leave_one();
    began_ms = sim_world_now(world) / SIM_MS;
    connect_to(1);
    cr_assert_eq(get("k", true), GRPC_OK, "%s", answer_text);
    cr_assert_eq(got()->n_kvs, 1);
    cr_assert_leq(sim_world_now(world) / SIM_MS, began_ms + 1500);
    cr_assert_eq(get("k", false), GRPC_UNAVAILABLE);
    cr_assert_str_eq(answer_text, "etcdserver: no leader");
    cr_assert_eq(put("k", "w"), GRPC_UNAVAILABLE);
    cr_assert_str_eq(answer_text, "etcdserver: request timed out");
    cr_assert_eq(serving(), NOT_SERVING);
    cr_assert_eq(status()->n_errors, 2);
    cr_assert_str_eq(status()->errors[0], "etcdserver: no leader");
    cr_assert_str_eq(status()->errors[1], "kvd: waiting for a majority: 1 of 3");
    cr_assert_not_null(strstr(logged, "waiting for a majority: 1 of 3"), "%s", logged);
    cr_assert(node_started(members[1].node));
    cr_assert_not(node_ready(members[1].node));

    start_member(2);
    run_until_ready();
    cr_assert_eq(serving(), SERVING);
    cr_assert_eq(status()->n_errors, 0);
    cr_assert_eq(put("k", "w"), GRPC_OK, "%s", answer_text);
}

Test(readiness, a_waiting_write_completes_once_there_is_a_leader)
{
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;

    leave_one();
    connect_to(1);
    req.key = (ProtobufCBinaryData){.data = (uint8_t *)"k", .len = 1};
    begin("/etcdserverpb.KV/Put", &req, &etcdserverpb__put_response__descriptor, 20000);
    run_ms(2000);
    cr_assert_not(answered);
    start_member(3);
    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
}

/* A client would mistake its missing keys for deleted ones. */
static void assert_rejects_clients(void)
{
    connect_to(1);
    cr_assert_eq(get("k", true), GRPC_UNAVAILABLE);
    cr_assert_str_eq(answer_text, "etcdserver: no leader");
    cr_assert_eq(status()->leader, 0);
    run_ms(10000);
    cr_assert_eq(get("k", true), GRPC_UNAVAILABLE);
}

Test(readiness, the_first_member_of_a_new_cluster_has_no_state_to_serve)
{
    kill_all();
    remove_files("m*");
    start_member(1);
    assert_rejects_clients();

    start_member(2);
    run_until_ready();
    cr_assert_eq(get("k", true), GRPC_OK, "%s", answer_text);
}

Test(readiness, a_state_that_is_being_rebuilt_is_not_served)
{
    leave_one();
    run_ms(100);
    kill_member(1);
    remove_files("m1/state-*");
    start_member(1);
    assert_rejects_clients();
    kill_member(1);
    start_member(1);
    assert_rejects_clients();

    start_member(2);
    run_until_ready();
    cr_assert_eq(get("k", true), GRPC_OK, "%s", answer_text);
    cr_assert_eq(got()->n_kvs, 1);
    run_ms(500);
    kill_all();
    start_member(1);
    connect_to(1);
    cr_assert_eq(get("k", true), GRPC_OK, "%s", answer_text);
}

/* If there is a leader, another member can serve sooner than this one. */
Test(readiness, grpc_clients_wait_while_a_member_catches_up)
{
    uint32_t late;

    late = leader_number() % 3 + 1;
    kill_member(late);
    sim_host_set_latency(members[late].host, 200 * SIM_MS, 200 * SIM_MS);
    start_member(late);
    connect_to(late);
    cr_assert_not(node_ready(members[late].node));
    cr_assert_eq(status()->n_errors, 0);
    cr_assert(node_ready(members[late].node));
}

Test(readiness, health_changes_reach_clients)
{
    Grpc__Health__V1__HealthCheckRequest req =
        GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;

    leave_one();
    connect_to(1);
    begin("/grpc.health.v1.Health/Watch", &req, NULL, 100000);
    run_ms(2000);
    cr_assert(client.heard);
    client.heard = false;
    run_ms(5000);
    cr_assert_not(client.heard);
    start_member(2);
    run_until_ready();
    run_ms(100);
    cr_assert(client.heard);
    cr_assert_not(answered);
}

/* ---- a paused member ---- */

static uint32_t watched_follower(void)
{
    Etcdserverpb__WatchCreateRequest req = create_of("k", NULL);
    uint32_t number;

    run_ms(1000);
    number = leader_number() % 3 + 1;
    watch_at(number, true);
    send_create(&req);
    cr_assert(next_heard()->created);
    return number;
}

Test(readiness, a_require_leader_watch_survives_a_pause_of_its_member)
{
    uint32_t number = watched_follower();

    for (int i = 0; i < 3; i++) {
        sim_host_freeze(members[number].host, sim_world_now(world) + 6 * SIM_S);
        run_ms(8000);
        cr_assert_not(stream_ended, "%s", stream_text);
    }
    connect_to(leader_number());
    cr_assert_eq(put("k", "v"), GRPC_OK);
    cr_assert_eq(next_heard()->n_events, 1);
}

Test(readiness, a_require_leader_watch_ends_after_a_leaderless_period)
{
    uint32_t number = watched_follower();

    for (uint32_t i = 1; i <= 3; i++) {
        if (i != number) {
            kill_member(i);
        }
    }
    run_ms(2000);
    sim_host_freeze(members[number].host, sim_world_now(world) + 6 * SIM_S);
    run_ms(8000);
    cr_assert_not(stream_ended, "it was awake for 3 s at most");
    run_ms(2000);
    cr_assert(stream_ended);
    cr_assert_str_eq(stream_text, "etcdserver: no leader");
}

static void freeze(uint32_t number, uint64_t ms)
{
    sim_host_freeze(members[number].host, sim_world_now(world) + ms * SIM_MS);
}

static void begin_put(void)
{
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){.data = (uint8_t *)"k", .len = 1};
    begin("/etcdserverpb.KV/Put", &req, NULL, 30000);
}

/* It may see the write first, and the loss of its leader connection after that. */
Test(readiness, a_write_sent_during_a_pause_completes_afterward)
{
    for (int i = 0; i < 100; i++) {
        uint32_t number = leader_number() % 3 + 1;

        connect_to(number);
        freeze(number, 6000);
        run_ms(5000);
        begin_put();
        run_ms(2000);
        cr_assert(answered);
        cr_assert_eq(answer_code, GRPC_OK, "%s", answer_text);
    }
}

Test(readiness, a_member_paused_during_a_write_waits_for_its_result)
{
    uint32_t number = leader_number() % 3 + 1;

    connect_to(number);
    for (uint32_t i = 1; i <= 3; i++) {
        sim_host_set_latency(members[i].host, 100 * SIM_MS, 100 * SIM_MS);
    }
    begin_put();
    run_ms(10);
    cr_assert_not(answered);
    freeze(number, 12000);
    run_ms(13000);
    cr_assert(answered);
    cr_assert_eq(answer_code, GRPC_OK, "%s", answer_text);
}

/* The pause may come at any point of the read. */
Test(readiness, a_member_paused_during_a_read_waits_for_its_read_index)
{
    Etcdserverpb__RangeRequest req = ETCDSERVERPB__RANGE_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){.data = (uint8_t *)"k", .len = 1};
    for (int steps = 0; steps < 60; steps += 2) {
        uint32_t number = (leader_number() + steps / 2) % 3 + 1;

        connect_to(number);
        begin("/etcdserverpb.KV/Range", &req, NULL, 30000);
        for (int i = 0; i < steps; i++) {
            sim_world_step(world, UINT64_MAX);
        }
        freeze(number, 12000);
        run_ms(13000);
        cr_assert(answered);
        cr_assert_eq(answer_code, GRPC_OK, "%d: %s", steps, answer_text);
    }
}

Test(readiness, members_that_were_all_paused_keep_their_leader)
{
    uint32_t leader = leader_number();

    for (int i = 0; i < 10; i++) {
        for (uint32_t k = 1; k <= 3; k++) {
            freeze(k, k == leader ? 6300 : 6000);
        }
        run_ms(6000);
        for (int ms = 0; ms < 3000; ms++) {
            run_ms(1);
            for (uint32_t k = 1; k <= 3; k++) {
                cr_assert_eq(members[k].node->status.leader,
                             members[leader].node->members.self, "%d ms", ms);
            }
        }
    }
}

static void one(void)
{
    open_watches(1);
}

TestSuite(readiness_of_one, .init = one, .fini = close_watches, .timeout = 60);

static ssize_t write_nothing(struct disk_file *file, const void *bytes, size_t len,
                             uint64_t offset)
{
    return -ENOSPC;
}

/* It leads at once, and announces itself before it has looked at its disk. */
Test(readiness_of_one, serves_reads_although_its_log_has_no_disk_space)
{
    cr_assert_eq(put("k", "v"), GRPC_OK);
    kill_all();
    start_member(1);
    members[1].disk.space = 0;
    members[1].disk.ops.write = write_nothing;
    run_ms(500);

    cr_assert(members[1].node->status.waits_for_room);
    connect_to(1);
    cr_assert_eq(get("k", true), GRPC_OK, "%s", answer_text);
    cr_expect_eq(got()->n_kvs, 1);
    members[1].disk.ops.write = disk_posix()->ops->write;
}
