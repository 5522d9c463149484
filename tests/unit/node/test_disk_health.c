/* STAGE = 2 */
#include "node/disk_health.h"

#include <errno.h>
#include <sqlite3.h>

#include "node/pages/health.h"
#include "tests/unit/node/hung_lane.h"
#include "tests/unit/node/members.h"

#define LEAST (DISK_RESERVE - MIB)

static void one(void)
{
    open_world(1);
    run_until_ready();
}

static void three(void)
{
    open_world(3);
    run_until_ready();
}

TestSuite(disk_health, .init = three, .fini = close_world);
TestSuite(disk_health_alone, .init = one, .fini = close_world);

static void set_space(uint32_t number, int64_t space)
{
    members[number].disk.space = space;
    run_ms(500);
}

static uint32_t some_follower(void)
{
    return leader_number() % n_members + 1;
}

static void begin_put(const char *key, const char *value)
{
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){.data = (uint8_t *)key, .len = strlen(key)};
    req.value = (ProtobufCBinaryData){.data = (uint8_t *)value, .len = strlen(value)};
    begin("/etcdserverpb.KV/Put", &req, NULL, 20000);
}

static uint64_t applied(uint32_t number)
{
    return kv_applied_index(members[number].node->kv);
}

/* Through any other member but this one. */
static int put_elsewhere(uint32_t number)
{
    connect_to(number % n_members + 1);
    return put("k", "v");
}

static void assert_refused(uint32_t number)
{
    connect_to(number);
    cr_assert_eq(put("k", "x"), GRPC_UNAVAILABLE);
    cr_assert_not_null(strstr(answer_text, "the disk is full"), "%s", answer_text);
}

static void assert_back(uint32_t number)
{
    connect_to(number);
    cr_assert_eq(put("k", "back"), GRPC_OK, "%s", answer_text);
    run_ms(300);
    for (uint32_t i = 1; i <= n_members; i++) {
        cr_assert_eq(applied(i), applied(number));
        cr_assert_eq(kv_state_hash(members[i].node->kv),
                     kv_state_hash(members[number].node->kv));
    }
}

Test(disk_health, a_full_follower_takes_part_in_nothing_and_comes_back)
{
    uint32_t full = some_follower();
    uint64_t before;

    set_space(full, LEAST);
    before = applied(full);
    assert_refused(full);
    cr_assert_eq(put_elsewhere(full), GRPC_OK, "%s", answer_text);
    run_ms(300);
    cr_assert_eq(applied(full), before);
    connect_to(full);
    cr_assert_eq(get("k", true), GRPC_OK);

    set_space(full, GIB);
    assert_back(full);
}

Test(disk_health, a_little_more_room_does_not_bring_it_back)
{
    uint32_t full = some_follower();

    set_space(full, LEAST);
    set_space(full, LEAST + (int64_t)(2 * MIB));
    assert_refused(full);
    set_space(full, LEAST + (int64_t)(96 * MIB));
    assert_back(full);
}

static ssize_t refuse_entry(struct disk_file *file, const void *bytes, size_t len,
                            uint64_t offset)
{
    return memmem(bytes, len, "needs a segment", 15) != NULL
               ? -ENOSPC
               : disk_posix()->ops->write(file, bytes, len, offset);
}

/* As without inodes or quota. */
Test(disk_health, a_leader_whose_disk_has_free_bytes_but_takes_no_writes_hands_over)
{
    uint32_t full = leader_number();

    members[full].disk.ops.write = refuse_entry;
    connect_to(full);
    begin_put("k", "needs a segment");
    run_ms(2000);
    cr_assert_neq(leader_number(), full);
    assert_refused(full);
    cr_assert_eq(put_elsewhere(full), GRPC_OK, "%s", answer_text);

    members[full].disk.ops.write = disk_posix()->ops->write;
    run_ms(2000);
    assert_back(full);
}

Test(disk_health, a_full_leader_hands_over)
{
    uint32_t full = leader_number();

    set_space(full, LEAST);
    cr_assert_neq(leader_number(), full);
    cr_assert_neq(leader_number(), 0);
    cr_assert_eq(put_elsewhere(full), GRPC_OK, "%s", answer_text);

    set_space(full, GIB);
    assert_back(full);
}

