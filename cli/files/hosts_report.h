/* A host's status report: the key <prefix>.hosts/<name>, attached to a one-week lease
 * that is renewed every 20 seconds. The remaining TTL shows when the host was last seen,
 * and the report of a retired host expires automatically.
 *
 *     {"release":"v1","wanted":"v2","state":"refused","why":"...","labels":["canary"]}
 *
 * "trying":"v2" is present while a release is on trial. "revision":34 says that the state
 * is the outcome of what the cluster held at that revision or later; 0 confirms nothing.
 * libkvd and kvctl 0.5.0 omit it. "failures":2 counts the program's recent failed exits,
 * and "conflict":true says that another live process writes the same key.
 *
 * With several layers (layers.h) this is the key of the highest one. Each lower layer has
 * <prefix>.hosts/<name>/<prefix of the highest>, with the same lease. */
#ifndef KVD_CLI_FILES_HOSTS_REPORT_H
#define KVD_CLI_FILES_HOSTS_REPORT_H

#include "cli/files/config_version.h"
#include "cli/lib/kvd.h"

#define HOSTS_FOLDER ".hosts/" /* appended to the prefix */

/* A write to this key, appended to the prefix, asks the hosts to confirm its revision. */
#define HOSTS_SYNC HOSTS_FOLDER ".sync"

/* The one "why" that reports no difference. Readers compare it, so never change it. */
#define HOST_WHY_SLOW "its command has been running for more than a minute"

/* The "why" of a conflict without another reason, for readers that know no "conflict". */
#define HOST_WHY_CONFLICT                                                                \
    "its name conflicts with another host's; give each a unique --name"

enum host_state {
    HOST_RUNS,    /* it runs the wanted release */
    HOST_REFUSED, /* its check rejected the wanted release */
    HOST_FAILED,  /* its program exited with an error */
    HOST_WAITS,   /* for other hosts */
    HOST_UNKNOWN,
};

/* The states as stored in reports, such as "runs". */
extern const char *const host_state_names[HOST_UNKNOWN];

struct hosts_report;

/* Starts a thread that writes the reports. The arguments must outlive it. say prints a
 * message for the operator and runs on that thread; a denied write is reported once.
 * Returns KVD_SYSTEM or KVD_CANCELED on failure. */
int hosts_report_open(struct kvd_client *client, const char *const *prefixes, size_t n,
                      const struct host *host, void (*say)(void *owner, const char *text),
                      void *owner, struct hosts_report **out, struct kvd_error *err);

struct host_status {
    enum host_state state;
    const struct config_version *now;    /* running; no layers if nothing runs */
    const struct config_version *wanted; /* assigned to the host */
    const struct config_version *trying; /* on trial instead of now; or NULL */
    const char *why;                     /* for the operator; "" if healthy */
    int64_t revision;                    /* see hosts_report_confirm */

    /* Failed exits of the program with the release on trial, or else the installed one.
     * The host clears it once the program has run for some minutes. */
    int failures;

    /* Replace why and revision in the layers whose release is not the rejected one. */
    const char *now_why; /* or NULL */
    int64_t now_revision;
};

/* Each layer has its own report, since each has its own releases; layers without releases
 * have none. An unchanged report is not written again. */
void hosts_report_set(struct hosts_report *report, const struct host_status *status);

/* From now on, reports have the status's revision. To save writes, a new revision alone
 * is written only until it has reached rev, or while the host is behind. Thread-safe. */
void hosts_report_confirm(struct hosts_report *report, int64_t rev);

/* Writes the reports again, because the cluster may have been restored. */
void hosts_report_rewrite(struct hosts_report *report);

/* Sets a status without a trial. */
void hosts_report_set_state(struct hosts_report *report, enum host_state state,
                            const struct config_version *now,
                            const struct config_version *wanted, const char *why);

/* Waits briefly for the last report to be written or, after a clean stop, to be replaced
 * with the record of that stop (hosts_stop.h). */
void hosts_report_close(struct hosts_report *report, bool stopped);

/* Closes and deletes the report. */
void hosts_report_remove(struct hosts_report *report);

#endif
