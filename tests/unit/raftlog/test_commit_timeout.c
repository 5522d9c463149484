/* A leader that sends heartbeats but commits nothing. */
#include "tests/unit/raftlog/log_rig.h"

static struct log_rig rig;
static uint64_t leader;
static uint64_t near; /* keeps its link to the leader */
static uint64_t far;
static uint64_t term;

static void tear_down(void)
{
    rig_close(&rig);
}

TestSuite(commit_timeout, .fini = tear_down);

static void open_cluster(const char *name, unsigned n_members)
{
    rig_open(&rig, name, n_members);
    leader = rig_elect(&rig);
    near = rig_other(&rig, leader);
    far = rig_other(&rig, near);
    rig_run(&rig, RIG_HEARTBEAT_MS);
    term = rig_status(&rig, leader).term;
}

static void cut(uint64_t a, uint64_t b)
{
    rig.cut[a][b] = rig.cut[b][a] = true;
}

static void hang_leader(void)
{
    rig.members[leader].disk_stopped = true;
    rig_propose(&rig, leader, "cannot commit");
}

static void assert_leader_stays(void)
{
    for (int ms = 0; ms < 8 * RIG_ELECTION_MS; ms++) {
        rig_run(&rig, 1);
        cr_assert_eq(rig_status(&rig, near).leader, leader);
        cr_assert_eq(rig_status(&rig, near).term, term);
    }
}

Test(commit_timeout, a_hung_leader_with_one_link_is_replaced)
{
    open_cluster("hung", 3);
    cut(leader, far);
    hang_leader();
    rig_run(&rig, 2 * RIG_ELECTION_MS + RIG_ELECTION_MS / 2);
    cr_assert(rig_status(&rig, near).ready);
    cr_assert_eq(rig_status(&rig, near).term, term + 1);
}

Test(commit_timeout, a_follower_waits_longer_after_a_slow_write_of_its_own)
{
    open_cluster("slower", 3);
    cut(leader, far);
    rig.members[near].disk_stopped = true;
    hang_leader();
    rig_run(&rig, 2 * RIG_ELECTION_MS);
    rig.members[near].disk_stopped = false;
    rig_run(&rig, 4 * RIG_ELECTION_MS);
    cr_assert_eq(rig_status(&rig, near).term, term);

    rig_run(&rig, 2 * RIG_ELECTION_MS);
    cr_assert(rig_status(&rig, near).ready);
}

Test(commit_timeout, a_leader_that_refuses_entries_is_replaced)
{
    open_cluster("refuses", 3);
    cut(leader, far);
    raftlog_rest(rig.members[leader].log, RAFTLOG_REST_VOTES | RAFTLOG_REST_ENTRIES);
    raftlog_set_refusing_leader(rig.members[near].log, leader);
    rig_run(&rig, 2 * RIG_ELECTION_MS + RIG_ELECTION_MS / 2);
    cr_assert(rig_status(&rig, near).ready || rig_status(&rig, far).ready);
}

Test(commit_timeout, a_voter_in_a_later_term_agrees)
{
    open_cluster("term", 3);
    cut(leader, far);
    rig_enter_term(&rig, far, term + 5);
    hang_leader();
    rig_run(&rig, 5 * RIG_ELECTION_MS);
    cr_assert(rig_status(&rig, near).ready);
}

Test(commit_timeout, a_pre_vote_without_a_majority_changes_nothing)
{
    open_cluster("alone", 3);
    rig_isolate(&rig, far, true);
    hang_leader();
    assert_leader_stays();
}

Test(commit_timeout, one_fast_disk_among_slow_ones_changes_nothing)
{
    open_cluster("slow", 3);
    rig.members[far].disk_stopped = true;
    hang_leader();
    assert_leader_stays();
}

/* Delivers one of the leader's frames to each follower in every 150 ms. */
static void run_with_slow_links(int ms)
{
    struct rig_frame *held = NULL;

    for (int now = 0; now < ms; now++) {
        struct rig_frame **end = &held;
        unsigned served = now % 150 == 0 ? 0 : ~0u;

        while (*end != NULL) {
            end = &(*end)->next;
        }
        *end = rig.frames;
        rig.frames = NULL;
        end = &rig.frames;
        for (struct rig_frame **at = &held; *at != NULL;) {
            struct rig_frame *frame = *at;

            if (frame->from == leader && served & 1u << frame->to) {
                at = &frame->next;
                continue;
            }
            served |= frame->from == leader ? 1u << frame->to : 0;
            *at = frame->next;
            frame->next = NULL;
            *end = frame;
            end = &frame->next;
        }
        if (now < 40) {
            rig_propose(&rig, leader, "stands for a large entry");
        }
        rig_run(&rig, 1);
    }
    rig_drop_frames(&rig);
    rig.frames = held;
}

Test(commit_timeout, a_commit_that_is_queued_on_slow_links_changes_nothing)
{
    open_cluster("queued", 3);
    run_with_slow_links(8 * RIG_ELECTION_MS);
    cr_assert(rig_status(&rig, leader).ready);
    cr_assert_eq(rig_status(&rig, near).term, term);
}

/* The leader reaches two of four, and entries keep arriving during the pre-vote. */
Test(commit_timeout, two_followers_that_time_out_elect_one_of_them)
{
    open_cluster("five", 5);
    rig_isolate(&rig, rig_other(&rig, far), true);
    cut(leader, rig_other(&rig, rig_other(&rig, far)));
    hang_leader();
    for (int ms = 0; ms < 3 * RIG_ELECTION_MS; ms++) {
        (void)raftlog_propose(rig.members[leader].log, slice_str("more"), &(uint64_t){0});
        rig_run(&rig, 1);
    }
    cr_assert_gt(rig_status(&rig, near).term, term);
    cr_assert_neq(rig_elect(&rig), leader);
}
