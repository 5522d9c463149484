/* Immutable bytes with several holders, which are sent without being copied.
 *
 * The count belongs to the event loop. Another thread may read a piece only while the
 * loop holds it on that thread's behalf. */
#ifndef KVD_BASE_SHARED_H
#define KVD_BASE_SHARED_H

#include <stdint.h>
#include <stdlib.h>

#include "base/slice.h"

/* The first member of a heap block, which is freed with its last holder. */
struct shared {
    uint32_t holds;
};

struct piece {
    struct slice bytes;
    struct shared *shared; /* contains the bytes; NULL: they are only borrowed */
};

static inline struct shared *shared_hold(struct shared *shared)
{
    shared->holds++;
    return shared;
}

/* Accepts NULL. */
static inline void shared_drop(struct shared *shared)
{
    if (shared != NULL && --shared->holds == 0) {
        free(shared);
    }
}

#endif
