/* A small process beside a child that must not outlive a lease. It stops the child's
 * job when the time is over, and keeps to that also when kvctl itself cannot:
 * because it is stopped, hangs, or was killed.
 *
 * kvctl tells it now and then until when all is well. Told nothing new, the guard sends
 * SIGTERM (and SIGCONT, as a stopped program would not notice) at term_at_ms and SIGKILL
 * at kill_at_ms. When kvctl dies, it does so at once, with the same pause in between, or
 * without one if the program had been told to end before: who kills kvctl then may be
 * another kvctl around it, whose time is over.
 *
 * Times are those of watchdog_now_ms, a clock that goes on while the machine sleeps. */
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
    bool fired;                  /* it had to stop the group by itself */
    int fd;                      /* private: to the guard */
    struct job job;              /* private: that it watches */
    struct watchdog_times times; /* private: the last that it was told */
};

int64_t watchdog_now_ms(void);

/* ERR_IO. */
int watchdog_start(struct watchdog *guard, struct job job, struct watchdog_times times,
                   struct err *err);

/* New times. A guard that somebody killed is replaced; one that fired is left alone.
 * ERR_IO. */
int watchdog_tell(struct watchdog *guard, struct watchdog_times times, struct err *err);

/* Stop now: SIGTERM at once, SIGKILL after the pause. */
void watchdog_stop_now(struct watchdog *guard);

/* Has it stopped the group by itself, or is it about to: the time is over. */
bool watchdog_fired(const struct watchdog *guard);

/* The child has ended. remains: what is left of its group, which was told to stop, may
 * use the pause, too, and is then killed. */
void watchdog_end(struct watchdog *guard, bool remains);

#endif
