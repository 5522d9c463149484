/* What is sent to whom, and when. */
/* STAGE = 2 */
#include "tests/unit/raftlog/log_rig.h"

static struct log_rig rig;
static uint64_t leader;
static uint64_t follower;

/* What was seen of AppendEntries to the follower. */
static struct {
    unsigned frames;
    unsigned empty;
    uint64_t entries;
    size_t bytes_max;
    size_t entries_max;
} seen;

static bool watch(struct log_rig *unused, uint64_t from, uint64_t to,
                  const struct link_frame *frame)
{
    const Kvd__Peer__AppendEntries *append =
        (const Kvd__Peer__AppendEntries *)frame->message;
    size_t bytes = 0;

    (void)unused;
    if (frame->type != LINK_APPEND_ENTRIES || from != leader || to != follower) {
        return true;
    }
    for (size_t i = 0; i < append->n_entries; i++) {
        bytes += append->entries[i]->payload.len;
    }
    seen.frames++;
    seen.empty += append->n_entries == 0;
    seen.entries += append->n_entries;
    seen.entries_max =
        append->n_entries > seen.entries_max ? append->n_entries : seen.entries_max;
    seen.bytes_max = bytes > seen.bytes_max ? bytes : seen.bytes_max;
    return true;
}

static void open_group(const char *name)
{
    rig_open(&rig, name, 3);
    leader = rig_elect(&rig);
    follower = rig_other(&rig, leader);
    rig_run(&rig, 10);
    memset(&seen, 0, sizeof(seen));
    rig.sees = watch;
}

static void tear_down(void)
{
    rig_close(&rig);
}

TestSuite(replicate, .fini = tear_down);

static uint64_t propose_bytes(size_t len)
{
    static uint8_t bytes[LIMIT_ENTRY_BYTES];
    uint64_t index = 0;

    cr_assert_eq(raftlog_propose(rig.members[leader].log, slice_of(bytes, len), &index),
                 0);
    return index;
}

Test(replicate, a_turns_entries_go_in_one_frame)
{
    open_group("one-frame");
    for (int i = 0; i < 64; i++) {
        propose_bytes(100);
    }
    rig_round(&rig);

    cr_assert_eq(seen.frames, 1);
    cr_assert_eq(seen.entries, 64);
}

Test(replicate, a_commit_is_announced_at_once)
{
    uint64_t index;

    open_group("announce");
    index = propose_bytes(10);
    for (int i = 0; i < 6; i++) {
        rig_round(&rig); /* the clock stands still: no heartbeat */
    }

    cr_assert_eq(rig_status(&rig, follower).commit_index, index);
    cr_assert_eq(rig.members[follower].applied, index);
    cr_assert_eq(seen.frames, 2, "the entry and the announcement");
}

/* The leader is busy with what it committed, and silent. */
Test(replicate, a_slow_disk_needs_no_second_announcement)
{
    uint64_t index;

    open_group("slow-disk");
    rig.members[follower].disk_stopped = true;
    index = propose_bytes(10);
    for (int i = 0; i < 6; i++) {
        rig_round(&rig);
    }
    cr_assert_eq(rig.members[leader].applied, index);
    cr_assert_lt(rig.members[follower].applied, index, "it is not on its disk");

    rig_isolate(&rig, leader, true);
    rig.members[follower].disk_stopped = false;
    for (int i = 0; i < 6; i++) {
        rig_round(&rig);
    }
    cr_assert_eq(rig.members[follower].applied, index);
}

Test(replicate, who_forgets_a_commit_is_told_when_it_can_know)
{
    uint64_t index;

    open_group("forgetful");
    raftlog_set_forgetful(rig.members[leader].log, follower, true);
    rig.members[follower].disk_stopped = true;
    index = propose_bytes(10);
    for (int i = 0; i < 6; i++) {
        rig_round(&rig);
    }
    cr_assert_eq(seen.frames, 1, "the entry");

    rig.members[follower].disk_stopped = false;
    for (int i = 0; i < 6; i++) {
        rig_round(&rig);
    }
    cr_assert_eq(seen.frames, 2, "and the announcement");
    cr_assert_eq(rig.members[follower].applied, index);
}

