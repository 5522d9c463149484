/* Keys in the wait queue of a lock or an election. The oldest key is the holder, so the
 * keys are copied in creation order, and those of one queue at separate revisions. */
#ifndef KVD_CLI_MIRROR_LOCK_QUEUES_H
#define KVD_CLI_MIRROR_LOCK_QUEUES_H

#include "cli/mirror/batch.h"

struct line_key {
    struct change change; /* the key as it is at the source */
    struct slice line;
    int64_t made;       /* create revision at the source */
    int64_t made_there; /* at the target; 0: missing */
    bool same;          /* value and lease are equal */
    bool anew;          /* out of order at the target; must be recreated */
};

struct lines {
    struct arena arena;
    struct line_key *keys;
    size_t n;
    size_t room;
};

void lines_open(struct lines *lines);
void lines_close(struct lines *lines);

/* Copies the key into lines. */
void lines_add(struct lines *lines, const struct line_key *key);

/* Sorts the keys by creation order and marks those that must be recreated. */
void lines_plan(struct lines *lines);

/* Returns true if the key must be written to the target. */
static inline bool line_key_differs(const struct line_key *key)
{
    return key->made_there == 0 || key->anew || !key->same;
}

#endif
