/* Early commit: who gets offers, and what they save. The simulator tests their safety. */
#include "tests/unit/raftlog/log_rig.h"

static struct log_rig rig;
static uint64_t leader;
static uint64_t follower;

static void tear_down(void)
{
    rig_close(&rig);
}

TestSuite(offer, .fini = tear_down);

/* counted: frames with a field of early commit. noted: all frames. */
static bool count_offers(struct log_rig *seen, uint64_t from, uint64_t to,
                         const struct link_frame *frame)
{
    const void *message = frame->message;

    seen->noted++;
    if (frame->type == LINK_APPEND_ENTRIES) {
        seen->counted += ((const Kvd__Peer__AppendEntries *)message)->offer != 0;
    } else if (frame->type == LINK_TERM_PROBE_RESULT) {
        seen->counted += ((const Kvd__Peer__TermProbeResult *)message)->reach != 0;
    }
    return true;
}

static void start(const char *name, unsigned n_members, bool is_enabled)
{
    rig_open(&rig, name, n_members);
    for (unsigned id = 1; id <= n_members; id++) {
        rig.members[id].log->offers.enabled = is_enabled;
    }
    leader = rig_elect(&rig);
    follower = rig_other(&rig, leader);
    rig_run(&rig, 10);
    rig.sees = count_offers;
}

/* Whether the follower applies a write although the leader hears nothing. */
static bool commits_unheard(void)
{
    uint64_t index = rig_propose(&rig, leader, "x");

    for (unsigned id = 1; id <= rig.n_members; id++) {
        rig.cut[id][leader] = true;
    }
    rig_run(&rig, 10);
    cr_assert_lt(rig_status(&rig, leader).commit_index, index);
    return rig.members[follower].applied == index;
}

static int read_rc = 1;

static void on_read(struct raftlog_read *read, int rc)
{
    read_rc = rc;
}

Test(offer, a_cluster_without_the_option_sends_nothing_new)
{
    struct raftlog_read read = {.done = on_read};

    start("without", 3, false);
    raftlog_read(rig.members[leader].log, &read);
    rig_run(&rig, 10);
    cr_assert_eq(read_rc, 0);
    cr_assert_not(commits_unheard());
    cr_assert_eq(rig.counted, 0);
}

Test(offer, two_voters_commit_early)
{
    start("two", 2, true);
    cr_assert(commits_unheard());
}

Test(offer, four_voters_get_no_offers)
{
    start("four", 4, true);
    cr_assert_not(commits_unheard());
    cr_assert_eq(rig.counted, 0);
}

Test(offer, an_entry_is_committed_only_when_both_have_synced_it)
{
    for (int is_leader = 0; is_leader < 2; is_leader++) {
        struct rig_member *slow;
        uint64_t commit;

        if (is_leader) {
            rig_close(&rig);
        }
        start("synced", 3, true);
        commit = rig_status(&rig, follower).commit_index;
        slow = &rig.members[is_leader ? leader : follower];
        slow->disk_stopped = true;

        cr_assert_not(commits_unheard());
        cr_assert_eq(rig_status(&rig, follower).commit_index, commit);

        slow->disk_stopped = false;
        rig_run(&rig, 10);
        cr_assert_eq(rig_status(&rig, follower).commit_index, commit + 1);
    }
}

Test(offer, none_is_made_during_a_change_of_the_configuration)
{
    start("changing", 3, true);
    cr_assert_eq(raftlog_change(rig.members[leader].log, RAFTLOG_REMOVE,
                                rig_other(&rig, follower)),
                 0);

    cr_assert_not(commits_unheard());
    cr_assert_eq(rig.counted, 0);
}

Test(offer, a_learner_gets_none)
{
    rig.n_first = 2;
    start("learner", 3, true);
    cr_assert_eq(raftlog_change(rig.members[leader].log, RAFTLOG_ADD_LEARNER, 3), 0);
    rig_run(&rig, 300);
    cr_assert_eq(rig.members[3].applied, rig.members[leader].applied);
    follower = 3;

    cr_assert_not(commits_unheard());
}

Test(offer, a_member_that_no_longer_asks_ignores_an_offer)
{
    start("ignores", 3, true);
    rig.members[follower].log->offers.enabled = false;
    cr_assert_not(commits_unheard());
    cr_assert_gt(rig.counted, 0);
}

Test(offer, the_status_has_what_the_offer_proves)
{
    struct raftlog_status status;

    start("status", 3, true);
    cr_assert(commits_unheard());
    status = rig_status(&rig, follower);
    cr_assert_eq(status.leader_stored, status.last_index);
    cr_assert_eq(status.leader_commit, status.last_index);

    rig.members[follower].disk_stopped = true;
    rig_propose(&rig, leader, "offered, but not committed");
    rig_run(&rig, 10);
    cr_assert_eq(rig_status(&rig, follower).leader_stored, status.last_index);
}

Test(offer, it_replaces_the_commit_notice)
{
    uint64_t frames[2];

    for (int is_enabled = 0; is_enabled < 2; is_enabled++) {
        if (is_enabled) {
            rig_close(&rig);
        }
        start("frames", 3, is_enabled);
        for (int i = 0; i < 5; i++) {
            rig_propose(&rig, leader, "x");
            rig_run(&rig, 10);
        }
        frames[is_enabled] = rig.noted;
    }
    cr_assert_leq(frames[1], frames[0]);
}

Test(offer, a_followers_read_waits_only_for_its_own_sync)
{
    struct raftlog_read read = {.done = on_read};
    uint64_t index;

    start("read", 3, true);
    rig.members[follower].disk_stopped = true;
    rig.members[rig_other(&rig, follower)].disk_stopped = true;
    index = rig_propose(&rig, leader, "x");
    rig_run(&rig, 5);
    raftlog_read(rig.members[follower].log, &read);
    rig_run(&rig, 5);
    cr_assert_eq(read_rc, 1);

    rig_isolate(&rig, follower, true);
    rig.members[follower].disk_stopped = false;
    rig_run(&rig, 2);
    cr_assert_eq(read_rc, 0);
    cr_assert_eq(rig.members[follower].applied, index);
}

Test(offer, reads_continue_while_both_followers_disks_hang)
{
    struct raftlog_read read = {.done = on_read};

    start("hang", 3, true);
    rig.members[follower].disk_stopped = true;
    rig.members[rig_other(&rig, follower)].disk_stopped = true;
    rig_propose(&rig, leader, "x");
    rig_run(&rig, 5);
    for (unsigned id = 1; id <= 3; id++) {
        for (int i = 0; i < 2; i++) { /* only the first waits for the offer */
            read_rc = 1;
            raftlog_read(rig.members[id].log, &read);
            rig_run(&rig, i == 0 ? 2 * RIG_HEARTBEAT_MS + 10 : 10);
            cr_assert_eq(read_rc, 0, "member %u, read %d", id, i);
        }
    }
}

Test(offer, a_follower_learns_that_it_waited_for_the_leaders_disk)
{
    const struct raftlog_times *times;
    uint64_t index;

    start("slow", 3, true);
    for (unsigned id = 1; id <= 3; id++) {
        rig.cut[id][leader] = true;
    }
    rig.members[leader].disk_stopped = true;
    index = rig_propose(&rig, leader, "x");
    rig_run(&rig, 30);
    rig.members[leader].disk_stopped = false;
    rig_run(&rig, 5);

    times = raftlog_find_times(rig.members[follower].log, index);
    cr_assert_neq(times->committed_ns, 0);
    cr_assert_eq(times->peer, leader);
    cr_assert_geq(times->peer_sync_ns, UINT64_C(29000000));
}
