/* The history of a member's starts, used to detect an old copy of its data directory.
 *
 * Each start appends a random ID to DIR/STARTS before presenting it to any peer. If a
 * peer has seen a start that is not in the list, the directory is a copy from before that
 * start. */
#ifndef KVD_NODE_DATADIR_STARTS_H
#define KVD_NODE_DATADIR_STARTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"

#define STARTS_MAX 200

struct start {
    uint64_t number; /* from 1; 0: none */
    uint64_t id;
};

struct starts {
    uint64_t count; /* total number of starts */
    size_t n;
    uint64_t ids[STARTS_MAX]; /* of the last n, oldest first */
};

/* Records this start, durably. A missing list means that this is the first start. */
int starts_add(struct starts *out, struct disk *disk, const char *dir, uint64_t id,
               struct err *err);

/* Returns ERR_CORRUPT, with the advice for a damaged list. */
int starts_explain_damage(const char *dir, struct err *err);

/* Whether the start is among `count` starts, given the IDs of the last n. Also true if it
 * is too old to check. */
bool starts_include(const uint64_t *ids, size_t n, uint64_t count, struct start start);

#endif
