/* When a member rewrites. Members take turns, but none waits long for one in trouble. */
#include "node/maintenance/defrag.h"

#include "tests/unit/node/hung_lane.h"
#include "tests/unit/node/members.h"

static uint32_t stuck;
static uint32_t healthy;
static uint64_t ticket;

static const struct err *result(void)
{
    return defrag_result(&members[healthy].node->defrag, ticket);
}

/* One follower is in a rewrite that does not end, and the other one waits for it. */
static void set_up(void)
{
    open_world(3);
    run_until_ready();
    stuck = leader_number() % 3 + 1;
    healthy = stuck % 3 + 1;
    hang_lane(stuck, ENV_LANE_STATE);
    defrag_request(&members[stuck].node->defrag);
    run_ms(1000);
    cr_assert_eq(members[stuck].node->defrag.phase, DEFRAG_RUNNING);
    ticket = defrag_request(&members[healthy].node->defrag);
    run_ms(5000);
    cr_assert_null(result());
}

static void tear_down(void)
{
    resume_lane();
    run_ms(1000);
    close_world();
}

TestSuite(defrag, .init = set_up, .fini = tear_down);

static void expect_rewritten(void)
{
    cr_assert_not_null(result());
    cr_expect_eq(result()->code, 0, "%s", result()->text);
    cr_expect_eq(members[stuck].node->defrag.phase, DEFRAG_RUNNING);
}

Test(defrag, a_rewrite_that_never_ends_delays_the_others_by_one_turn)
{
    run_ms(26000);
    expect_rewritten();
}

Test(defrag, nobody_waits_for_a_member_whose_disk_is_stalled)
{
    run_stalled_ms(stuck, 5000);
    expect_rewritten();
}

/* ---- postponing ---- */

#define N_VALUES 20

static uint64_t n_rewrites(void)
{
    run_ms(3000);
    return members[1].node->defrag.succeeded;
}

/* Overwrites the first n keys and compacts. */
static void replace_values(int n, size_t len)
{
    Etcdserverpb__CompactionRequest req = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    char *value = memset(mem_zero(len + 1), 'v', len);

    for (int i = 0; i < n; i++) {
        cr_assert_eq(put((char[]){(char)('a' + i), '\0'}, value), GRPC_OK);
    }
    free(value);
    req.revision = kv_revision(members[1].node->kv);
    cr_assert_eq(ask("/etcdserverpb.KV/Compact", &req,
                     &etcdserverpb__compaction_response__descriptor),
                 GRPC_OK);
}

/* The file has about 2 MiB, and a third of it is unused. */
static void free_a_third(void)
{
    open_world(1);
    run_until_ready();
    connect_to(1);
    members[1].node->defrag.waste_min = (int64_t)(512 * KIB);
    replace_values(N_VALUES, 100 * KIB);
    replace_values(N_VALUES / 3 + 1, 1);
    cr_assert_eq(n_rewrites(), 0);
}

TestSuite(postponed_rewrite, .init = free_a_third, .fini = close_world);

Test(postponed_rewrite, begins_when_half_of_the_file_is_unused)
{
    replace_values(N_VALUES / 2 + 1, 1);
    cr_expect_eq(n_rewrites(), 1);
}

Test(postponed_rewrite, begins_when_the_file_reaches_the_quota)
{
    members[1].config.quota_bytes = (int64_t)(N_VALUES * 100 * KIB);
    cr_expect_eq(n_rewrites(), 1);
}

Test(postponed_rewrite, begins_while_the_disk_still_has_space_for_it)
{
    for (int i = 0; i < 2; i++) { /* the segment size follows the free space */
        members[1].disk.space =
            (int64_t)(STATE_SPACE_RESERVE + members[1].node->status.segment_bytes +
                      6 * MIB);
        run_ms(3000);
    }
    cr_expect_eq(n_rewrites(), 1);
}

Test(postponed_rewrite, does_not_delay_a_snapshot)
{
    struct node *node = members[1].node;
    struct err err;

    cr_assert_eq(snapshot_source_use(&node->snapshot_install.copy, 0, 0, false,
                                     env_mono_ms(node->env), &err),
                 0);
    cr_expect_eq(n_rewrites(), 0);
    cr_expect_gt(node->snapshot_install.copy.of.size, 0);
}

Test(postponed_rewrite, precedes_a_snapshot_once_it_has_begun_for_lack_of_space)
{
    struct node *node = members[1].node;
    struct err err;

    for (int ms = 0; node->defrag.phase != DEFRAG_RUNNING; ms++) {
        cr_assert_lt(ms, 6000);
        members[1].disk.space =
            (int64_t)(STATE_SPACE_RESERVE + node->status.segment_bytes + 6 * MIB);
        run_ms(1);
    }
    cr_assert_eq(snapshot_source_use(&node->snapshot_install.copy, 0, 0, false,
                                     env_mono_ms(node->env), &err),
                 0);
    cr_expect_eq(n_rewrites(), 1);
    cr_expect_gt(node->snapshot_install.copy.of.size, 0);
    cr_expect_lt(node->snapshot_install.copy.of.size, 3 * MIB / 2);
}
