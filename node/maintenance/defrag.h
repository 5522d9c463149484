/* Decides when this member rewrites its database (kv/rewrite.h): when the file is much
 * larger than its rows, or when a client asks for defragmentation. Members take turns,
 * and a rewrite never takes the disk space that the member needs to operate. */
#ifndef KVD_NODE_MAINTENANCE_DEFRAG_H
#define KVD_NODE_MAINTENANCE_DEFRAG_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/limits.h"
#include "node/datadir/current.h"

struct node;

/* Sent to the other members, so the values are fixed. */
enum defrag_phase {
    DEFRAG_IDLE = 0,
    DEFRAG_ANNOUNCED = 1, /* starts shortly, unless another member goes first */
    DEFRAG_RUNNING = 2,
};

struct defrag_peer {
    uint32_t phase;
    uint64_t lapses_ms;
    uint64_t since_ms; /* when this phase was first heard of */
};

struct defrag {
    enum defrag_phase phase;
    int64_t waste_min;   /* less is not reclaimed automatically; tests lower it */
    int64_t slice_bytes; /* see struct kv_rewrite; likewise */

    /* Private. Attempts are numbered from 1. */
    uint64_t n_begun;
    uint64_t n_ended;
    uint64_t requested; /* the last attempt that a client asked for */
    uint64_t succeeded; /* the last that did */
    struct err failure; /* of the last that did not */
    struct current next;
    int64_t old_bytes;
    uint64_t phase_ms;  /* when the phase began */
    uint64_t wanted_ms; /* since when a rewrite is wanted; 0: it is not */
    uint64_t copy_ms;   /* since when a snapshot copy waits; 0: none does */
    uint64_t rests_ms;  /* no automatic rewrite before then */
    bool must_tell;
    uint64_t tell_ms;
    uint64_t warn_ms;
    struct defrag_peer peers[LIMIT_MEMBERS]; /* by member slot */
};

void defrag_init(struct defrag *defrag);

/* Call once per loop iteration, before snapshots are copied or installed. */
void defrag_turn(struct node *node, uint64_t now_ms);
uint64_t defrag_deadline_ms(const struct node *node);

void defrag_heard(struct node *node, uint64_t member, uint32_t phase);

/* The size of the largest database file for which this much free disk space is ample.
 * Negative if it does not even cover the member's reserve. */
int64_t defrag_ample_file_bytes(const struct node *node, int64_t free_bytes);

/* Asks for a rewrite that begins after this call, and returns a ticket for it. */
uint64_t defrag_request(struct defrag *defrag);

/* NULL while that rewrite has not ended; then code 0, or why it failed. */
const struct err *defrag_result(const struct defrag *defrag, uint64_t ticket);

#endif
