/* The decisions of kvctl reload, as a function of a state and an event. It performs no
 * I/O and reads no clock. The caller passes an event to rollout_step, performs the action
 * that it returns, and repeats with the action's result (or ROLLOUT_TICK) until the
 * action is ROLLOUT_WAIT.
 *
 * After every event, the wanted version is compared with the installed one. Whatever
 * differs is retried with backoff, and rollout_status reports that comparison.
 *
 * Invariants (test_rollout.c and test_model.c in tests/unit/cli/reload):
 * - A report without a reason means that the files equal the wanted rendering, or did so
 *   less than ROLLOUT_LAG_MS ago.
 * - The program starts only after all processes of its previous instance have exited.
 * - The last known good configuration is kept until its successor has settled.
 * - A configuration that the program failed with is not tried again until its inputs
 *   change, except once if the program failed with the previous one too.
 * - A configuration is not blamed for a failure that an unsettled change may have caused.
 * - A candidate is not installed after the host's pointer is known to have changed.
 * - A rollback is not refused because of the files that it replaces.
 * - The running release receives template updates while another one is rejected.
 * - Key changes cannot postpone settling indefinitely.
 * - A failure stays in the report across restarts, until the program has been stable.
 * - rollout_status describes what runs. */
#ifndef KVD_CLI_RELOAD_ROLLOUT_H
#define KVD_CLI_RELOAD_ROLLOUT_H

#include "cli/reload/rollout_state.h"

#define ROLLOUT_LAG_MS       2000 /* a shorter difference is not worth two reports */
#define ROLLOUT_RETRY_MS     4000 /* doubles with each attempt */
#define ROLLOUT_RETRY_MAX_MS 256000
#define ROLLOUT_SLOW_MS      60000  /* a longer run of --each is reported */
#define ROLLOUT_STABLE_MS    300000 /* without an exit, earlier failures are forgotten */

struct rollout_rules {
    bool each;  /* the program runs to completion for each configuration */
    int signal; /* to send instead of a restart; or 0 */
    bool slots; /* a change needs an --at-most slot */
    bool files; /* there is a directory, so a change can be reverted */
    int64_t settle_ms;
    int64_t grace_ms;
};

enum rollout_event_kind {
    ROLLOUT_TICK,        /* time has passed, or an action has completed */
    ROLLOUT_FOUND,       /* version is assigned to this host */
    ROLLOUT_REFRESHED,   /* version is the running release with current key values */
    ROLLOUT_UNREADABLE,  /* the assigned version, as far as known, cannot be read */
    ROLLOUT_DAMAGED,     /* it is the running release, whose local copy is offered next */
    ROLLOUT_UNREACHABLE, /* the cluster does not respond */
    ROLLOUT_STAGED,      /* the candidate is in the staging directory, with its digest */
    ROLLOUT_UNFIT,       /* the candidate cannot be rendered or installed on this host */
    ROLLOUT_PASSED,      /* the check accepted the candidate */
    ROLLOUT_REFUSED,     /* the check rejected the candidate */
    ROLLOUT_ADMITTED,    /* this host has a slot, or needs none to start */
    ROLLOUT_HALTED,      /* the candidate failed on another host */
    ROLLOUT_RESUMED,     /* the halt may have ended */
    ROLLOUT_INSTALLED,   /* the candidate has replaced the directory */
    ROLLOUT_MODIFIED,    /* the directory differs from `now` */
    ROLLOUT_INTACT,      /* the directory equals `now` */
    ROLLOUT_UNSAVED,     /* the directory's note or the backup could not be written */
    ROLLOUT_DRAINING,    /* the program has exited, but other processes of its job run */
    ROLLOUT_ENDED,       /* all processes of the job have exited */
    ROLLOUT_UNSTARTABLE, /* the program cannot be executed */
    ROLLOUT_INTERRUPTED, /* an earlier run of kvctl died in the trial that has begun */
    ROLLOUT_SHUTDOWN,    /* kvctl received a signal to terminate */
};

struct rollout_event {
    enum rollout_event_kind kind;
    int64_t now_ms;
    const struct config_version *version;
    const char *why; /* of a failure */
    int code;        /* of a failure: the exit code; ROLLOUT_SHUTDOWN: the signal */
    bool rollback;   /* ROLLOUT_FOUND: version returns to an earlier release */
    enum config_change unread; /* with every event: what has changed since the read */
};

/* Actions that are due at the same time are returned in this order. */
enum rollout_action {
    ROLLOUT_WAIT,
    ROLLOUT_REVERT,    /* restore the last known good directory */
    ROLLOUT_REMEMBER,  /* save the failed verdicts for the next start of kvctl */
    ROLLOUT_COUNT,     /* save `exits` for the next start of kvctl */
    ROLLOUT_ADOPT,     /* the installed files are now known as `now`; may be UNSAVED */
    ROLLOUT_SETTLE,    /* discard the previous directory, then as SAVE */
    ROLLOUT_SAVE,      /* write the directory's note and the backup; may be UNSAVED */
    ROLLOUT_FALL_BACK, /* log that the program starts with a local copy */
    ROLLOUT_REJECT,    /* log the verdict on the candidate */
    ROLLOUT_HALT,      /* publish verdicts.latest, so that other hosts wait */
    ROLLOUT_FINISH,    /* the candidate is dealt with: read on */
    ROLLOUT_VERIFY,    /* immediate result: MODIFIED or INTACT */
    ROLLOUT_REREAD,    /* read again even if nothing has changed */
    ROLLOUT_STAGE,     /* result: STAGED, UNFIT, UNREADABLE or UNREACHABLE */
    ROLLOUT_CHECK,     /* as candidate.state says; result: PASSED or REFUSED */
    ROLLOUT_QUEUE,     /* result: ADMITTED, HALTED, or a newer candidate */
    ROLLOUT_INSTALL,   /* immediate result: INSTALLED or UNFIT */
    ROLLOUT_STOP,      /* SIGTERM to the job */
    ROLLOUT_KILL,      /* SIGKILL to the job */
    ROLLOUT_SIGNAL,    /* send --signal to the program */
    ROLLOUT_START,     /* immediate result: UNSTARTABLE on failure, or INTERRUPTED */
    ROLLOUT_EXIT,      /* exit with shutdown.exit_code */
};

/* Zeroed, with the rules and what an earlier run left: now, good, trial.good_proven, the
 * verdicts and the exits. A version is absent unless its digest is known. */
struct rollout {
    struct rollout_rules rules;
    struct config_version now;  /* installed */
    struct config_version good; /* to revert to while `now` is on trial */

    struct rollout_reading reading;
    struct rollout_candidate candidate;
    struct rollout_slot_use slot;
    struct rollout_trial trial;
    struct rollout_program program;

    struct rollout_verdicts verdicts;
    struct rollout_exits exits;
    struct rollout_directory directory;
    struct rollout_retry retry;
    struct rollout_shutdown shutdown;
    struct rollout_keys keys;
    struct rollout_frozen frozen;

    int64_t step_ms; /* of the last step */
    unsigned due;    /* a bit for each action */
};

enum rollout_action rollout_step(struct rollout *r, const struct rollout_event *event);

/* Call if ROLLOUT_REVERT has failed. The next action is to exit with this code. */
void rollout_abandon(struct rollout *r, const char *why, int code);

/* When ROLLOUT_TICK is next needed; 0: never. */
int64_t rollout_deadline_ms(const struct rollout *r);

/* Returns false while there is nothing to report. The result points into r. */
bool rollout_status(const struct rollout *r, struct host_status *status);

#endif
