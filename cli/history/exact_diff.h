/* Compares the current keys of a prefix with an earlier state, and decides what
 * kvctl recover --exact does with each key. Holds one page of each side in memory. */
#ifndef KVD_CLI_HISTORY_EXACT_DIFF_H
#define KVD_CLI_HISTORY_EXACT_DIFF_H

#include "cli/history/recover_source.h"

enum exact_action {
    EXACT_CREATE,
    EXACT_OVERWRITE,
    EXACT_DELETE,
    EXACT_UNCHANGED, /* from here on, the key is not written */
    EXACT_LEASED,    /* it has a lease, or had one in the earlier state */
    EXACT_LOCK,      /* likewise, as an entry of a lock or election */
    EXACT_RECORD,    /* kvd or kvctl records an event in it that must not be forgotten */
    EXACT_NACTIONS,
};

struct exact_change {
    enum exact_action action;
    struct slice key;     /* in the cluster */
    struct slice value;   /* in the earlier state */
    size_t old_size;      /* of the current value, or PREFLIGHT_ABSENT */
    int64_t mod_revision; /* of the current value, or 0 */
};

struct exact_diff {
    struct recover_source *source;
    struct slice target; /* the prefix in the cluster */
    /* Only the keys from first to last. Both are empty for the whole prefix. */
    struct slice first, last;
    /* Read all current keys at one revision. Cleared if that is compacted meanwhile. */
    bool consistent;
    int64_t revision; /* out: at which the first current keys were read */
    /* Called in key order. The change is valid during the call. */
    int (*visit)(void *owner, const struct exact_change *change, struct err *err);
    void *owner;
};

static inline bool exact_is_write(enum exact_action action)
{
    return action < EXACT_UNCHANGED;
}

/* Returns a libkvd error code, or the first result of visit that is not 0. */
int exact_diff_run(struct exact_diff *diff, struct err *err);

#endif