Test(replicate, large_entries_go_in_chunks)
{
    uint64_t last = 0;

    open_group("chunks");
    for (int i = 0; i < 12; i++) {
        last = propose_bytes(700 * KIB);
    }
    rig_run(&rig, 30);

    cr_assert_eq(rig.members[follower].applied, last);
    cr_assert_leq(seen.bytes_max, LIMIT_CHUNK_BYTES);
}

Test(replicate, an_entry_over_a_chunk_goes_alone)
{
    uint64_t last;

    open_group("alone");
    propose_bytes(10);
    last = propose_bytes(LIMIT_ENTRY_BYTES);
    rig_run(&rig, 10);

    cr_assert_eq(rig.members[follower].applied, last);
    cr_assert_eq(seen.bytes_max, LIMIT_ENTRY_BYTES);
}

Test(replicate, many_entries_go_in_chunks)
{
    uint64_t last = 0;

    open_group("count");
    for (unsigned i = 0; i < 2 * LIMIT_CHUNK_ENTRIES + 10; i++) {
        last = propose_bytes(1);
    }
    rig_run(&rig, 10);

    cr_assert_eq(rig.members[follower].applied, last);
    cr_assert_eq(seen.entries_max, LIMIT_CHUNK_ENTRIES);
    cr_assert_eq(seen.entries, 2 * LIMIT_CHUNK_ENTRIES + 10, "each entry once");
}

Test(replicate, a_slow_follower_bounds_what_is_under_way)
{
    uint64_t term;

    open_group("window");
    rig.members[follower].disk_stopped = true;
    for (int i = 0; i < 40; i++) {
        propose_bytes(MIB - 1000);
        rig_round(&rig);
    }
    cr_assert_leq(seen.entries, LIMIT_INFLIGHT_BYTES / (MIB - 1000) + 1);
    term = rig_status(&rig, leader).term;
    for (int i = 0; i < 4 * RIG_ELECTION_MS; i++) {
        propose_bytes(1);
        rig_run(&rig, 1);
    }
    cr_assert_eq(rig_status(&rig, follower).term, term, "it heard from the leader");
    cr_assert_eq(rig_status(&rig, follower).leader, leader);

    rig.members[follower].disk_stopped = false;
    rig_run(&rig, 60);
    cr_assert_eq(rig.members[follower].applied, rig_status(&rig, leader).last_index);
}

Test(replicate, a_link_without_room_gets_heartbeats_only)
{
    open_group("room");
    rig.members[leader].backlog = LIMIT_PEER_BACKLOG / 2;
    for (int i = 0; i < 10; i++) {
        propose_bytes(100);
    }
    rig_run(&rig, 3 * RIG_HEARTBEAT_MS);
    cr_assert_eq(seen.entries, 0);
    cr_assert_gt(seen.empty, 1);
    cr_assert_lt(seen.empty, 10);
    cr_assert_eq(rig_status(&rig, leader).role, RAFTLOG_LEADER);

    rig.members[leader].backlog = 0;
    rig_run(&rig, 5);
    cr_assert_eq(seen.entries, 10);
}

Test(replicate, without_a_link_nothing_is_made)
{
    open_group("no-link");
    rig.members[leader].backlog = SIZE_MAX;
    propose_bytes(100);
    rig_run(&rig, 2 * RIG_HEARTBEAT_MS);

    cr_assert_eq(seen.frames, 0);
}

Test(replicate, lost_entries_are_noticed_by_the_next_heartbeat)
{
    uint64_t index;

    open_group("lost");
    rig.cut[leader][follower] = true;
    index = propose_bytes(100);
    rig_run(&rig, 2);
    rig.cut[leader][follower] = false;
    rig_run(&rig, RIG_HEARTBEAT_MS + 5);

    cr_assert_eq(rig.members[follower].applied, index);
}

Test(replicate, a_link_that_comes_up_gets_what_was_lost_at_once)
{
    uint64_t index;

    open_group("link-up");
    rig.cut[leader][follower] = true;
    index = propose_bytes(100);
    rig_run(&rig, 2);
    rig.cut[leader][follower] = false;
    raftlog_link_changed(rig.members[leader].log, follower, true);
    for (int i = 0; i < 6; i++) {
        rig_round(&rig);
    }

    cr_assert_eq(rig.members[follower].applied, index);
}

