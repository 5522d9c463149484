/* A linked list in the order of insertion. */
#include "cli/release/deleted_keys.h"

static void append(struct deleted_keys *keys, struct deleted_key *item)
{
    if (keys->last == NULL) {
        keys->first = item;
    } else {
        keys->last->next = item;
    }
    keys->last = item;
}

void deleted_keys_add(struct deleted_keys *keys, struct slice key)
{
    struct deleted_key *item = arena_zero(keys->arena, sizeof(*item));

    item->key = arena_dup(keys->arena, key);
    append(keys, item);
}

void deleted_keys_commit(struct deleted_keys *done, struct deleted_keys *planned,
                         int64_t revision)
{
    for (struct deleted_key *item = planned->first; item != NULL; item = item->next) {
        item->revision = revision;
        append(done, item);
    }
    planned->first = planned->last = NULL;
}
