/* The verdict on a host, from its report, the report's age and the pointers, and what
 * each verdict means to each command. Nothing here does I/O. The console's
 * release_verdict.mjs passes the same test vectors. */
#ifndef KVD_CLI_RELEASE_VERDICT_H
#define KVD_CLI_RELEASE_VERDICT_H

#include "cli/files/hosts_report.h"
#include "cli/files/pointers.h"

struct host_info {
    const char *name; /* for display: "web-1", or "web-1/app" for a lower layer */
    struct host host;
    struct slice release;                  /* ID of the running release; len 0: unknown */
    struct slice wanted;                   /* assigned when it reported; len 0: unknown */
    struct slice trying;                   /* on trial; len 0: none */
    struct slice assigned;                 /* assigned now, by pointer */
    const struct release_pointer *pointer; /* NULL: no pointer applies */
    enum host_state state;
    struct slice why;
    int64_t failures; /* recent failed exits of its program */
    bool conflict;    /* another live host has the same name */
    bool stopped;     /* cleanly; the other fields are those of its last report */
    bool confirms;    /* the report has a revision; see hosts_report.h */
    int64_t revision; /* up to which it is confirmed; 0: unknown */
    int64_t rev;      /* of the report */
    int64_t lease;    /* that dates the report; 0: none */
    int64_t age_ms;   /* since last seen; -1: unknown */
    bool connected;   /* not stopped, and seen within the last minute */
};

/* Parses the report in the key <prefix>.hosts/<name>, with an age of 0. Invalid members
 * are ignored, because any client can write there. */
struct host_info host_parse(struct slice name, struct slice value,
                            const struct release_pointers *pointers, struct arena *arena);
void host_set_age(struct host_info *info, int64_t age_ms);

enum host_verdict {
    VERDICT_APPLIED,   /* it runs its assigned release */
    VERDICT_RESTARTED, /* it does, after one recent failure of its program */
    VERDICT_SLOW,      /* it does, and its --each command has not finished */
    VERDICT_DIFFERS,   /* it does, with local edits or outdated template values */
    VERDICT_TRYING,    /* its assigned release is on trial */
    VERDICT_PENDING,   /* it has not responded to the latest change */
    VERDICT_HALTED,    /* another host's failure holds it back */
    VERDICT_REJECTED,  /* its check or its program rejected the change */
    VERDICT_CRASHING,  /* its program failed repeatedly, or is on trial after a failure */
    VERDICT_CONFLICT,  /* the report stands for several hosts */
    VERDICT_AWAY,      /* unreachable */
    VERDICT_AWAY_FAILED, /* unreachable since it rejected its assigned release */
    VERDICT_STOPPED,
    VERDICT_COUNT,
};

enum host_verdict host_verdict(const struct host_info *info);

/* The verdict as if the host had just written its last report. */
enum host_verdict host_last_verdict(const struct host_info *info);

enum verdict_effect {
    EFFECT_PASS,
    EFFECT_SKIP, /* the host does not count */
    EFFECT_WAIT, /* the command waits, and fails at its timeout */
    EFFECT_FAIL, /* exit code 8; for doctor a problem, and so exit code 1 */
};

struct verdict_rule {
    const char *name;
    enum verdict_effect status;     /* release status */
    enum verdict_effect wait;       /* every --wait, once the report is recent enough */
    enum verdict_effect after_wait; /* release status --wait, when its wait has ended */
    enum verdict_effect doctor;
};

extern const struct verdict_rule verdict_rules[VERDICT_COUNT];

const struct verdict_rule *host_rule(const struct host_info *info);

/* Whether the report has something to tell the operator, even if the host passes. */
bool host_has_remark(const struct host_info *info);

/* A report's response to the assigned release. It selects the wording; only the verdict
 * decides whether a host is fine. */
enum host_answer {
    HOST_APPLIED,
    HOST_PENDING,  /* no response yet */
    HOST_REJECTED, /* it runs another release until the next switch */
};

enum host_answer host_answer(const struct host_info *info);

#endif
