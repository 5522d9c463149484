/* Background work while kvctl waits for a lock or an election:
 *
 * - On a terminal, it prints the current holder.
 * - It adds the leases of the enclosing locks to the wait queue too, each to one queue at
 *   a time. The server can then detect a deadlock cycle as if all the locks belonged to
 *   one client: it refuses the lease that would close the cycle, and the wait is
 *   canceled. If kvctl is killed, these queue entries expire before its own lease does.
 *
 * Both start after a short delay, so an uncontended lock has no overhead. */
#ifndef KVD_CLI_RUN_LOCK_WAIT_H
#define KVD_CLI_RUN_LOCK_WAIT_H

#include <pthread.h>

#include "cli/lib/kvd.h"
#include "cli/run/outer_locks.h"

struct lock_wait_options {
    struct kvd_client *client; /* canceled on a deadlock */
    const char *name;
    bool election;
    enum kvd_lock_mode mode;
    int64_t lease; /* the waiter's own lease */
    int64_t ttl_s;
    struct outer_locks outer; /* of this cluster */
};

struct lock_wait {
    struct lock_wait_options options; /* all fields are private */
    struct kvd_client *scope;         /* canceled when the wait ends */
    pthread_t threads[OUTER_LOCKS_MAX + 1];
    size_t n_threads;
    size_t n_taken; /* outer locks claimed by threads; mutex-protected from here on */
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool over;
    bool deadlock;
    struct kvd_error why; /* describes the deadlock cycle */
};

/* If threads cannot be started, the background work is skipped without an error. */
void run_lock_wait_begin(struct lock_wait *wait, const struct lock_wait_options *options);

/* Returns true, and sets *why, if the wait was canceled because of a deadlock. */
bool run_lock_wait_end(struct lock_wait *wait, struct kvd_error *why);

#endif