Test(disk_health, no_majority_with_room_means_no_writes_but_reads)
{
    uint32_t leader = leader_number();

    cr_assert_eq(put_elsewhere(leader), GRPC_OK);
    for (uint32_t i = 1; i <= n_members; i++) {
        if (i != leader) {
            set_space(i, LEAST);
        }
    }
    cr_assert_eq(leader_number(), leader);
    assert_refused(leader);
    set_space(leader, LEAST);
    for (uint32_t i = 1; i <= n_members; i++) {
        assert_refused(i);
        cr_assert_eq(get("k", false), GRPC_OK, "%s", answer_text);
    }
    run_ms(10000);
    cr_assert_eq(leader_number(), leader, "a full cluster keeps its leader");

    for (uint32_t i = 1; i <= n_members; i++) {
        set_space(i, GIB);
    }
    assert_back(leader);
}

Test(disk_health, writes_are_still_rejected_when_one_of_two_full_followers_stops)
{
    uint32_t leader = leader_number();
    uint32_t follower = some_follower();

    set_space(follower, LEAST);
    set_space(follower % n_members + 1, LEAST);
    kill_member(follower);
    run_ms(500);

    assert_refused(leader);
}

Test(disk_health, where_all_fill_up_at_once_the_leader_stays)
{
    uint32_t leader = leader_number();

    for (uint32_t i = 1; i <= n_members; i++) {
        members[i].disk.space = LEAST;
    }
    run_ms(5000);
    cr_assert_eq(leader_number(), leader);
    connect_to(leader);
    cr_assert_eq(get("k", false), GRPC_OK, "%s", answer_text);
    for (uint32_t i = 1; i <= n_members; i++) {
        members[i].disk.space = GIB;
    }
    run_ms(500);
    assert_back(leader);
}

Test(disk_health, a_full_member_does_not_lead_the_cluster)
{
    uint32_t full = some_follower();

    set_space(full, LEAST);
    for (int i = 0; i < 3; i++) {
        uint32_t leader = leader_number();

        kill_member(leader);
        run_ms(5000);
        cr_assert_neq(leader_number(), 0);
        cr_assert_neq(leader_number(), full);
        start_member(leader);
        run_until_ready();
    }
}

Test(disk_health, a_full_member_cannot_be_made_leader_by_hand)
{
    Etcdserverpb__MoveLeaderRequest req = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    uint32_t full = some_follower();

    set_space(full, LEAST);
    req.targetid = members[full].node->members.self;
    connect_to(leader_number());
    cr_assert_eq(ask("/etcdserverpb.Maintenance/MoveLeader", &req, NULL),
                 GRPC_FAILED_PRECONDITION);
    cr_assert_not_null(strstr(answer_text, "its disk is full"), "%s", answer_text);
}

Test(disk_health, a_leader_whose_disk_does_not_answer_hands_over)
{
    uint32_t slow = leader_number();
    uint64_t began;

    connect_to(slow);
    put("k", "v");
    sim_host_set_latency(members[slow].host, 4000 * SIM_MS, 4000 * SIM_MS);
    cr_assert_eq(put_elsewhere(slow), GRPC_OK);
    began = sim_world_now(world);
    while (leader_number() == slow) {
        cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
        cr_assert_lt(sim_world_now(world), began + 1000 * SIM_MS);
    }
    run_ms(100);
    cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
    cr_assert_eq(members[slow].node->metrics.counters[METRIC_DISK_STALLS], 1);

    sim_host_set_latency(members[slow].host, SIM_MS, SIM_MS);
    run_ms(10000);
    cr_assert_eq(members[slow].node->disk_health.lacks, 0);
    assert_back(slow);
}

static void set_syncs(uint64_t leader_ms, uint64_t follower_ms)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        uint64_t latency = (i == leader_number() ? leader_ms : follower_ms) * SIM_MS;

        sim_host_set_latency(members[i].host, latency, latency);
    }
}

/* One write, and the time for a transfer. */
static void put_with_syncs(uint64_t leader_ms, uint64_t follower_ms)
{
    set_syncs(leader_ms, follower_ms);
    cr_assert_eq(put_elsewhere(leader_number()), GRPC_OK, "%s", answer_text);
    run_ms(leader_ms + 2000);
}

