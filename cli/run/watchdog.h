/* A watchdog process for a child that must not outlive a lease. It stops the child's job
 * at the deadline, even if kvctl is suspended, hung or killed.
 *
 * kvctl periodically extends the deadline. Without an extension, the watchdog sends
 * SIGTERM at term_at_ms (with SIGCONT, so that a suspended program receives it) and
 * SIGKILL at kill_at_ms. If kvctl dies, the watchdog starts this sequence immediately,
 * with the same grace period. It skips the grace period if the program was already asked
 * to exit, because kvctl may then have been killed by an enclosing kvctl whose deadline
 * has passed. Times are from watchdog_now_ms, which keeps counting during system
 * suspend. */
#ifndef KVD_CLI_RUN_WATCHDOG_H
#define KVD_CLI_RUN_WATCHDOG_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "cli/run/job.h"

struct watchdog_times {
    int64_t term_at_ms;
    int64_t kill_at_ms;
    bool told_to_end;
};

struct watchdog {
    pid_t pid;                   /* 0: none */
    bool fired;                  /* it stopped the job on its own */
    int fd;                      /* private: socket to the watchdog */
    struct job job;              /* private: the watched job */
    struct watchdog_times times; /* private: the last deadlines sent */
};

int64_t watchdog_now_ms(void);

/* Returns ERR_IO on failure. */
int watchdog_start(struct watchdog *guard, struct job job, struct watchdog_times times,
                   struct err *err);

/* Sends new deadlines. Restarts a watchdog that was killed, but not one that has fired.
 * Returns ERR_IO on failure. */
int watchdog_tell(struct watchdog *guard, struct watchdog_times times, struct err *err);

/* Sends SIGTERM immediately and SIGKILL after the grace period. */
void watchdog_stop_now(struct watchdog *guard);

/* Returns true if the deadline has passed: the watchdog has stopped or will stop the
 * job. */
bool watchdog_fired(const struct watchdog *guard);

/* Call after the child has exited. If remains is true, the rest of its process group,
 * which was already signaled, gets the grace period and is then killed. */
void watchdog_end(struct watchdog *guard, bool remains);

#endif
