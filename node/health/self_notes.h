/* Writes member events to the diagnostic journal, by polling the member's components once
 * per loop iteration for changes. */
#ifndef KVD_NODE_HEALTH_SELF_NOTES_H
#define KVD_NODE_HEALTH_SELF_NOTES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "node/metrics/metrics.h"
#include "node/notes/fact_notes.h"
#include "node/notes/notes.h"

struct member;
struct node;

struct noted_peer {
    uint64_t id;
    uint64_t down_ms; /* unreachable since; 0: reachable */
    bool lost;        /* the outage was recorded */
};

struct self_notes {
    struct notes notes;
    struct fact_notes facts;
    uint64_t began_ms; /* this start */
    uint64_t leader;   /* private from here on; as last recorded */
    uint64_t term;     /* as of the previous iteration, like the next field */
    uint64_t commit_wait_ms;
    unsigned lacks;
    uint64_t written_ms; /* the last slow log write recorded */
    unsigned alarms;
    struct noted_peer peers[LIMIT_MEMBERS]; /* by member slot */
    int64_t clock_ms;                       /* wall clock minus monotonic clock */
    uint64_t check_ms;
    struct metric_histogram writes[2]; /* earlier samples, oldest first */
    uint64_t writes_ms[2];             /* their times */
};

void self_notes_open(struct node *node);

/* Call once per loop iteration, after applying entries. */
void self_notes_turn(struct node *node, uint64_t now_ms);
uint64_t self_notes_deadline_ms(const struct node *node);

/* Records that the event loop was busy or stalled for this long. */
void self_notes_missed(struct node *node, uint64_t ms, bool busy);

/* Records that a client received a complete backup. */
void self_notes_backup(struct node *node);

/* How long the peer has been unreachable; 0 if it is reachable or not yet known. */
uint64_t self_notes_peer_down_ms(const struct node *node, const struct member *peer,
                                 uint64_t now_ms);

/* Raft log write latency over the last few minutes. */
struct self_notes_writes {
    uint64_t n;
    int64_t p99_ms; /* upper bound, like the next field */
    int64_t max_ms;
    int64_t span_ms;
};
void self_notes_get_writes(const struct node *node, struct self_notes_writes *out);

/* Records that the member is stopping. */
void self_notes_end(struct node *node);
void self_notes_close(struct node *node);

#endif
