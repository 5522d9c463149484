/* Accounts for a reply while it is built and until it has been queued on its stream.
 *
 * A reply is charged to the pool of unsent replies if its connection has room there
 * (wire/pool.h). Otherwise it is oversized: a user may have one such read, and only
 * LIMIT_OVERSIZED users at a time. A read that gets neither is discarded and built again
 * later. A write has been applied by then, so its reply is limited beforehand. In total,
 * a user holds at most the pool's size plus --max-response-bytes. */
#ifndef KVD_NODE_RPC_REPLY_MEMORY_H
#define KVD_NODE_RPC_REPLY_MEMORY_H

#include <stdbool.h>
#include <stddef.h>

struct call;

/* Embedded in a call and initially zeroed. */
struct reply_charge {
    size_t pooled;    /* bytes; at most one of the two is not 0 */
    size_t oversized; /* bytes */
    size_t wanted;    /* bytes for which a read waits */
    size_t window;    /* bytes that the reader of its listings needs; 0: it has none */
    size_t answered;  /* bytes that it adds to flow->answered */
    bool complete;    /* only the client's reading releases it */
};

/* Charges what a read has built so far. False: there is no memory for it. */
bool reply_memory_grow(struct call *call);

/* Reserves memory for a read that was discarded. False: there is none yet. */
bool reply_memory_reserve(struct call *call);

/* Charges a complete reply that stays in the arena while it is sent in parts. */
void reply_memory_keep(struct call *call);

/* Whether that reply now waits for its client, and not for the disk. */
void reply_memory_awaits_client(struct call *call, bool awaits);
void reply_memory_release(struct call *call); /* idempotent */

/* A unary call's reply counts for flow_takes_small from the call's end until its stream
 * closes. */
void reply_memory_ended(struct call *call);
void reply_memory_closed(struct call *call);

/* How much of a read may be queued at once. This never fails: long parts only make a read
 * faster, so they shrink to a minimum as the spare part of the pool fills. */
size_t reply_memory_for_part(const struct call *call);

/* The memory that the reply of a write may take now. */
size_t reply_memory_for_write(struct call *call);

/* The memory that the events of one watch response may take: now, and at most. */
size_t reply_memory_for_events(const struct call *call);
size_t reply_memory_events_max(const struct call *call);

/* The caller's user holds so much that its streams must wait. */
bool reply_memory_is_overdrawn(const struct call *call);

#endif
