/* What goes on beside a wait for a lock or an election:
 *
 * - A person at the terminal is told for whom it waits.
 * - The locks that we run inside wait with us: their leases are put in the line, too,
 *   each in one line at a time. So a circle of waiting is found, as if all of it were one
 *   program's: the server refuses the lease that would close it, and the wait is ended.
 *   These places end by themselves before our own lease can, should we be killed.
 *
 * Both begin after a moment, so that a lock that is free costs nothing. */
#ifndef KVD_CLI_RUN_LOCK_WAIT_H
#define KVD_CLI_RUN_LOCK_WAIT_H

#include <pthread.h>

#include "cli/lib/kvd.h"
#include "cli/run/outer_locks.h"

struct lock_wait_options {
    struct kvd_client *client; /* canceled when a circle is found */
    const char *name;
    bool election;
    enum kvd_lock_mode mode;
    int64_t lease; /* our own */
    int64_t ttl_s;
    struct outer_locks outer; /* of this cluster */
};

struct lock_wait {
    struct lock_wait_options options; /* private, as all of it */
    struct kvd_client *scope;         /* whose calls end with the wait */
    pthread_t threads[OUTER_LOCKS_MAX + 1];
    size_t n_threads;
    size_t n_taken; /* of the outer locks, by threads; under the mutex, as what follows */
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool over;
    bool circle;
    struct kvd_error why; /* the circle in words */
};

/* Without threads nothing goes on: that is no failure. */
void run_lock_wait_begin(struct lock_wait *wait, const struct lock_wait_options *options);

/* True: the wait was ended since it would have lasted for ever, and *why says so. */
bool run_lock_wait_end(struct lock_wait *wait, struct kvd_error *why);

#endif
