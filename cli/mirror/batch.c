/* A batch is a short list, bounded by the size of a transaction. */
#include "cli/mirror/batch.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/limits.h"
#include "cli/mirror/scope.h"

void mirror_batch_open(struct batch *batch)
{
    *batch = (struct batch){0};
    arena_init(&batch->arena, LIMIT_CLIENT_ARENA);
}

void mirror_batch_close(struct batch *batch)
{
    free(batch->changes);
    arena_close(&batch->arena);
    *batch = (struct batch){0};
}

void mirror_batch_clear(struct batch *batch)
{
    arena_reset(&batch->arena);
    batch->n = 0;
    batch->bytes = 0;
}

static struct change *find(const struct batch *batch, struct slice key)
{
    for (size_t i = 0; i < batch->n; i++) {
        if (slice_eq(batch->changes[i].key, key)) {
            return &batch->changes[i];
        }
    }
    return NULL;
}

/* Returns whether the batch creates a key in this wait queue. A second one would get the
 * same create revision, and thus the same position. */
static bool creates_in_queue(const struct batch *batch, struct slice queue)
{
    for (size_t i = 0; i < batch->n; i++) {
        const struct change *change = &batch->changes[i];
        struct slice other;

        if (change->created && lock_queue_of_key(change->key, change->lease, &other) &&
            slice_eq(queue, other)) {
            return true;
        }
    }
    return false;
}

static bool may_merge(const struct batch *batch, const struct change *change)
{
    const struct change *before = find(batch, change->key);
    struct slice queue;

    if (before != NULL && before->deleted && !change->deleted) {
        return false;
    }
    return !change->created || !lock_queue_of_key(change->key, change->lease, &queue) ||
           !creates_in_queue(batch, queue);
}

bool mirror_batch_fits(const struct batch *batch, const struct change *more, size_t n,
                       const struct batch_limits *limits)
{
    size_t bytes = batch->bytes;

    if (batch->n == 0) {
        return true;
    }
    for (size_t i = 0; i < n; i++) {
        bytes += more[i].key.len + more[i].value.len;
        if (!may_merge(batch, &more[i])) {
            return false;
        }
    }
    return batch->n + n <= limits->ops && bytes <= limits->bytes;
}

static void fill(struct batch *batch, struct change *to, const struct change *from)
{
    bool created = from->created;

    if (to->key.ptr == NULL) {
        to->key = arena_dup(&batch->arena, from->key);
    } else {
        created |= to->created && !from->deleted;
    }
    to->value = arena_dup(&batch->arena, from->value);
    to->lease = from->lease;
    to->deleted = from->deleted;
    to->created = created;
    batch->bytes += from->key.len + from->value.len;
}

void mirror_batch_append(struct batch *batch, const struct change *change)
{
    batch->changes =
        array_grow(batch->changes, batch->n, &batch->capacity, sizeof(*batch->changes));
    batch->changes[batch->n] = (struct change){0};
    fill(batch, &batch->changes[batch->n++], change);
}

void mirror_batch_add(struct batch *batch, const struct change *more, size_t n)
{
    size_t before = batch->n;

    for (size_t i = 0; i < n; i++) {
        struct change *old = before > 0 ? find(batch, more[i].key) : NULL;

        if (old != NULL) {
            fill(batch, old, &more[i]);
        } else {
            mirror_batch_append(batch, &more[i]);
        }
    }
}
