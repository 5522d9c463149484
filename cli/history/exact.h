/* Makes a prefix equal to an earlier state (kvctl recover --exact).
 *
 * Success means that a comparison of the whole prefix, at one revision, found nothing to
 * write. Nothing else is remembered, so a new run continues an interrupted one. */
#ifndef KVD_CLI_HISTORY_EXACT_H
#define KVD_CLI_HISTORY_EXACT_H

#include "cli/history/exact_batch.h"
#include "cli/history/exact_order.h"

/* The result of one comparison. */
struct exact_plan {
    int64_t revision; /* of the cluster */
    uint64_t counts[EXACT_NACTIONS];
    uint64_t writes;
    size_t bytes;
    bool consistent; /* all keys were read at that revision */
    bool creates_pointer;
};

struct exact {
    struct recover_source *source;
    struct kvd_client *client;
    struct slice target; /* the prefix in the cluster */
    bool ignore_releases;
    bool authored; /* see struct guard */
    /* Called for each key of exact_prepare. */
    void (*list)(void *owner, const struct exact_change *change);
    /* Called often. total is 0 if it is unknown. */
    void (*progress)(void *owner, const char *phase, uint64_t done, uint64_t total);
    void *owner;

    struct exact_plan first; /* out: of exact_prepare */
    struct exact_plan plan;  /* out: the most recent one */
    uint64_t concurrent;     /* out: writes that replaced a change made during the run */

    struct preflight check; /* private, as all below */
    struct exact_order order;
    struct exact_batch batch;
    struct {
        struct buf first, last;
    } spans[EXACT_NSTAGES]; /* the keys that each stage writes */
    enum exact_stage stage;
    int round;
    uint64_t done;
    bool atomic; /* all writes go into one transaction */
    bool halted; /* a write to a release was dropped, so later stages must wait */
};

/* Both return a libkvd error code. exact_prepare compares the keys and checks the writes
 * (preflight.h). After an error of exact_apply, some keys may have been written;
 * ERR_CONFLICT means that other clients keep changing keys. */
int exact_prepare(struct exact *exact, struct err *err);
int exact_apply(struct exact *exact, struct err *err);

/* Whether the database is full, or the prefix has too much history. */
bool exact_lacks_space(const struct err *err);

/* Call it after exact_prepare, even if that failed. */
void exact_close(struct exact *exact);

#endif
