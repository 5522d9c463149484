/* Whether the disk lets this member do its part, and what is done where it does not.
 *
 * Full: there is less room than a reserve, so the member stops before it breaks: it takes
 * no entries, which it could not store, and no writes of its own clients; what it
 * applies and cannot store stays in memory; it still votes. Stalled: a write of the log
 * takes longer than half an election timeout, or the disk has kept the member from
 * applying entries for three. It reports both to the others, and both end by themselves.
 * A full member does not campaign, and a stalled one campaigns late. A leader hands over
 * to a healthy member; for a slow log write only on evidence that the others are faster,
 * because all disks may be slow.
 * A database write that hangs is reported as a stall too, but has no other effect while
 * the member can still apply entries. What is merely slow slows writers down
 * (pressure.h).
 *
 * What can fail: nothing. Where the room cannot be learnt, it counts as unchanged. */
#ifndef KVD_NODE_DISK_HEALTH_H
#define KVD_NODE_DISK_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"

struct node;

/* A bit set, fixed by the wire. */
enum disk_health_lack {
    DISK_FULL = 1 << 0,
    DISK_STALLED = 1 << 1,
    DISK_STATELESS = 1 << 2, /* its state must come from another member first */
};

struct disk_health {
    unsigned lacks;                 /* of this member */
    int64_t space;                  /* bytes free on the disk, as last seen */
    bool stalled;                   /* DISK_STALLED, or a database write hangs */
    bool pending;                   /* the stalled write has not completed yet */
    uint64_t database_ms;           /* the database's share of the last stall */
    uint64_t look_ms;               /* private, as all below: when to look again */
    uint64_t slow_ms;               /* a write took too long, or nearly so, then */
    uint64_t stalled_ms;            /* since then */
    uint64_t blocked_ms;            /* since when applying waits for the disk; or 0 */
    uint64_t marked_index;          /* the commit mark in the previous turn */
    uint64_t tell_ms;               /* when to tell the others again */
    uint64_t handed_ms;             /* not before, another try to hand leadership over */
    uint64_t behind_index;          /* a quorum has stored it before this leader; or 0 */
    uint64_t behind_ms;             /* since when */
    unsigned others[LIMIT_MEMBERS]; /* what members lack, by place */
    uint64_t steady_ms[LIMIT_MEMBERS]; /* when their last stall no longer counts */
    unsigned bugs;                     /* injected: enum liveness_bug */
};

void disk_health_init(struct disk_health *disk_health);

/* Once a turn, between the log's work and the state machine's. */
void disk_health_turn(struct node *node, uint64_t now_ms);

/* What another member says of itself; and that a link to it is new. */
void disk_health_heard(struct node *node, uint64_t member, uint64_t lacks);
void disk_health_met(struct node *node, uint64_t member);

/* These places (bits) have new members. */
void disk_health_forget(struct disk_health *disk_health, unsigned places);

/* A member says that its disk is full: it is sent no entries. */
bool disk_health_is_full(const struct node *node, uint64_t member);

/* A member says that it lacks something: it will not lead. */
bool disk_health_declines(const struct node *node, uint64_t member);

/* The connected voter that can lead best: if possible one that answers, lacks nothing
 * and is furthest along. 0: there is none. */
uint64_t disk_health_successor(const struct node *node);

/* False if this member leads and no majority has disk space: nothing could commit. */
bool disk_health_may_write(const struct node *node);

uint64_t disk_health_deadline_ms(const struct disk_health *disk_health);

#endif
