/* The enclosing locks of a nested call: `kvctl lock A -- sh -c 'kvctl lock B ...'`.
 *
 * kvctl lock passes the leases of the enclosing locks to its command in
 * KVD_LOCK_LEASES=CLUSTER/LEASE[,...]. This makes locks reentrant: a nested call for an
 * enclosing lock succeeds immediately, as another hold of the same lease. Any other lock
 * gets its own lease, so that concurrent commands exclude each other and an abandoned
 * lock expires. */
#ifndef KVD_CLI_RUN_OUTER_LOCKS_H
#define KVD_CLI_RUN_OUTER_LOCKS_H

#include "base/arena.h"
#include "cli/lib/kvd.h"

#define OUTER_LOCKS_MAX 16 /* locks further out are ignored */

struct outer_lock {
    uint64_t cluster;
    int64_t lease;
};

struct outer_locks {
    struct outer_lock items[OUTER_LOCKS_MAX]; /* the innermost first */
    size_t n;
};

/* Reads KVD_LOCK_LEASES. A malformed value is treated as empty. */
void outer_locks_read(struct outer_locks *outer);

/* Returns "KVD_LOCK_LEASES=..." with one_more added, for a command's environment. */
char *outer_locks_variable(const struct outer_locks *outer, struct outer_lock one_more,
                           struct arena *arena);

/* Returns the lease that already holds the named lock; 0 if none does or the query fails.
 * Removes locks of other clusters from outer. former_id is an ID that the client's
 * cluster may have had before a restore, or 0. */
int64_t outer_locks_find(struct outer_locks *outer, struct kvd_client *client,
                         uint64_t former_id, const char *name);

#endif
