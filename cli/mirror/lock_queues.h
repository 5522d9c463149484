/* Keys in the wait queue of a lock or an election. The oldest key is the holder, so the
 * keys are copied in creation order, and those of one queue at separate revisions. */
#ifndef KVD_CLI_MIRROR_LOCK_QUEUES_H
#define KVD_CLI_MIRROR_LOCK_QUEUES_H

#include "cli/mirror/batch.h"

struct queue_key {
    struct change change; /* with the source's value and lease */
    struct slice queue;
    int64_t created;        /* create revision at the source */
    int64_t target_created; /* at the target; 0: missing */
    bool same;              /* value and lease are equal */
    bool recreate;          /* out of order at the target; must be recreated */
};

struct lock_queues {
    struct arena arena;
    struct queue_key *keys;
    size_t n;
    size_t capacity;
};

void lock_queues_open(struct lock_queues *queues);
void lock_queues_close(struct lock_queues *queues);

/* Copies the key into lines. */
void lock_queues_add(struct lock_queues *queues, const struct queue_key *key);

/* Sorts the keys by creation order and marks those that must be recreated. */
void lock_queues_plan(struct lock_queues *queues);

/* Returns true if the key must be written to the target. */
static inline bool queue_key_differs(const struct queue_key *key)
{
    return key->target_created == 0 || key->recreate || !key->same;
}

#endif