/* The old leader has many entries that nobody else has; the new one finds where they part
 * in a few messages, not one for each entry. */
Test(replicate, a_diverging_term_is_skipped_at_once)
{
    uint64_t old;
    uint64_t last = 0;

    open_group("diverge");
    old = leader;
    rig_isolate(&rig, old, true);
    for (int i = 0; i < 500; i++) {
        propose_bytes(10);
    }
    rig_run(&rig, 4 * RIG_ELECTION_MS);
    leader = rig_elect(&rig);
    for (int i = 0; i < 800; i++) {
        last = propose_bytes(10);
    }
    rig_run(&rig, 10);
    follower = old;
    memset(&seen, 0, sizeof(seen));
    rig_isolate(&rig, old, false);
    rig_run(&rig, 2 * RIG_ELECTION_MS);

    cr_assert_eq(rig.members[old].applied, last);
    cr_assert_lt(seen.frames, 40, "%u frames", seen.frames);
}

Test(replicate, a_follower_far_behind_reads_from_disk_what_memory_dropped)
{
    uint64_t last = 0;

    open_group("far");
    rig_isolate(&rig, follower, true);
    for (int i = 0; i < 60; i++) {
        last = propose_bytes(MIB);
        rig_run(&rig, 2);
    }
    rig_isolate(&rig, follower, false);
    rig_run(&rig, 6 * RIG_HEARTBEAT_MS);

    cr_assert_eq(rig.members[follower].applied, last);
}

Test(replicate, a_rejection_without_a_term_resumes_after_its_index)
{
    struct peer *peer;

    open_group("no-term");
    rig_isolate(&rig, follower, true);
    for (int i = 0; i < 50; i++) {
        propose_bytes(10);
    }
    rig_run(&rig, 5);
    peer = core_find_peer(rig.members[leader].log, follower);
    peer->cursor.probing = true;
    peer->cursor.next = 41;
    replicate_rejected(rig.members[leader].log, peer, 40, 30, 0);

    cr_assert_eq(peer->cursor.next, 31);
}

Test(replicate, a_late_heartbeat_from_the_leaders_earlier_term_is_ignored)
{
    Kvd__Peer__AppendEntries late = KVD__PEER__APPEND_ENTRIES__INIT;
    const struct raftlog *log;

    open_group("late");
    log = rig.members[follower].log;
    late.term = rig_status(&rig, leader).term - 1;
    late.leader_commit = 1000;
    rig_receive(&rig, leader, follower, LINK_APPEND_ENTRIES, &late.base);

    cr_assert_eq(log->dropped_frames, 0);
    cr_assert_eq(log->leader_commit, rig_status(&rig, leader).commit_index);
}

/* The later leader has committed another entry at that index. */
Test(replicate, a_commit_index_counts_only_where_the_logs_match)
{
    Kvd__Peer__AppendEntries heartbeat = KVD__PEER__APPEND_ENTRIES__INIT;
    uint64_t third;
    uint64_t index;

    open_group("mismatch");
    third = rig_other(&rig, follower);
    rig.members[follower].disk_stopped = true;
    rig_isolate(&rig, third, true);
    index = propose_bytes(10);
    rig_run(&rig, 5);
    cr_assert_eq(rig_status(&rig, follower).last_index, index);
    heartbeat.term = heartbeat.prev_log_term = rig_status(&rig, leader).term + 1;
    heartbeat.prev_log_index = heartbeat.leader_commit = index;
    rig_receive(&rig, third, follower, LINK_APPEND_ENTRIES, &heartbeat.base);
    rig.members[follower].disk_stopped = false;
    rig_run(&rig, 5);

    cr_assert_lt(rig_status(&rig, follower).commit_index, index);
}

Test(replicate, a_commit_is_attributed_to_the_follower_that_completed_the_majority)
{
    uint64_t index;

    open_group("attributed");
    rig_isolate(&rig, rig_other(&rig, follower), true);
    index = propose_bytes(10);
    rig_run(&rig, 5);

    cr_assert_eq(raftlog_find_times(rig.members[leader].log, index)->peer, follower);
}
