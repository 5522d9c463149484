/* Which keys under a prefix an import may take for its own: those that are gone from the
 * folder it may delete. Not its own are
 *
 * - the pointers and the releases of the prefix, which --keep looks after;
 * - all below another prefix, "<prefix>/x/", that has releases; or, where the folder has
 *   files below x, only the pointers and the releases there;
 * - what the hosts of that other prefix report, "<prefix>/x.hosts/".
 *
 * What looks like a release is one, unless the folder has files among it itself. */
#ifndef KVD_CLI_RELEASE_OWNERSHIP_H
#define KVD_CLI_RELEASE_OWNERSHIP_H

#include "cli/files/folder_read.h"
#include "cli/files/layout.h"

struct owned_range {
    struct slice from;
    struct slice to; /* the first key behind it */
};

struct owned_list {
    struct owned_range *items;
    size_t n, room;
};

struct owned {
    struct owned_list ranges; /* in order; the result */
    bool has_releases;        /* the prefix itself */
    struct slice nested;      /* a prefix below that was left out; len 0: there is none */
    size_t n_nested;          /* how many there are */
    int64_t revision;         /* at which it was so */

    const struct layout *layout; /* private, as what follows */
    const struct tree *tree;
    struct arena *arena;
    struct owned_list others;
    struct slice last;
};

/* Looks at the keys under the prefix. What the result points to lives in the arena. */
int owned_find(struct owned *owned, struct client *client, const struct layout *layout,
               const struct tree *tree, struct arena *arena, struct err *err);

/* The same by hand: each key under the prefix, in order. */
void owned_begin(struct owned *owned, const struct layout *layout,
                 const struct tree *tree, struct arena *arena);
void owned_see(struct owned *owned, struct slice key);
void owned_end(struct owned *owned);

#endif
