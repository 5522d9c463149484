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
 * - rollout_status describes what runs. */
#ifndef KVD_CLI_RELOAD_ROLLOUT_H
#define KVD_CLI_RELOAD_ROLLOUT_H

#include "cli/files/config_watch.h"
#include "cli/files/hosts_report.h"

#define ROLLOUT_LAG_MS       2000 /* a shorter difference is not worth two reports */
#define ROLLOUT_RETRY_MS     4000 /* doubles with each attempt */
#define ROLLOUT_RETRY_MAX_MS 256000
#define ROLLOUT_SLOW_MS      60000 /* a longer run of --each is reported */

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
    ROLLOUT_ADOPT,     /* the installed files are now known as `now`; may be UNSAVED */
    ROLLOUT_SETTLE,    /* discard the previous directory, then as SAVE */
    ROLLOUT_SAVE,      /* write the directory's note and the backup; may be UNSAVED */
    ROLLOUT_FALL_BACK, /* log that the program starts with a local copy */
    ROLLOUT_REJECT,    /* log the verdict on the candidate */
    ROLLOUT_HALT,      /* publish `failure`, so that other hosts do not try it */
    ROLLOUT_FINISH,    /* the candidate is dealt with: read on */
    ROLLOUT_VERIFY,    /* immediate result: MODIFIED or INTACT */
    ROLLOUT_REREAD,    /* read again even if nothing has changed */
    ROLLOUT_STAGE,     /* result: STAGED, UNFIT, UNREADABLE or UNREACHABLE */
    ROLLOUT_CHECK,   /* of the directory that `check` names; result: PASSED or REFUSED */
    ROLLOUT_QUEUE,   /* result: ADMITTED, HALTED, or a newer candidate */
    ROLLOUT_INSTALL, /* immediate result: INSTALLED or UNFIT */
    ROLLOUT_STOP,    /* SIGTERM to the job */
    ROLLOUT_KILL,    /* SIGKILL to the job */
    ROLLOUT_SIGNAL,  /* send --signal to the program */
    ROLLOUT_START,   /* immediate result: UNSTARTABLE on failure, or INTERRUPTED */
    ROLLOUT_EXIT,    /* exit with exit_code */
};

/* The state of the installed configuration.
 *
 *   From              Event                                            To
 *   any               a candidate is installed                         TRIAL
 *   IDLE              the local copy is current, or the only choice    TRIAL
 *   TRIAL             the program fails, and `good` exists             FALLBACK
 *   TRIAL, FALLBACK   the program stays up, or --each succeeds         SETTLED
 *   TRIAL, FALLBACK   the program fails without a way back             BROKEN
 *   SETTLED           the program exits                                BROKEN
 *   BROKEN            a new switch to the same files                   TRIAL
 *   BROKEN            a retry is due (without --each, kvctl exits)     RECOVERY
 *   RECOVERY          the command succeeds                             SETTLED
 *   RECOVERY          the command fails                                BROKEN */
enum rollout_phase {
    PHASE_IDLE, /* there is no configuration for the program yet */
    PHASE_TRIAL,
    PHASE_FALLBACK, /* the trial of a configuration that was restored */
    PHASE_SETTLED,
    PHASE_BROKEN,
    PHASE_RECOVERY,
};

/* Whether `wanted` is up to date. The follower repeats failed reads on its own.
 *
 *   From              Event                                            To
 *   any               the assigned version is found                    OK
 *   FAILED            the same switch is found, but not yet staged     FAILED
 *   any               UNREADABLE                                       FAILED
 *   OK                UNREACHABLE                                      UNREACHABLE */
enum rollout_reading {
    READING_NONE, /* the cluster has not responded since the start */
    READING_OK,
    READING_UNREACHABLE,
    READING_FAILED,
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
 *                            -> PENDING -> ADMITTED ----> NONE   with slots
 *
 * A rejection leads from any state to NONE. */
enum rollout_candidate {
    CANDIDATE_NONE,
    CANDIDATE_PENDING, /* it is being staged or checked, or waits for a slot */
    CANDIDATE_READY,
    CANDIDATE_ADMITTED,
};

/* A check that reads the installed directory by its absolute path rejects every rollback
 * of files that it does not accept. So if it rejects a rollback, it is run on the
 * installed files. If it rejects those too, the rollback is installed and checked in
 * place, before the program is notified. */
enum rollout_check {
    CHECK_OF_STAGED,
    CHECK_OF_REPLACED,
    CHECK_POSTPONED, /* until the candidate is installed */
    CHECK_IN_PLACE,
};

/* Identifies a version across hosts and restarts. */
struct rollout_inputs {
    char switches[RELEASE_SUM_TEXT];
    char content[RELEASE_SUM_TEXT];
};

struct rollout_failure {
    struct rollout_inputs inputs;
    bool trial; /* the program failed, not the check */
    char why[ERR_TEXT_MAX];
};

struct rollout_verdict {
    struct config_version version;
    enum host_state state; /* HOST_RUNS: nothing speaks against the version */
    char why[ERR_TEXT_MAX];
};

/* Zeroed, with the rules and what an earlier run left: now, good, good_proven, the
 * failed verdicts and `pardoned`. A version is absent unless its digest is known. */
struct rollout {
    struct rollout_rules rules;

