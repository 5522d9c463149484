/* --max-history-days: what the compactor keeps, when it yields, and what members report.
 * Days pass by advancing the leader's cluster time. */
/* STAGE = 2 */
#include "base/minmax.h"
#include "kv/rewrite.h"
#include "raftlog/core.h"
#include "sharing.pb-c.h"
#include "tests/unit/node/members.h"
#include "tests/unit/seed.h"

#define HOUR_MS   UINT64_C(3600000)
#define DAY_MS    (24 * HOUR_MS)
#define DRIFT_MS  1000 /* between the simulated clocks, at most */
#define VALUE_MAX 100000

static uint64_t skipped_ms;
static uint64_t written_ms[4096]; /* by revision */

static struct node *leader(void)
{
    cr_assert_neq(leader_number(), 0);
    return members[leader_number()].node;
}

static void set_limits(uint32_t days, int64_t quota_bytes)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        members[i].config.max_history_days = days;
        members[i].config.quota_bytes = quota_bytes;
    }
    run_until_ready();
    connect_to(leader_number());
}

static void three(void)
{
    open_world(3);
}

TestSuite(history, .init = three, .fini = close_world);

static uint64_t now_ms(void)
{
    return sim_world_now(world) / SIM_MS + skipped_ms;
}

static void pass_hours(uint64_t hours)
{
    skipped_ms += hours * HOUR_MS;
    leader()->log->propose.cluster_ms += hours * HOUR_MS;
    leader()->compactor.due_ms = 0;
    run_ms(400);
}

static void write_bytes(const char *key, size_t size)
{
    static char value[VALUE_MAX + 1];
    uint64_t began_ms = now_ms();

    memset(value, 'v', size);
    value[size] = '\0';
    cr_assert_eq(put(key, value), GRPC_OK, "%s", answer_text);
    written_ms[kv_revision(leader()->kv)] = began_ms;
}

/* Four writes a day. */
static void write_for_days(int days, size_t size)
{
    for (int i = 0; i < 4 * days; i++) {
        write_bytes("/app/state", size);
        pass_hours(6);
    }
}

/* The age of the oldest readable state, by this test's own record. */
static uint64_t kept_ms(void)
{
    return now_ms() - written_ms[i64_max(kv_compact_revision(leader()->kv), 0)];
}

static int64_t old_bytes(void)
{
    return kv_footprint(leader()->kv).old_bytes;
}

static void compact_to(int64_t revision)
{
    Etcdserverpb__CompactionRequest req = ETCDSERVERPB__COMPACTION_REQUEST__INIT;

    req.revision = revision;
    cr_assert_eq(ask("/etcdserverpb.KV/Compact", &req, NULL), GRPC_OK, "%s", answer_text);
}

static void restart(uint32_t first, uint32_t last)
{
    for (uint32_t i = first; i <= last; i++) {
        kill_member(i);
    }
    run_ms(3000);
    for (uint32_t i = first; i <= last; i++) {
        start_member(i);
    }
    run_until_ready();
    connect_to(leader_number());
}

static void check_reports(uint64_t at_least_ms)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        uint64_t reported_ms = compactor_history_ms(members[i].node);

        cr_assert_leq(reported_ms, kept_ms() + DRIFT_MS, "member %u overstates", i);
        cr_assert_geq(reported_ms, at_least_ms, "member %u", i);
    }
}

/* ---- the period ---- */

Test(history, weeks_of_restarts_and_compactions_keep_the_period_and_a_true_report)
{
    struct sim_rng rng = {test_seed()};
    int64_t manual = -1;

    set_limits(14, 2 * GIB);
    while (skipped_ms < 90 * DAY_MS) {
        uint64_t event = sim_rng_between(&rng, 0, 19);
        int64_t newest = kv_revision(leader()->kv);

        for (uint64_t n = sim_rng_between(&rng, 1, 3); n > 0; n--) {
            write_bytes("/app/state", 100);
        }
        if (event == 0) {
            restart(1, n_members);
        } else if (event <= 2) {
            restart(leader_number(), leader_number());
        } else if (event <= 5 && skipped_ms < 40 * DAY_MS) {
            manual = (int64_t)sim_rng_between(
                &rng, (uint64_t)i64_max(kv_compact_revision(leader()->kv), 1) + 1,
                (uint64_t)newest + 1);
            compact_to(manual);
        }
        pass_hours(sim_rng_between(&rng, 1, 24));

        check_reports(kv_compact_revision(leader()->kv) > manual ? 14 * DAY_MS - DRIFT_MS
                                                                 : 1);
        cr_assert_lt(kept_ms(), 18 * DAY_MS);
    }
}

Test(history, the_default_is_one_day)
{
    set_limits(members[1].config.max_history_days, 2 * GIB);

    write_for_days(4, 100);

    cr_expect_lt(kept_ms(), 32 * HOUR_MS);
    check_reports(DAY_MS);
}

Test(history, an_explicit_retention_is_neither_extended_nor_shortened)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        set_text(&members[i].config.retention, mem_strdup("72h"));
    }
    restart(1, n_members);
    set_limits(30, 8 * MIB);

    write_for_days(6, VALUE_MAX);

    cr_expect_lt(kept_ms(), 4 * DAY_MS);
    check_reports(3 * DAY_MS);
}