Test(disk_health, followers_that_stalled_within_a_minute_are_not_preferred)
{
    uint32_t leader = leader_number();

    put_with_syncs(1, 900);
    for (uint32_t i = 1; i <= n_members; i++) {
        disk_health_met(members[leader].node, members[i].node->members.self);
    }
    run_ms(50000);
    put_with_syncs(900, 1);
    cr_assert_eq(leader_number(), leader);

    run_ms(10000);
    put_with_syncs(900, 1);
    cr_assert_neq(leader_number(), leader);
}

Test(disk_health, followers_that_are_barely_faster_are_not_preferred)
{
    uint32_t leader = leader_number();

    put_with_syncs(690, 480);

    cr_assert_eq(members[leader].node->metrics.counters[METRIC_DISK_STALLS], 1);
    cr_assert_eq(leader_number(), leader);
}

/* Its second write holds an entry that the followers have long had, and a new one. */
Test(disk_health, a_write_is_compared_with_the_followers_by_its_last_entry)
{
    uint32_t leader = leader_number();

    set_syncs(3600, 900);
    cr_assert_eq(put_elsewhere(leader), GRPC_OK, "%s", answer_text);
    cr_assert_eq(put("k", "early"), GRPC_OK, "%s", answer_text);
    run_ms(1700);
    cr_assert_eq(put("k", "late"), GRPC_OK, "%s", answer_text);
    run_ms(6000);

    cr_assert_eq(leader_number(), leader);
}

/* Every commit, and the election, would still wait for its disk. */
Test(disk_health, a_slow_leader_stays_if_the_others_are_no_quorum)
{
    uint32_t leader = leader_number();

    kill_member(some_follower() % n_members + 1);
    put_with_syncs(4000, 1);

    cr_assert_eq(leader_number(), leader);
}

Test(disk_health, a_leader_whose_commit_mark_hangs_hands_over)
{
    uint32_t slow = leader_number();

    run_stalled_ms(slow, 2500);
    cr_assert_eq(leader_number(), slow);
    run_stalled_ms(slow, 1000);
    cr_assert_neq(leader_number(), slow);
    cr_assert_eq(put_elsewhere(slow), GRPC_OK, "%s", answer_text);

    run_ms(2000);
    cr_assert_eq(members[slow].node->disk_health.lacks, 0);
    assert_back(slow);
}

/* It would reject every member's writes once 64 MiB of entries are unapplied. */
Test(disk_health, a_leader_whose_database_hangs_hands_over)
{
    uint32_t slow = leader_number();
    char *value = mem_zero(MIB);

    memset(value, 'v', MIB - 1);
    hang_lane(slow, ENV_LANE_STATE);
    connect_to(slow % n_members + 1);
    for (size_t i = 0; i < LIMIT_TAIL_BYTES / MIB + 4; i++) {
        cr_assert_eq(put("big", value), GRPC_OK, "%s", answer_text);
    }
    run_ms(3500);
    cr_assert_neq(leader_number(), slow);
    cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);

    resume_lane();
    run_ms(3000);
    cr_assert_eq(members[slow].node->disk_health.lacks, 0);
    assert_back(slow);
    free(value);
}

Test(disk_health, a_hung_database_write_is_reported_without_a_backlog)
{
    uint32_t slow = leader_number();
    const struct node *node = members[slow].node;
    const struct node *other = members[some_follower()].node;
    const struct member *seen = membership_find(&other->members, node->members.self);
    struct health health;

    hang_lane(slow, ENV_LANE_STATE);
    connect_to(slow);
    cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
    run_ms(9000);
    cr_assert_eq(node->metrics.counters[METRIC_DISK_STALLS], 0);
    run_ms(4000);
    cr_assert_eq(node->metrics.counters[METRIC_DISK_STALLS], 1);
    cr_assert(vitals_find(other, seen)->disk_stalled);
    node_get_health(members[slow].node, &health);
    cr_assert(health.write_hangs && !health.disk_stalled, "it must stay ready");
    cr_assert_eq(leader_number(), slow);
    cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);

    resume_lane();
    run_ms(3000);
    cr_assert_not(vitals_find(other, seen)->disk_stalled);
    cr_assert_eq(node->metrics.counters[METRIC_DISK_STALLS], 1);
    cr_assert_geq(node->disk_health.database_ms, 12000);
}