    struct config_version now;  /* installed */
    struct config_version good; /* to revert to while `now` is on trial */
    bool good_proven;           /* it has settled, or an earlier run left it */

    struct config_version refreshed; /* of the last ROLLOUT_REFRESHED */

    struct rollout_verdict wanted;     /* on the version assigned to this host */
    struct rollout_verdict other;      /* on the last rejected version that is not */
    struct rollout_verdict unreadable; /* reported with READING_FAILED */
    struct rollout_inputs pardoned[2]; /* these have had their second attempt */
    struct rollout_failure failure;    /* the latest, also for ROLLOUT_REJECT */
    unsigned crashes;    /* failed trials of the wanted files since their switch */
    bool postponed;      /* their next trial, with other key values, waits for a retry */
    int64_t read_rev;    /* at which `now` was last found to be assigned */
    int64_t applied_rev; /* read_rev when the last trial had ended */
    enum config_change unread; /* of the last event */
    bool outdated;             /* a key changed while the trial had the slot */
    enum rollout_reading reading;
    bool damaged; /* the local copy of the running release stands in for the cluster's */

    bool edited;             /* the directory differs from `now` */
    char edit[ERR_TEXT_MAX]; /* how */
    bool unsaved;            /* its note or the backup is out of date */
    bool recheck;      /* the refusal or halt in `wanted` is due for another attempt */
    int64_t behind_ms; /* since then `now` may differ from `wanted`; 0: it does not */
    int64_t retry_ms;  /* of the next attempt; 0: none is needed */
    int64_t pause_ms;  /* before the last attempt; 0: there was none */
    int64_t step_ms;   /* of the last step */

    enum rollout_candidate candidate;
    struct config_version next; /* the candidate */
    enum rollout_check check;
    char refusal[ERR_TEXT_MAX]; /* CHECK_OF_REPLACED: why it rejected the candidate */
    bool rollback;              /* as in its event */
    bool undisturbed;           /* CHECK_IN_PLACE: the files before had settled */
    bool refresh;               /* it came from ROLLOUT_REFRESHED */
    bool deferred;              /* one was dropped until the end of the trial */
    bool yields;                /* a refresh was the last to have its turn */
    bool retry;                 /* its release was rejected with other key values */

    enum rollout_phase phase;
    enum rollout_program program;
    bool holds;     /* the trial keeps an --at-most slot */
    bool signaled;  /* the program has been sent --signal since its start */
    bool ambiguous; /* its process has also seen a change whose trial was cut short */
    int64_t notified_ms;    /* when it was last started or signaled */
    bool stale;             /* the program has not seen `now` yet */
    char why[ERR_TEXT_MAX]; /* how the program failed, with BROKEN and RECOVERY */
    int64_t hold_ms;        /* from then on, key changes wait for the end of the trial */
    int64_t kill_ms;        /* 0: the job has not been stopped */
    int shutdown_signal;    /* 0: none */
    int64_t resume_ms;      /* SIGQUIT is forgotten if the program still runs; 0: never */
    int exit_code;          /* for ROLLOUT_EXIT */
    unsigned due;           /* a bit for each action */
};

enum rollout_action rollout_step(struct rollout *r, const struct rollout_event *event);

/* Call if ROLLOUT_REVERT has failed. The next action is to exit with this code. */
void rollout_abandon(struct rollout *r, const char *why, int code);

/* When ROLLOUT_TICK is next needed; 0: never. */
int64_t rollout_deadline_ms(const struct rollout *r);

/* Returns false while there is nothing to report. The result points into r. */
bool rollout_status(const struct rollout *r, struct host_status *status);

#endif
