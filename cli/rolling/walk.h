/* Runs a command for one member after the other, under a lock, and reports each step on
 * stderr. Every decision rests on a new survey. */
#ifndef KVD_CLI_ROLLING_WALK_H
#define KVD_CLI_ROLLING_WALK_H

#include "cli/rolling/rounds.h"
#include "cli/run/held_lock.h"

struct walk {
    struct session *session; /* its child is the command */
    struct signals *signals;
    struct held_lock *lock;
    int64_t timeout_ms; /* for a member to catch up after the command */
    int64_t settle_ms;  /* for a restart to begin after the command */
    struct rounds rounds;
    struct survey survey; /* the latest in which a member responded */
    const char *current;  /* out: label of the member whose step is unfinished, or NULL */
};

/* Visits all pending members, or stops at the first failure. */
enum exit_code walk_run(struct walk *walk, struct err *err);

/* Prints the steps that the current survey would lead to. Needs no lock. */
enum exit_code walk_preview(struct walk *walk, struct err *err);

#endif
