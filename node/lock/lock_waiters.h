/* Calls that wait in the lines of locks, and streams that watch who is first in one.
 *
 * kv tells of each hold that is granted, removed or changed; whoever waits for it is
 * woken in the turn, after the turn's commands were answered. Waking only means to look
 * again: kv_lock_state. */
#ifndef KVD_NODE_LOCK_LOCK_WAITERS_H
#define KVD_NODE_LOCK_LOCK_WAITERS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"
#include "base/slice.h"
#include "node/rpc/timer_wheel.h"

/* Embedded by the one who waits, zeroed before the first use. */
struct lock_waiter {
    void (*woken)(struct lock_waiter *wait);
    void (*late)(struct lock_waiter *wait); /* may be NULL without a deadline */
    bool waiting;                           /* private, as all below */
    struct slice what; /* borrowed: the key of a hold, or the name of a line */
    int64_t token;     /* 0: a line */
    struct map_link link;
    struct list place; /* among those to be woken */
    struct wheel_timer timer;
};

#define LOCK_REPORTS 1024

struct lock_waiters {
    struct map all; /* private, as all below */
    struct list woken;
    struct wheel deadlines;
    int64_t reported[LOCK_REPORTS]; /* revisions, each at its remainder */
};

void lock_waiters_init(struct lock_waiters *waits, uint64_t now_ms);
void lock_waiters_close(struct lock_waiters *waits);

/* For the hold of that key and token, until due_ms (UINT64_MAX: for ever). The bytes must
 * live as long as it waits. */
void lock_waiters_for_hold(struct lock_waiters *waits, struct lock_waiter *wait,
                           struct slice key, int64_t token, uint64_t due_ms);

/* For any change in the line of that name. */
void lock_waiters_for_line(struct lock_waiters *waits, struct lock_waiter *wait,
                           struct slice name);

/* Ends the waiting, if there is any. */
void lock_waiters_end(struct lock_waiters *waits, struct lock_waiter *wait);

/* What kv tells (kv_options.lock_changed). */
void lock_waiters_note(struct lock_waiters *waits, struct slice name, struct slice key,
                       int64_t token);

/* One that waits could not look at the state now: it is woken again. */
void lock_waiters_later(struct lock_waiters *waits, struct lock_waiter *wait);

/* Remembers, for a while, that the call which wrote a hold's key at this revision has
 * reported the grant. No cleanup can then remove the key at that revision. */
void lock_waiters_note_reported(struct lock_waiters *waits, int64_t revision);
bool lock_waiters_was_reported(const struct lock_waiters *waits, int64_t revision);

/* Anything may have changed in any line. */
void lock_waiters_note_all(struct lock_waiters *waits);

/* Wakes whoever is to be woken, up to a limit; true when there are more. One that is late
 * does not wait any more. */
bool lock_waiters_continue(struct lock_waiters *waits, uint64_t now_ms);
uint64_t lock_waiters_deadline_ms(const struct lock_waiters *waits);

#endif
