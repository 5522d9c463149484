/* Immutable bytes with several holders, which are sent without being copied.
 *
 * The holders may be on different threads. */
#ifndef KVD_BASE_SHARED_H
#define KVD_BASE_SHARED_H

#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>

#include "base/slice.h"

/* The first member of a heap block, which is freed with its last holder. */
struct shared {
    _Atomic uint32_t holds;
};

struct piece {
    struct slice bytes;
    struct shared *shared; /* contains the bytes; NULL: they are only borrowed */
};

static inline struct shared *shared_hold(struct shared *shared)
{
    atomic_fetch_add_explicit(&shared->holds, 1, memory_order_relaxed);
    return shared;
}

/* Accepts NULL. */
static inline void shared_drop(struct shared *shared)
{
    if (shared != NULL && atomic_fetch_sub(&shared->holds, 1) == 1) {
        free(shared);
    }
}

#endif
