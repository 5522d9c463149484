/* A wait queue is correct if the target created its keys in the source's order. The first
 * key that is out of order and all keys after it are recreated. */
#include "cli/mirror/lock_queues.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/limits.h"

void lock_queues_open(struct lock_queues *queues)
{
    *queues = (struct lock_queues){0};
    arena_init(&queues->arena, LIMIT_CLIENT_ARENA);
}

void lock_queues_close(struct lock_queues *queues)
{
    free(queues->keys);
    arena_close(&queues->arena);
    *queues = (struct lock_queues){0};
}

void lock_queues_add(struct lock_queues *queues, const struct queue_key *key)
{
    struct queue_key *to;

    queues->keys =
        array_grow(queues->keys, queues->n, &queues->capacity, sizeof(*queues->keys));
    to = &queues->keys[queues->n++];
    *to = *key;
    to->change.key = arena_dup(&queues->arena, key->change.key);
    to->change.value = arena_dup(&queues->arena, key->change.value);
    to->queue = slice_of(to->change.key.ptr, key->queue.len);
}

static int by_age(const void *one, const void *other)
{
    const struct queue_key *a = one;
    const struct queue_key *b = other;

    return a->created != b->created
               ? (a->created > b->created) - (a->created < b->created)
               : slice_cmp(a->change.key, b->change.key);
}

static int by_queue(const void *one, const void *other)
{
    const struct queue_key *a = one;
    const struct queue_key *b = other;
    int order = slice_cmp(a->queue, b->queue);

    return order != 0 ? order : by_age(one, other);
}

/* A missing key is created after all existing ones. */
static int64_t target_position(const struct queue_key *key)
{
    return key->target_created > 0 && !key->recreate ? key->target_created : INT64_MAX;
}

void lock_queues_plan(struct lock_queues *queues)
{
    if (queues->n == 0) {
        return;
    }
    qsort(queues->keys, queues->n, sizeof(*queues->keys), by_queue);
    for (size_t i = 1; i < queues->n; i++) {
        const struct queue_key *before = &queues->keys[i - 1];
        struct queue_key *key = &queues->keys[i];

        key->recreate = key->target_created > 0 && slice_eq(before->queue, key->queue) &&
                        key->target_created < target_position(before);
    }
    qsort(queues->keys, queues->n, sizeof(*queues->keys), by_age);
}
