/* Leadership transfers. */
#include "tests/unit/raftlog/log_rig.h"

static struct log_rig rig;

static void tear_down(void)
{
    rig_close(&rig);
}

TestSuite(transfer, .fini = tear_down);

static int transfer(uint64_t from, uint64_t to)
{
    return raftlog_transfer(rig.members[from].log, to);
}

static int propose(uint64_t id)
{
    uint64_t index;

    return raftlog_propose(rig.members[id].log, slice_str("x"), &index);
}

Test(transfer, leadership_goes_to_the_named_member)
{
    uint64_t leader;
    uint64_t other;

    rig_open(&rig, "named", 3);
    leader = rig_elect(&rig);
    other = rig_other(&rig, leader);
    rig_propose(&rig, leader, "before");
    rig_run(&rig, 5);
    cr_assert_eq(transfer(leader, other), 0);
    rig_run(&rig, 10);

    cr_assert_eq(rig_status(&rig, other).role, RAFTLOG_LEADER);
    cr_assert(rig_status(&rig, other).ready);
    cr_assert_eq(rig_status(&rig, leader).leader, other);
}

Test(transfer, by_default_the_most_advanced_member_takes_over)
{
    uint64_t leader;
    uint64_t behind;

    rig_open(&rig, "furthest", 3);
    leader = rig_elect(&rig);
    behind = rig_other(&rig, leader);
    rig.members[behind].disk_stopped = true;
    rig_propose(&rig, leader, "not on every disk");
    rig_run(&rig, 5);
    cr_assert_eq(transfer(leader, 0), 0);
    rig_run(&rig, 10);

    cr_assert_eq(rig_status(&rig, rig_other(&rig, behind)).role, RAFTLOG_LEADER);
}

Test(transfer, entries_in_flight_do_not_delay_it)
{
    uint64_t leader;
    uint64_t other;
    uint64_t last = 0;

    rig_open(&rig, "load", 3);
    leader = rig_elect(&rig);
    other = rig_other(&rig, leader);
    for (int i = 0; i < 10; i++) {
        rig_propose(&rig, leader, "load");
        rig_run(&rig, 1);
    }
    cr_assert_eq(transfer(leader, other), 0);
    for (int i = 0; i < 15; i++) {
        last += propose(leader) == 0;
        rig_run(&rig, 1);
    }

    cr_assert_eq(rig_status(&rig, other).role, RAFTLOG_LEADER);
    cr_assert_eq(last, 1, "taken until the first turn");
    cr_assert_eq(rig.members[leader].applied, rig.members[other].applied);
}

/* Drops the leader's first TimeoutNow message. */
static bool loses_the_first(struct log_rig *r, uint64_t from, uint64_t to,
                            const struct link_frame *frame)
{
    (void)from;
    (void)to;
    return frame->type != LINK_TIMEOUT_NOW || r->counted++ > 0;
}

Test(transfer, timeout_now_is_repeated_with_each_heartbeat)
{
    uint64_t leader;

    rig_open(&rig, "again", 3);
    leader = rig_elect(&rig);
    rig.sees = loses_the_first;
    cr_assert_eq(transfer(leader, 0), 0);
    rig_run(&rig, RIG_HEARTBEAT_MS / 2);
    cr_assert_eq(rig_status(&rig, leader).role, RAFTLOG_LEADER);
    rig_run(&rig, RIG_HEARTBEAT_MS);

    cr_assert_neq(rig_status(&rig, leader).role, RAFTLOG_LEADER);
}

Test(transfer, an_unresponsive_target_blocks_no_entries)
{
    uint64_t leader;
    uint64_t other;

    rig_open(&rig, "lags", 3);
    leader = rig_elect(&rig);
    other = rig_other(&rig, leader);
    rig_isolate(&rig, other, true);
    rig_run(&rig, 2 * RIG_HEARTBEAT_MS);
    cr_assert_eq(transfer(leader, other), 0);
    for (int i = 0; i < RIG_ELECTION_MS; i += 10) {
        cr_assert_eq(rig_status(&rig, leader).transferee, other);
        cr_assert_eq(propose(leader), 0, "after %d ms", i);
        rig_run(&rig, 10);
    }

    cr_assert_eq(rig_status(&rig, leader).transferee, 0);
}

Test(transfer, a_failed_transfer_blocks_entries_for_half_an_election_timeout)
{
    uint64_t leader;
    uint64_t other;

    rig_open(&rig, "abort", 3);
    leader = rig_elect(&rig);
    other = rig_other(&rig, leader);
    rig_isolate(&rig, other, true);
    cr_assert_eq(transfer(leader, other), 0);
    rig_run(&rig, 1);
    cr_assert_eq(propose(leader), ERR_NOT_LEADER);
    rig_run(&rig, RIG_ELECTION_MS / 2);

    cr_assert_eq(propose(leader), 0);
    cr_assert_eq(rig_status(&rig, leader).transferee, 0);
}

Test(transfer, refusals_report_the_reason)
{
    uint64_t leader;
    uint64_t other;

    rig_open(&rig, "refusals", 3);
    leader = rig_elect(&rig);
    other = rig_other(&rig, leader);

    cr_assert_eq(transfer(other, 0), ERR_NOT_LEADER);
    cr_assert_eq(transfer(leader, 77), ERR_NOT_FOUND);
    cr_assert_eq(transfer(leader, leader), ERR_NOT_FOUND);
    rig_isolate(&rig, leader, true);
    cr_assert_eq(transfer(leader, other), 0);
    cr_assert_eq(transfer(leader, other), ERR_BUSY);
}

Test(transfer, a_single_member_cannot_transfer)
{
    rig_open(&rig, "sole", 1);
    rig_elect(&rig);

    cr_assert_eq(transfer(1, 0), ERR_UNSUPPORTED);
}
