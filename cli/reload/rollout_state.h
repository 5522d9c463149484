/* The parts of struct rollout (rollout.h): five small machines, in the order in which a
 * configuration passes them, and the facts that they share. rollout_moves.c has the
 * allowed moves of each machine. */
#ifndef KVD_CLI_RELOAD_ROLLOUT_STATE_H
#define KVD_CLI_RELOAD_ROLLOUT_STATE_H

#include "cli/files/config_watch.h"
#include "cli/files/hosts_report.h"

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

/* ---- reading: does the host know what it should have? ---- */

/* The follower repeats failed reads on its own. */
enum reading_state {
    READING_NONE, /* the cluster has not responded since the start */
    READING_OK,
    READING_UNREACHABLE,
    READING_FAILED,
};

struct rollout_reading {
    enum reading_state state;
    struct rollout_verdict unreadable; /* reported with READING_FAILED */
    enum config_change unread;         /* of the last event */
    bool damaged;  /* the local copy of the running release stands in for the cluster's */
    bool deferred; /* a change must be read again after the trial */
    int64_t read_rev;    /* at which `now` was last found to be assigned */
    int64_t applied_rev; /* read_rev when the last trial had ended */
    int64_t behind_ms;   /* since then `now` may not be what is wanted; 0: it is */
};

/* ---- the candidate: the one configuration on its way to the directory ---- */

enum candidate_state {
    CANDIDATE_NONE,
    CANDIDATE_STAGING,
    CANDIDATE_CHECKING,
    CANDIDATE_READY,

    /* A check that reads the installed directory by its absolute path rejects every
     * rollback of files that it does not accept. So if it rejects a rollback, it is run
     * on the installed files. If it rejects those too, the rollback is installed and
     * checked in place, before the program is notified. */
    CANDIDATE_CHECKING_REPLACED,
    CANDIDATE_READY_UNCHECKED,
    CANDIDATE_CHECKING_IN_PLACE,
};

enum candidate_origin {
    ORIGIN_ASSIGNED,
    ORIGIN_ROLLBACK, /* assigned, and a return to an earlier release */
    ORIGIN_REFRESH,  /* the running release with current key values */
};

struct rollout_candidate {
    enum candidate_state state;
    enum candidate_origin origin;
    struct config_version version;
    bool rejected_before;       /* its release was, since the last switch */
    char refusal[ERR_TEXT_MAX]; /* of the first check of a rollback */
};

/* ---- the slot of --at-most ---- */

/* Of a candidate that is ready. */
enum slot_state {
    SLOT_NONE,
    SLOT_QUEUED,
    SLOT_GRANTED,
};

struct rollout_slot_use {
    enum slot_state state;
    bool held; /* by the trial of `now`, even while its successor is queued */
};

/* ---- the trial of the installed configuration ---- */

enum rollout_phase {
    PHASE_IDLE, /* there is no configuration for the program yet */
    PHASE_TRIAL,
    PHASE_FALLBACK, /* the trial of a configuration that was restored */
    PHASE_SETTLED,
    PHASE_BROKEN,   /* without --each, kvctl exits */
    PHASE_RECOVERY, /* a failed --each command runs again */
};

struct rollout_trial {
    enum rollout_phase phase;
    bool good_proven;       /* `good` has settled, or an earlier run left it */
    bool undisturbed;       /* the last installation interrupted no trial or failure */
    char why[ERR_TEXT_MAX]; /* how the program failed, with BROKEN and RECOVERY */
};

/* ---- the program ---- */

enum program_state {
    PROGRAM_DOWN,
    PROGRAM_RUNS,
    PROGRAM_STOPPING,
    PROGRAM_DRAINING,
};

struct rollout_program {
    enum program_state state;
    bool stale;          /* it has not seen `now` yet */
    int64_t notified_ms; /* when it was last started or signaled */
    int64_t up_ms;       /* since then only kvctl has ended it; 0: it has exited */
    int64_t kill_ms;     /* 0: the job has not been stopped */
};

/* ---- shared facts ---- */

struct rollout_verdicts {
    struct rollout_verdict wanted;     /* on the version assigned to this host */
    struct rollout_verdict other;      /* on the last rejected version that is not */
    struct rollout_inputs pardoned[2]; /* these have had their second attempt */
    struct rollout_failure latest;     /* for ROLLOUT_REJECT and ROLLOUT_HALT */
    bool recheck; /* the refusal or halt in `wanted` is due for another attempt */
};

/* The program's recent failures; see rollout_exits.c. */
struct rollout_exits {
    int n;
    char files[RELEASE_SUM_TEXT];    /* the hash of the installed files, as released */
    char reverted[RELEASE_SUM_TEXT]; /* the content that had failed before them; or "" */
};

struct rollout_directory {
    bool edited;             /* it differs from `now` */
    char edit[ERR_TEXT_MAX]; /* how */
    bool unsaved;            /* its note or the backup is out of date */
};

struct rollout_retry {
    int64_t at_ms;    /* of the next attempt; 0: none is needed */
    int64_t pause_ms; /* before the last attempt; 0: there was none */
};

struct rollout_shutdown {
    int signal;        /* 0: none */
    int64_t resume_ms; /* SIGQUIT is forgotten if the program still runs; 0: never */
    int exit_code;     /* for ROLLOUT_EXIT */
};

/* Only for files that change without a switch: templates and plain keys. */
struct rollout_keys {
    struct config_version refreshed; /* of the last ROLLOUT_REFRESHED */
    bool yields;                     /* a refresh was the last to have its turn */
    unsigned crashes; /* failed trials of the wanted files since their switch */
    bool postponed;   /* their next trial, with other key values, waits for a retry */
    int64_t hold_ms;  /* from then on, key changes wait for the end of the trial */
};

/* Only for the frozen options; see rollout_frozen.c. */
struct rollout_frozen {
    bool signaled;  /* the program has been sent --signal since its start */
    bool ambiguous; /* its process has also seen a change whose trial was cut short */
    bool outdated;  /* a key changed while the trial had the slot */
};

#endif
