/* Follows the configuration below some prefixes on a thread of its own: reads what is
 * there, watches for changes, and asks its owner to take each new one when things have
 * been quiet for a while. Lost contact is taken up again. */
#ifndef KVD_CLI_FILES_CONFIG_FOLLOW_H
#define KVD_CLI_FILES_CONFIG_FOLLOW_H

#include "cli/files/config_version.h"
#include "cli/files/hosts_report.h"
#include "cli/lib/kvd.h"

/* All but `changed` are called on the thread, and nothing new is read until they return.
 */
struct config_events {
    /* There may be something new, which can be read now: 0, whatever became of it; it is
     * not offered again before something is switched or changed. ERR_CANCELED: it was
     * given up for something newer. Else why it could not be read. */
    int (*take)(void *owner, struct layers *layers, struct err *err);
    /* There is nothing that can be taken now; wanted: as far as it is known. It is tried
     * again. */
    void (*fail)(void *owner, const struct config_version *wanted, const struct err *why);
    /* There may be something newer than what is being taken. */
    void (*changed)(void *owner);
    /* For people. */
    void (*say)(void *owner, const char *text);
};

struct config_follow_options {
    struct kvd_client *client;
    const char *const *prefixes; /* layers.h */
    size_t n_prefixes;
    const struct host *host;
    int64_t debounce_ms;
    int64_t first_ms;            /* time of the first calls; 0: as all others */
    struct hosts_report *report; /* rewritten after a gap in the history; or NULL */
    const struct config_events *events;
    void *owner;
};

struct config_follow;

/* place: what is there from an earlier run. The options must live as long as the follow,
 * with all that they point to. KVD_SYSTEM, KVD_CANCELED. */
int config_follow_open(const struct config_follow_options *options,
                       const struct config_version *place, struct config_follow **out,
                       struct kvd_error *err);

/* Ends calls that are under way, and waits for an event that runs: not from inside one.
 */
void config_follow_close(struct config_follow *follow);

/* What was offered may look different now: it is offered again when things are quiet.
 * From any thread. */
void config_follow_again(struct config_follow *follow);

/* What is in place from now on, for comparison: it is not given up because its files are
 * deleted one by one. */
void config_follow_in_place(struct config_follow *follow,
                            const struct config_version *place);

#endif
