/* Determines which keys under a prefix an import owns, and may therefore delete if the
 * directory lacks them. It does not own:
 *
 * - the pointers and releases of the prefix, which --keep manages;
 * - anything below a nested prefix "<prefix>/x/" that has releases, or only its pointers
 *   and releases if the directory has files below x;
 * - the host reports of that nested prefix, "<prefix>/x.hosts/".
 *
 * Keys that look like releases are treated as such, unless the directory itself has files
 * among them. */
#ifndef KVD_CLI_RELEASE_OWNERSHIP_H
#define KVD_CLI_RELEASE_OWNERSHIP_H

#include "cli/files/folder_read.h"
#include "cli/files/layout.h"

struct owned_range {
    struct slice from;
    struct slice to; /* exclusive */
};

struct owned_list {
    struct owned_range *items;
    size_t n, capacity;
};

struct owned {
    struct owned_list ranges; /* the result, in key order */
    bool has_releases;        /* the prefix itself has releases */
    struct slice nested;      /* an excluded nested prefix; len 0: none */
    size_t n_nested;          /* number of such prefixes */
    int64_t revision;         /* of the listing */

    const struct layout *layout; /* private, like the fields below */
    const struct tree *tree;
    struct arena *arena;
    struct owned_list excluded;
    struct slice last;
};

/* Lists the keys under the prefix. The result is allocated from the arena. */
int owned_find(struct owned *owned, struct client *client, const struct layout *layout,
               const struct tree *tree, struct arena *arena, struct err *err);

/* Also excludes the state of locks (lock_state.h), for a caller that deletes whole
 * ranges. It takes effect in the next owned_end. */
int owned_exclude_locks(struct owned *owned, struct client *client, struct err *err);

/* The steps of owned_find. Pass each key under the prefix, in order. */
void owned_begin(struct owned *owned, const struct layout *layout,
                 const struct tree *tree, struct arena *arena);
void owned_add_key(struct owned *owned, struct slice key);
void owned_end(struct owned *owned);

#endif
