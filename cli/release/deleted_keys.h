/* Keys that a command names after deleting them, because a program may depend on them. */
#ifndef KVD_CLI_RELEASE_DELETED_KEYS_H
#define KVD_CLI_RELEASE_DELETED_KEYS_H

#include "base/arena.h"
#include "base/slice.h"

struct deleted_key {
    struct slice key;
    int64_t revision; /* of the deletion; 0: it is only planned */
    struct deleted_key *next;
};

/* Set `arena`, which owns the list, and zero the rest. */
struct deleted_keys {
    struct arena *arena;
    struct deleted_key *first, *last;
};

/* Copies the key. */
void deleted_keys_add(struct deleted_keys *keys, struct slice key);

/* Moves the planned deletions to `done`, with the revision that has applied them. */
void deleted_keys_commit(struct deleted_keys *done, struct deleted_keys *planned,
                         int64_t revision);

#endif
