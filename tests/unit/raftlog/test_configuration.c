/* Members that join and leave, one at a time. */
#include "tests/unit/raftlog/log_rig.h"

static struct log_rig rig;

static void close_rig(void)
{
    rig_close(&rig);
}

TestSuite(configuration, .fini = close_rig);

static void open_with_first(const char *name, unsigned n_first)
{
    rig.n_first = n_first;
    rig_open(&rig, name, RIG_MEMBERS_MAX);
}

static int change(enum raftlog_change what, uint64_t member)
{
    return raftlog_change(rig.members[rig_elect(&rig)].log, what, member);
}

static void must_change(enum raftlog_change what, uint64_t member)
{
    cr_assert_eq(change(what, member), 0);
    rig_run(&rig, 300);
}

static const struct raftlog_configuration *known_to(uint64_t id)
{
    return raftlog_configuration(rig.members[id].log);
}

static void expect_members(uint64_t id, const char *expected)
{
    const struct raftlog_configuration *configuration = known_to(id);
    char text[64] = "";

    for (size_t i = 0; i < configuration->n; i++) {
        const struct raftlog_member *member = &configuration->members[i];
        size_t at = strlen(text);

        (void)snprintf(text + at, sizeof(text) - at, "%d%s", (int)member->id,
                       member->role == RAFTLOG_VOTER ? "" : "?");
    }
    cr_assert_str_eq(text, expected);
}

Test(configuration, a_cluster_grows_from_one_to_five_and_shrinks_to_one)
{
    static const char *const grown[] = {"12", "123", "1234", "12345"};
    uint64_t leader;

    open_with_first("grow", 1);
    for (uint64_t id = 2; id <= 5; id++) {
        must_change(RAFTLOG_ADD_LEARNER, id);
        must_change(RAFTLOG_PROMOTE, id);
        rig_propose(&rig, rig_elect(&rig), "x");
        rig_run(&rig, 200);
        expect_members(id, grown[id - 2]);
    }
    leader = rig_elect(&rig);
    for (uint64_t id = 1; id <= 5; id++) {
        cr_assert_eq(rig.members[id].applied, rig_status(&rig, leader).commit_index);
    }
    for (uint64_t id = 1; id <= 5; id++) {
        if (id != leader) {
            must_change(RAFTLOG_REMOVE, id);
        }
    }
    cr_assert_eq(known_to(leader)->n, 1);
    rig_propose(&rig, leader, "alone");
    rig_run(&rig, 50);
    cr_assert_eq(rig_status(&rig, leader).commit_index,
                 rig_status(&rig, leader).last_index);
}

Test(configuration, a_change_waits_for_the_previous_one)
{
    open_with_first("one", 3);
    cr_assert_eq(change(RAFTLOG_ADD_LEARNER, 4), 0);
    cr_assert_eq(change(RAFTLOG_ADD_LEARNER, 5), ERR_BUSY);
    rig_run(&rig, 50);
    cr_assert_eq(change(RAFTLOG_ADD_LEARNER, 5), 0);
}

Test(configuration, a_change_waits_for_a_commit_in_the_leaders_term)
{
    uint64_t first;
    uint64_t next;

    open_with_first("settled", 3);
    first = rig_elect(&rig);
    next = first % 3 + 1;
    cr_assert_eq(raftlog_transfer(rig.members[first].log, next), 0);
    for (int ms = 0; ms < 100 && rig_status(&rig, next).role != RAFTLOG_LEADER; ms++) {
        rig_run(&rig, 1);
    }
    cr_assert_leq(known_to(next)->index, rig_status(&rig, next).commit_index);

    cr_assert_eq(raftlog_change(rig.members[next].log, RAFTLOG_ADD_LEARNER, 4), ERR_BUSY);
    rig_run(&rig, 10);
    cr_assert_eq(raftlog_change(rig.members[next].log, RAFTLOG_ADD_LEARNER, 4), 0);
}

