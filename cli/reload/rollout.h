/* The decisions of kvctl reload, as a function of a state and an event. It performs no
 * I/O and reads no clock. The caller passes an event to rollout_step, performs the action
 * that it returns, and repeats with the action's result (or ROLLOUT_TICK) until the
 * action is ROLLOUT_WAIT.
 *
 * Invariants (tests/unit/cli/reload/test_rollout.c):
 * - The program starts only after all processes of its previous instance have exited.
 * - The last known good configuration is kept until its successor has settled.
 * - A configuration that failed is not tried again until its inputs change.
 * - The running release receives template updates while another one is rejected.
 * - Key changes cannot postpone settling indefinitely.
 * - rollout_status describes what runs. */
#ifndef KVD_CLI_RELOAD_ROLLOUT_H
#define KVD_CLI_RELOAD_ROLLOUT_H

#include "cli/files/hosts_report.h"

struct rollout_rules {
    bool each;    /* the program runs to completion for each configuration */
    bool signals; /* the program is signaled instead of restarted */
    bool slots;   /* a change needs an --at-most slot */
    bool files;   /* there is a directory, so a change can be reverted */
    int64_t settle_ms;
    int64_t grace_ms;
};

enum rollout_event_kind {
    ROLLOUT_TICK,        /* time has passed, or an action has completed */
    ROLLOUT_FOUND,       /* version is assigned to this host */
    ROLLOUT_REFRESHED,   /* version is the running release with current key values */
    ROLLOUT_UNREADABLE,  /* the assigned version, as far as known, cannot be read */
    ROLLOUT_UNREACHABLE, /* the cluster does not respond */
    ROLLOUT_STAGED,      /* the candidate is in the staging directory, with its digest */
    ROLLOUT_UNFIT,       /* the candidate cannot be rendered or installed on this host */
    ROLLOUT_PASSED,      /* the check accepted the candidate */
    ROLLOUT_REFUSED,     /* the check rejected the candidate */
    ROLLOUT_ADMITTED,    /* this host has a slot */
    ROLLOUT_HALTED,      /* the candidate failed on another host */
    ROLLOUT_INSTALLED,   /* the candidate has replaced the directory */
    ROLLOUT_MODIFIED,    /* the directory that was restored has local edits */
    ROLLOUT_DRAINING,    /* the program has exited, but other processes of its job run */
    ROLLOUT_ENDED,       /* all processes of the job have exited */
    ROLLOUT_UNSTARTABLE, /* the program cannot be executed */
    ROLLOUT_SHUTDOWN,    /* kvctl received a signal to terminate */
};

struct rollout_event {
    enum rollout_event_kind kind;
    int64_t now_ms;
    const struct config_version *version;
    const char *why; /* of a failure */
    int code;        /* of a failure: the exit code; ROLLOUT_SHUTDOWN: the signal */
};

/* Actions that are due at the same time are returned in this order. */
enum rollout_action {
    ROLLOUT_WAIT,
    ROLLOUT_REVERT, /* restore the last known good directory; result: MODIFIED if it is */
    ROLLOUT_REMEMBER,  /* save the failed verdicts for the next start of kvctl */
    ROLLOUT_ADOPT,     /* the installed files are now known as `now` */
    ROLLOUT_SETTLE,    /* discard the previous directory and update the backup */
    ROLLOUT_FALL_BACK, /* log that the program starts with a local copy */
    ROLLOUT_REJECT,    /* log the verdict on the candidate */
    ROLLOUT_HALT,      /* discard the candidate, and tell other hosts not to try it */
    ROLLOUT_FINISH,    /* the candidate is dealt with: release its slot and read on */
    ROLLOUT_REREAD,    /* read again even if nothing has changed */
    ROLLOUT_STAGE,     /* result: STAGED, UNFIT, UNREADABLE or UNREACHABLE */
    ROLLOUT_CHECK,     /* result: PASSED or REFUSED */
    ROLLOUT_QUEUE,     /* result: ADMITTED, HALTED, or a newer candidate */
    ROLLOUT_INSTALL,   /* immediate result: INSTALLED or UNFIT */
    ROLLOUT_STOP,      /* SIGTERM to the job */
    ROLLOUT_KILL,      /* SIGKILL to the job */
    ROLLOUT_SIGNAL,    /* send --signal to the program */
    ROLLOUT_START,     /* immediate result: UNSTARTABLE on failure */
    ROLLOUT_EXIT,      /* exit with exit_code */
};

/*   DOWN -> RUNS -> STOPPING -> DOWN   kvctl stops the job for a restart
 *                -> DRAINING -> DOWN   the program exits and leaves processes behind
 *                -> DOWN */
enum rollout_program {
    PROGRAM_DOWN,
    PROGRAM_RUNS,
    PROGRAM_STOPPING,
    PROGRAM_DRAINING,
};

/*   NONE -> PENDING -> READY ---------------------------> NONE
 *                            -> PENDING -> ADMITTED -> ON_TRIAL -> NONE   with slots
 *
 * A rejection leads from any state to NONE. */
enum rollout_candidate {
    CANDIDATE_NONE,
    CANDIDATE_PENDING, /* it is being staged or checked, or waits for a slot */
    CANDIDATE_READY,
    CANDIDATE_ADMITTED,
    CANDIDATE_ON_TRIAL, /* it is installed and keeps its slot until it has settled */
};

struct rollout_verdict {
    struct config_version version;
    enum host_state state; /* HOST_RUNS: nothing speaks against the version */
    char why[ERR_TEXT_MAX];
};

/* Zeroed, with the rules and what an earlier run left: now, good, good_proven and the
 * failed verdicts. A version is absent unless its digest is known. */
struct rollout {
    struct rollout_rules rules;

    struct config_version now;  /* installed */
    struct config_version good; /* to revert to while `now` is on trial */
    bool good_proven;           /* it has settled, or an earlier run left it */

    struct rollout_verdict wanted;     /* on the version assigned to this host */
    struct rollout_verdict other;      /* on the last rejected version that is not */
    struct rollout_verdict unreadable; /* takes precedence over `wanted` in the report */
    bool heard;                        /* the cluster has responded since the start */

    enum rollout_candidate candidate;
    struct config_version next; /* the candidate */
    bool refresh;               /* it came from ROLLOUT_REFRESHED */
    bool deferred;              /* one was dropped until the end of the trial */
    bool retry;                 /* its release was rejected with other key values */

    enum rollout_program program;
    bool started;           /* there is a configuration for the program */
    bool stale;             /* the program has not seen `now` yet */
    bool trial;             /* `now` has not settled */
    bool reverted;          /* `now` was restored after a failure */
    bool broken;            /* the program failed and nothing can be restored */
    char why[ERR_TEXT_MAX]; /* how it failed */
    int64_t settles_ms;     /* end of the trial, once the program has seen `now` */
    int64_t hold_ms;        /* from then on, key changes wait for the end of the trial */
    int64_t kill_ms;        /* 0: the job has not been stopped */
    int shutdown_signal;    /* 0: none */
    int64_t resume_ms;      /* SIGQUIT is forgotten if the program still runs; 0: never */
    int exit_code;          /* for ROLLOUT_EXIT */
    unsigned due;           /* a bit for each action */
};

enum rollout_action rollout_step(struct rollout *r, const struct rollout_event *event);

/* When ROLLOUT_TICK is next needed; 0: never. */
int64_t rollout_deadline_ms(const struct rollout *r);

/* Returns false while there is nothing to report. The result points into r. */
bool rollout_status(const struct rollout *r, struct host_status *status);

#endif
