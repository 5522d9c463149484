/* What a host says of itself: the key <prefix>.hosts/<name> under a lease of a week,
 * which is renewed every 20 seconds. So the time that the lease has left tells when the
 * host was heard last, and who is gone for good is forgotten by itself.
 *
 *     {"release":"v1","wanted":"v2","state":"refused","why":"...","labels":["canary"]}
 *
 * "trying":"v2" is there while a release is on trial.
 *
 * With several layers (layers.h) this is the key of the highest one. Each lower one has
 * <prefix>.hosts/<name>/<prefix of the highest>, under the same lease. */
#ifndef KVD_CLI_FILES_HOSTS_REPORT_H
#define KVD_CLI_FILES_HOSTS_REPORT_H

#include "cli/files/config_version.h"
#include "cli/lib/kvd.h"

#define HOSTS_FOLDER ".hosts/" /* behind the prefix */

enum host_state {
    HOST_RUNS,    /* what it is to run */
    HOST_REFUSED, /* its check did not let the wanted release in */
    HOST_FAILED,  /* its program ended with an error */
    HOST_WAITS,   /* for others */
    HOST_UNKNOWN,
};

/* "runs" and so on, as reports hold them. */
extern const char *const host_state_names[HOST_UNKNOWN];

struct hosts_report;

/* Writes on a thread of its own, and says once when it may not. What is passed in must
 * live as long. say: for people, on the thread. KVD_SYSTEM, KVD_CANCELED. */
int hosts_report_open(struct kvd_client *client, const char *const *prefixes, size_t n,
                      const struct host *host, void (*say)(void *owner, const char *text),
                      void *owner, struct hosts_report **out, struct kvd_error *err);

struct host_status {
    enum host_state state;
    const struct config_version *now;    /* what runs; without layers: nothing does */
    const struct config_version *wanted; /* what was to run */
    const struct config_version *trying; /* what is on trial in place of `now`; or NULL */
    const char *why;                     /* for people; "" if all is well */
};

/* Each layer has its own report, since each has its own releases; layers without releases
 * have none. An unchanged report is not written again. */
void hosts_report_set(struct hosts_report *report, const struct host_status *status);

/* Writes the reports again, because the cluster may have been restored. */
void hosts_report_rewrite(struct hosts_report *report);

/* Sets a status without a trial. */
void hosts_report_say(struct hosts_report *report, enum host_state state,
                      const struct config_version *now,
                      const struct config_version *wanted, const char *why);

/* remove: the host ends in good order, and takes its report along. Otherwise the last
 * report gets a moment to be written. */
void hosts_report_close(struct hosts_report *report, bool remove);

#endif