Test(configuration, a_member_stops_if_libraft_counts_other_voters)
{
    uint64_t leader;
    struct rig_member *follower;

    open_with_first("differs", 3);
    leader = rig_elect(&rig);
    follower = &rig.members[leader % 3 + 1];
    cr_assert_str_empty(follower->fatal);

    follower->log->raft.configuration.servers[leader - 1].role = RAFT_STANDBY;
    rig_run(&rig, 2 * (uint64_t)RIG_HEARTBEAT_MS);

    cr_assert_not_null(strstr(follower->fatal, "libraft's configuration differs"));
}

Test(configuration, invalid_changes_are_rejected)
{
    uint64_t leader;

    open_with_first("sense", 3);
    leader = rig_elect(&rig);
    cr_assert_eq(change(RAFTLOG_REMOVE, leader), ERR_INVALID);
    cr_assert_eq(change(RAFTLOG_REMOVE, 4), ERR_INVALID);
    cr_assert_eq(change(RAFTLOG_PROMOTE, 4), ERR_INVALID);
    cr_assert_eq(change(RAFTLOG_PROMOTE, rig_other(&rig, leader) % 3 + 1), ERR_INVALID);
    cr_assert_eq(change(RAFTLOG_ADD_LEARNER, leader), ERR_INVALID);
    cr_assert_eq(change(RAFTLOG_ADD_LEARNER, 0), ERR_INVALID);
    cr_assert_eq(raftlog_change(rig.members[leader % 3 + 1].log, RAFTLOG_ADD_LEARNER, 4),
                 ERR_NOT_LEADER);
}

Test(configuration, a_full_cluster_accepts_no_learner)
{
    rig_open(&rig, "full", 1);
    rig.members[1].backlog = SIZE_MAX; /* no links: the learners do not exist */
    for (uint64_t id = 2; id <= LIMIT_MEMBERS; id++) {
        must_change(RAFTLOG_ADD_LEARNER, id);
    }

    cr_assert_eq(change(RAFTLOG_ADD_LEARNER, LIMIT_MEMBERS + 1), ERR_INVALID);
}

Test(configuration, only_the_latest_nonmembers_are_remembered)
{
    enum { FIRST = 100, KEPT = 120, END = KEPT + LIMIT_MEMBERS };
    Kvd__Peer__SlowSync report = KVD__PEER__SLOW_SYNC__INIT;
    uint64_t expected = KEPT;

    rig_open(&rig, "nonmembers", 1);
    for (uint64_t id = FIRST; id < END; id++) {
        rig_receive(&rig, id, 1, LINK_SLOW_SYNC, &report.base);
    }
    rig_round(&rig);

    LIST_FOREACH (pos, &rig.members[1].log->nonmembers) {
        cr_assert_eq(container_of(pos, struct peer, nonmember)->id, expected);
        expected++;
    }
    cr_assert_eq(expected, END);
}

static bool count_entries_to_member_2(struct log_rig *seen, uint64_t from, uint64_t to,
                                      const struct link_frame *frame)
{
    if (frame->type == LINK_APPEND_ENTRIES && to == 2) {
        seen->counted += ((const Kvd__Peer__AppendEntries *)frame->message)->n_entries;
    }
    return true;
}

Test(configuration, a_new_learner_gets_no_old_entries_before_it_answers)
{
    open_with_first("probe", 1);
    for (int i = 0; i < 20; i++) {
        rig_propose(&rig, rig_elect(&rig), "x");
    }
    rig_isolate(&rig, 2, true);
    rig.sees = count_entries_to_member_2;
    must_change(RAFTLOG_ADD_LEARNER, 2);

    cr_assert_eq(rig.counted, 0);
}

