/* Proposals of the leader: stamps of time, and how much may be on its way.
 *
 * Leases expire by cluster time, so it advances only while a renewal could get through.
 * It follows the leader's monotonic clock, except that:
 *   - it is paused while the leader rejects proposals;
 *   - of the time between two event-loop iterations, at most half an election timeout
 *     counts: a suspended leader received no renewals;
 *   - it runs at most that far ahead of the leader's state machine while entries wait to
 *     be committed or applied.
 *
 * AppendEntries carries the leader's cluster time. A new leader continues from there, so
 * a leader change costs the time without a leader and not also the age of the last
 * entry.
 *
 * No time that was left out is made up later, under any leader. Answers to slow renewals
 * rely on that; see raftlog_read. */
#ifndef KVD_RAFTLOG_PROPOSE_H
#define KVD_RAFTLOG_PROPOSE_H

#include <stddef.h>
#include <stdint.h>

#include "raftlog/raftlog.h"

struct propose {
    uint64_t cluster_ms;    /* as of the last look at the monotonic clock ... */
    uint64_t looked_ms;     /* ... which then showed this */
    uint64_t idle_ms;       /* cluster time when all entries were last seen applied */
    uint64_t heard_ms;      /* following: the leader's cluster time ... */
    uint64_t heard_term;    /* ... and its term */
    uint64_t base_index;    /* entries above were proposed in this leadership */
    uint64_t waiting_bytes; /* of them, not yet given out by raftlog_next */
};

/* This member begins to lead; nothing was appended in its term yet. */
void propose_lead(struct raftlog *log);

/* The leader of the current term reported its cluster time. */
void propose_heard(struct raftlog *log, uint64_t cluster_ms);

/* The leader rejects proposals, or the caller has paused the clock. */
bool propose_clock_paused(const struct raftlog *log);

/* Cluster time now, while this member leads. */
uint64_t propose_cluster_ms(const struct raftlog *log);

/* Once a turn while this member leads: the clock is looked at. */
void propose_turn(struct raftlog *log);

/* A leader without followers has no heartbeats, and must still look at the clock often
 * enough that none of the time is taken for a suspension. */
uint64_t propose_deadline_ms(const struct raftlog *log);

/* Fills the two stamps of an entry that this leader makes now. */
void propose_stamp(struct raftlog *log, struct raftlog_entry *entry);

/* The first entry of a term, where libraft appended none. */
void propose_noop(struct raftlog *log);

/* The caller took this entry. */
void propose_taken(struct raftlog *log, const struct raftlog_entry *entry);

#endif
