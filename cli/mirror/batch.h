/* A batch of whole source revisions that the target applies in one transaction. When the
 * target lags and several revisions are batched, only the last value of each key is kept.
 * Changes are not merged if a client could observe more than that: a key that was deleted
 * and recreated, or the order of a lock's wait queue. */
#ifndef KVD_CLI_MIRROR_BATCH_H
#define KVD_CLI_MIRROR_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/slice.h"

struct change {
    struct slice key; /* the name at the target */
    struct slice value;
    int64_t lease;
    bool deleted;
    bool created; /* the put created the key */
};

struct batch {
    struct arena arena;
    struct change *changes;
    size_t n;
    size_t capacity;
    size_t bytes; /* of keys and values */
};

struct batch_limits {
    size_t ops;
    size_t bytes;
};

void mirror_batch_open(struct batch *batch);
void mirror_batch_close(struct batch *batch);
void mirror_batch_clear(struct batch *batch);

/* Returns true if one more revision fits. An empty batch accepts any revision. */
bool mirror_batch_fits(const struct batch *batch, const struct change *more, size_t n,
                       const struct batch_limits *limits);

/* Copies the changes into the batch. */
void mirror_batch_add(struct batch *batch, const struct change *more, size_t n);

/* Appends a change whose key is not yet in the batch. */
void mirror_batch_append(struct batch *batch, const struct change *change);

#endif