Test(configuration, a_learner_does_not_count)
{
    uint64_t index;

    open_with_first("learner", 1);
    must_change(RAFTLOG_ADD_LEARNER, 2);
    rig_isolate(&rig, 2, true);
    index = rig_propose(&rig, 1, "x");
    rig_run(&rig, 50);
    cr_assert_geq(rig_status(&rig, 1).commit_index, index);
    rig_run(&rig, 5 * RIG_ELECTION_MS);
    cr_assert_eq(rig_status(&rig, 2).role, RAFTLOG_FOLLOWER);
    cr_assert_eq(rig_status(&rig, 2).elections, 0);
    cr_assert_eq(raftlog_transfer(rig.members[1].log, 2), ERR_UNSUPPORTED);
}

/* The only voter promotes a learner and dies before the learner receives that entry. It
 * then needs the vote of a member that does not know that it is a voter. */
Test(configuration, a_member_votes_before_it_learns_of_its_promotion)
{
    open_with_first("r7", 1);
    must_change(RAFTLOG_ADD_LEARNER, 2);
    rig_isolate(&rig, 1, true);
    cr_assert_eq(change(RAFTLOG_PROMOTE, 2), 0);
    rig_run(&rig, 20);
    expect_members(1, "12");
    expect_members(2, "12?");
    rig_stop(&rig, 1);
    rig_start(&rig, 1);
    rig_isolate(&rig, 1, false);
    cr_assert_eq(rig_elect(&rig), 1);
    rig_run(&rig, 200);
    expect_members(2, "12");
}

Test(configuration, an_uncommitted_change_is_rolled_back)
{
    uint64_t leader;
    uint64_t next;

    open_with_first("back", 3);
    leader = rig_elect(&rig);
    rig_isolate(&rig, leader, true);
    cr_assert_eq(raftlog_change(rig.members[leader].log, RAFTLOG_REMOVE, leader % 3 + 1),
                 0);
    rig_run(&rig, 20);
    cr_assert_eq(known_to(leader)->n, 2);
    rig_run(&rig, 3 * RIG_ELECTION_MS);
    next = rig_elect(&rig);
    cr_assert_neq(next, leader);
    rig_isolate(&rig, leader, false);
    rig_run(&rig, 500);
    expect_members(leader, "123");
    expect_members(next, "123");
}

Test(configuration, a_restart_recovers_the_configuration)
{
    rig.keep_entries = 1;
    open_with_first("restart", 1);
    must_change(RAFTLOG_ADD_LEARNER, 2);
    must_change(RAFTLOG_ADD_LEARNER, 3);
    must_change(RAFTLOG_PROMOTE, 2);
    rig_stop(&rig, 2);
    rig_start(&rig, 2);
    expect_members(2, "123?");
    for (int i = 0; i < 200; i++) {
        rig_propose(&rig, rig_elect(&rig), "x");
    }
    rig_run(&rig, 200);
    for (uint64_t id = 1; id <= 3; id++) {
        raftlog_durable(rig.members[id].log, rig.members[id].applied);
    }
    rig_run(&rig, 500);
    cr_assert_gt(rig_status(&rig, 2).first_index, known_to(2)->index);
    rig_stop(&rig, 2);
    rig_start(&rig, 2);
    expect_members(2, "123?");
}

/* Entries that only the survivor has count as committed: they may have been
 * acknowledged. */
Test(configuration, a_forced_single_member_keeps_its_whole_log)
{
    uint64_t leader;
    uint64_t last;

    open_with_first("alone", 3);
    leader = rig_elect(&rig);
    rig_isolate(&rig, leader, true);
    last = rig_propose(&rig, leader, "only here");
    rig_run(&rig, 20);
    for (uint64_t id = 1; id <= 3; id++) {
        rig_stop(&rig, id);
    }
    rig.members[leader].alone = slice_str("and then");
    rig_start(&rig, leader);
    rig.members[leader].alone = slice_of(NULL, 0);
    cr_assert_eq(rig_elect(&rig), leader);
    cr_assert_geq(rig.members[leader].applied, last + 2);
    cr_assert_eq(known_to(leader)->n, 1);
    rig_stop(&rig, leader);
    rig_start(&rig, leader);
    cr_assert_eq(rig_elect(&rig), leader);
    cr_assert_eq(known_to(leader)->n, 1);
}
