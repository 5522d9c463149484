/* Applies an entry incrementally.
 *
 * One entry may delete millions of keys. It is applied atomically, but on its own stack
 * (base/coroutine.h), so the caller can pause it, serve other requests and resume it.
 * Nothing is committed until the entry is complete, so a crash leaves no partial result.
 * In-memory changes made so far have a revision above meta.revision and are invisible to
 * reads at a revision. Leases, their keys and lock queues are not versioned, so their
 * readers wait for kv_is_whole. */
#ifndef KVD_KV_PAUSE_H
#define KVD_KV_PAUSE_H

#include "base/coroutine.h"
#include "kv/kv.h"
#include "kv/sqlite/meta.h"

struct applying {
    struct coroutine *stack; /* NULL until it is needed */
    struct kv_entry entry;
    struct kv_waiters waiters;
    uint8_t *payload;   /* copy of the remaining payload, after a pause */
    struct meta before; /* as of the previous entry */
    size_t steps;       /* of the current command; 0 between commands */
    uint64_t waited_ns; /* disk wait since the entry began or resumed */
    bool runs;          /* currently running on the stack */
    bool paused;        /* waiting to be resumed */
};

/* Returns true if the entry is complete. */
bool applying_begin(struct kv *kv, const struct kv_entry *entry,
                    const struct kv_waiters *waiters, void (*apply)(void *kv));

void applying_close(struct kv *kv);

/* A point at which kv_apply may pause in the middle of a command. Call it once per key in
 * long loops, with no SQLite row in use. Does nothing outside kv_apply. */
void pause_here(struct kv *kv);

/* Like pause_here, between two commands. */
void pause_between(struct kv *kv);

/* The metadata as of the last complete entry. */
const struct meta *meta_whole(const struct kv *kv);

#endif