Test(disk_health, vitals_report_a_stall_only_until_its_write_completes)
{
    uint32_t slow = some_follower();
    struct vitals_message vitals;

    hang_lane(slow, ENV_LANE_LOG);
    connect_to(leader_number());
    cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
    run_ms(900);
    vitals_get_own(members[slow].node, &vitals);
    cr_assert(vitals.message.disk_stalled);

    resume_lane();
    run_ms(200);
    vitals_get_own(members[slow].node, &vitals);
    cr_assert_not(vitals.message.disk_stalled);
    cr_assert_eq(members[slow].node->disk_health.lacks, DISK_STALLED);
}

Test(disk_health, a_member_that_slept_through_a_write_does_not_blame_its_disk)
{
    uint32_t number = some_follower();

    /* The thread that writes is stopped, too: of this, it is awake for 200 ms. */
    connect_to(number);
    sim_host_set_latency(members[number].host, 6200 * SIM_MS, 6200 * SIM_MS);
    begin_put("k", "v");
    run_ms(100);
    sim_host_set_latency(members[number].host, SIM_MS, SIM_MS);
    sim_host_freeze(members[number].host, sim_world_now(world) + 6 * SIM_S);
    run_ms(8000);

    cr_assert_eq(members[number].node->metrics.counters[METRIC_DISK_STALLS], 0);
}

Test(disk_health_alone, a_full_member_refuses_writes_serves_reads_and_comes_back)
{
    connect_to(1);
    cr_assert_eq(put("k", "v"), GRPC_OK);
    set_space(1, LEAST);
    assert_refused(1);
    cr_assert_eq(get("k", false), GRPC_OK, "%s", answer_text);

    set_space(1, GIB);
    assert_back(1);
}

/* What the files of the state take is gone from so much. */
static void measure_space(int64_t disk)
{
    static const char *const endings[] = {"", "-wal"};
    char path[256];
    struct stat facts;

    for (size_t i = 0; i < ARRAY_LEN(endings); i++) {
        snprintf(path, sizeof(path), "%s%s", members[1].node->dir.state_path, endings[i]);
        disk -= stat(path, &facts) == 0 ? facts.st_size : 0;
    }
    members[1].disk.space = disk;
}

/* Another process reads the database: its -wal takes all there is, but not the room that
 * the database needs for the same writes. */
Test(disk_health_alone, a_disk_that_a_reader_elsewhere_fills_has_room_when_it_ends)
{
    const int64_t disk = 150 * MIB;
    char *value = mem_zero(MIB);
    sqlite3 *reader = NULL;
    int n = 0;

    memset(value, 'v', MIB - 1);
    connect_to(1);
    cr_assert_eq(put("k", "v"), GRPC_OK);
    cr_assert_eq(sqlite3_open(members[1].node->dir.state_path, &reader), SQLITE_OK);
    cr_assert_eq(
        sqlite3_exec(reader, "BEGIN; SELECT revision FROM meta", NULL, NULL, NULL),
        SQLITE_OK);
    while (put("big", value) == GRPC_OK) {
        n++;
        run_ms(200);
        measure_space(disk);
        cr_assert_lt(n, 200);
    }
    cr_expect_not_null(strstr(answer_text, "the disk is full"), "%s", answer_text);
    cr_expect_gt(n, 25);
    cr_expect_gt(members[1].disk.space, (int64_t)(DISK_RESERVE + (size_t)n * MIB / 2));
    run_ms(3000);
    cr_expect_eq(put("k", "v"), GRPC_UNAVAILABLE);

    sqlite3_close(reader);
    for (int i = 0; i < 40; i++) {
        run_ms(100);
        measure_space(disk);
    }
    cr_expect_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
    free(value);
}

Test(disk_health_alone, a_full_member_with_leases_takes_few_turns)
{
    Etcdserverpb__LeaseGrantRequest req = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    uint64_t before;

    connect_to(1);
    req.ttl = 100;
    cr_assert_eq(ask("/etcdserverpb.Lease/LeaseGrant", &req,
                     &etcdserverpb__lease_grant_response__descriptor),
                 GRPC_OK);
    set_space(1, LEAST);
    before = members[1].node->metrics.counters[METRIC_TURNS];
    run_ms(10000);

    cr_assert_lt(members[1].node->metrics.counters[METRIC_TURNS] - before, 300);
}