/* ---- the report ---- */

Test(history, followers_report_the_time_without_writes)
{
    set_limits(30, 2 * GIB);
    write_bytes("/app/state", 1);

    pass_hours(72);

    check_reports(3 * DAY_MS);
}

Test(history, a_member_that_missed_a_compaction_does_not_report_its_old_history)
{
    struct sim_net *net = sim_world_net(world);
    uint32_t away;

    set_limits(30, 2 * GIB);
    write_for_days(3, 100);
    away = leader_number() % n_members + 1;
    for (uint32_t i = 1; i <= n_members; i++) {
        sim_net_cut(net, away, i, true);
        sim_net_cut(net, i, away, true);
    }
    write_bytes("/app/state", 1);
    compact_to(kv_revision(leader()->kv));

    run_ms(10000);

    cr_expect_eq(compactor_history_ms(members[away].node), 0);
    sim_net_heal(net);
    for (int i = 0; i < 10000; i++) {
        run_ms(1);
        check_reports(0);
    }
    check_reports(1);
}

/* ---- the budget ---- */

Test(history, old_versions_stay_near_a_sixteenth_of_what_live_keys_leave_free)
{
    const int64_t budget = (8 * (int64_t)MIB - 40 * VALUE_MAX) / 16;

    set_limits(30, 8 * MIB);
    for (int i = 0; i < 40; i++) {
        write_bytes((char[]){(char)('A' + i), '\0'}, VALUE_MAX);
    }
    write_for_days(8, 10000);

    for (int day = 0; day < 8; day++) {
        write_for_days(1, 10000);
        run_ms(3000);
        cr_assert_leq(old_bytes(), budget);
        cr_assert_gt(old_bytes(), budget * 3 / 4);
        check_reports(4 * DAY_MS);
    }
}

Test(history, a_cluster_without_a_quota_keeps_the_longer_history)
{
    set_limits(30, 0);

    write_for_days(5, VALUE_MAX);

    check_reports(5 * DAY_MS);
}

/* With the older history, the prefix would be throttled before the burst ends. */
Test(history, a_burst_beside_a_prefix_quota_is_accepted_and_leaves_the_last_day)
{
    Kvd__V1__SetQuotaRequest req = KVD__V1__SET_QUOTA_REQUEST__INIT;

    set_limits(30, 16 * MIB);
    req.prefix = (ProtobufCBinaryData){.len = 5, .data = (uint8_t *)"/app/"};
    req.bytes_limit_case = KVD__V1__SET_QUOTA_REQUEST__BYTES_LIMIT_MAX_BYTES;
    req.max_bytes = MIB;
    cr_assert_eq(ask("/kvd.v1.Sharing/SetQuota", &req, NULL), GRPC_OK, "%s", answer_text);
    write_for_days(12, 20000);
    check_reports(12 * DAY_MS);

    for (int i = 0; i < 52; i++) {
        write_bytes("/app/state", VALUE_MAX);
    }
    run_ms(1000);

    cr_expect_lt(kept_ms(), 32 * HOUR_MS);
    check_reports(DAY_MS);
}

/* ---- disk space ---- */

static void leave_beyond_reserve(uint32_t number, int64_t bytes, uint64_t for_ms)
{
    members[number].disk.space =
        (int64_t)(STATE_SPACE_RESERVE + leader()->status.segment_bytes) + bytes;
    run_ms(for_ms);
}

Test(history, the_history_shrinks_to_fit_a_lasting_shortage_on_any_disk)
{
    set_limits(30, 2 * GIB);
    write_for_days(25, VALUE_MAX);
    leave_beyond_reserve(leader_number(), 0, 10000); /* a temporary file */
    leave_beyond_reserve(leader_number(), 4 * 11 * MIB, 40000);
    check_reports(25 * DAY_MS);

    leave_beyond_reserve(leader_number() % n_members + 1, 4 * 8 * MIB, 40000);
    cr_expect_lt(old_bytes(), 8 * (int64_t)MIB);
    check_reports(14 * DAY_MS);

    leave_beyond_reserve(leader_number(), 4 * 5 * MIB, 40000);
    cr_expect_lt(old_bytes(), 5 * (int64_t)MIB);
    cr_expect_lt(kv_footprint(leader()->kv).file_bytes, 6 * (int64_t)MIB);
    check_reports(7 * DAY_MS);
}

Test(history, a_sudden_shortage_keeps_the_history_that_fits)
{
    set_limits(30, 2 * GIB);
    write_for_days(28, VALUE_MAX);
    for (int i = 0; i < 100; i++) {
        write_bytes("/app/small", 1);
    }

    leave_beyond_reserve(leader_number() % n_members + 1, 4 * 5 * MIB, 60000);

    cr_expect_lt(old_bytes(), 5 * (int64_t)MIB);
    check_reports(6 * DAY_MS);
}

Test(history, a_full_disk_does_not_cost_a_history_that_would_free_nothing)
{
    set_limits(30, 2 * GIB);
    write_for_days(5, 1000);

    members[leader_number() % n_members + 1].disk.space = 0;
    run_ms(40000);

    cr_expect_eq(kv_compact_revision(leader()->kv), -1);
}
