/* A wait queue is correct if the target created its keys in the source's order. The first
 * key that is out of order and all keys after it are recreated. */
#include "cli/mirror/lock_queues.h"

#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"

void lines_open(struct lines *lines)
{
    *lines = (struct lines){0};
    arena_init(&lines->arena, LIMIT_CLIENT_ARENA);
}

void lines_close(struct lines *lines)
{
    free(lines->keys);
    arena_close(&lines->arena);
    *lines = (struct lines){0};
}

void lines_add(struct lines *lines, const struct line_key *key)
{
    struct line_key *to;

    if (lines->n == lines->room) {
        lines->room = lines->room > 0 ? 2 * lines->room : 64;
        lines->keys = mem_grow(lines->keys, lines->room * sizeof(*lines->keys));
    }
    to = &lines->keys[lines->n++];
    *to = *key;
    to->change.key = arena_dup(&lines->arena, key->change.key);
    to->change.value = arena_dup(&lines->arena, key->change.value);
    to->line = slice_of(to->change.key.ptr, key->line.len);
}

static int by_age(const void *one, const void *other)
{
    const struct line_key *a = one;
    const struct line_key *b = other;

    return a->made != b->made ? (a->made > b->made) - (a->made < b->made)
                              : slice_cmp(a->change.key, b->change.key);
}

static int by_line(const void *one, const void *other)
{
    const struct line_key *a = one;
    const struct line_key *b = other;
    int order = slice_cmp(a->line, b->line);

    return order != 0 ? order : by_age(one, other);
}

/* Those that are missing are made behind all that are there. */
static int64_t place_there(const struct line_key *key)
{
    return key->made_there > 0 && !key->anew ? key->made_there : INT64_MAX;
}

void lines_plan(struct lines *lines)
{
    if (lines->n == 0) {
        return;
    }
    qsort(lines->keys, lines->n, sizeof(*lines->keys), by_line);
    for (size_t i = 1; i < lines->n; i++) {
        const struct line_key *before = &lines->keys[i - 1];
        struct line_key *key = &lines->keys[i];

        key->anew = key->made_there > 0 && slice_eq(before->line, key->line) &&
                    key->made_there < place_there(before);
    }
    qsort(lines->keys, lines->n, sizeof(*lines->keys), by_age);
}
