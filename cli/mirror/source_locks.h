/* The locks and elections among the source's mirrored keys. After a cutover, only the
 * running mirror keeps them held at the target. */
#ifndef KVD_CLI_MIRROR_SOURCE_LOCKS_H
#define KVD_CLI_MIRROR_SOURCE_LOCKS_H

#include "cli/mirror/mirror.h"

#define SOURCE_LOCKS_NAMED     20
#define SOURCE_LOCKS_NAME_SIZE 1024

/* Zeroed at first; owns no memory. */
struct source_locks {
    uint64_t entries;                                       /* holders and waiters */
    char names[SOURCE_LOCKS_NAMED][SOURCE_LOCKS_NAME_SIZE]; /* quoted */
    size_t n_names;
    bool has_more; /* than are named */
};

/* Counts a key of the source if it is a holder or a waiter. */
void source_locks_add(struct source_locks *locks, const Mvccpb__KeyValue *kv);

/* Adds the source's current keys. */
int source_locks_read(struct mirror *m, struct source_locks *locks, struct err *err);

/* If there are locks, these print their names, and return ERR_UNSAFE or warn. */
int source_locks_refuse(struct mirror *m, const struct source_locks *locks,
                        struct err *err);
void source_locks_warn(struct mirror *m, const struct source_locks *locks);

#endif
