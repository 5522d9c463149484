/* Changes on their way to the target: whole revisions of the source, which arrive in one
 * transaction. When several are gathered, because the target is slower than the source,
 * only the last value of a key is kept; but nothing is merged that a program could tell
 * by more than that: a key that was deleted and made anew, the order of a lock's line. */
#ifndef KVD_CLI_MIRROR_BATCH_H
#define KVD_CLI_MIRROR_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/slice.h"

struct change {
    struct slice key; /* as it is called at the target */
    struct slice value;
    int64_t lease;
    bool deleted;
    bool created; /* a put that made the key */
};

struct batch {
    struct arena arena;
    struct change *changes;
    size_t n;
    size_t room;
    size_t bytes; /* of keys and values */
};

struct batch_limits {
    size_t ops;
    size_t bytes;
};

void mirror_batch_open(struct batch *batch);
void mirror_batch_close(struct batch *batch);
void mirror_batch_clear(struct batch *batch);

/* Whether the changes of one more revision may come to it. An empty one takes any. */
bool mirror_batch_takes(const struct batch *batch, const struct change *more, size_t n,
                        const struct batch_limits *limits);

/* Copies them. */
void mirror_batch_add(struct batch *batch, const struct change *more, size_t n);

/* One of a key that is not in it. */
void mirror_batch_append(struct batch *batch, const struct change *change);

#endif
