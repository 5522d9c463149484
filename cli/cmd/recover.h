/* Writes earlier versions of keys back to the cluster. It never deletes a key, and skips
 * keys that already have their earlier value, so an interrupted run can be repeated. */
#ifndef KVD_CLI_CMD_RECOVER_H
#define KVD_CLI_CMD_RECOVER_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "cli/lib/kvd.h"

enum recover_outcome {
    RECOVER_CREATED,
    RECOVER_OVERWRITTEN,
    RECOVER_UNCHANGED,   /* it has the earlier value */
    RECOVER_KEPT,        /* it has another value, and overwrite is off */
    RECOVER_LEASE_ENDED, /* its lease no longer exists */
    RECOVER_LOCK, /* it was a lock or election entry, which only its client creates */
    RECOVER_NOUTCOMES,
};

struct recover_key {
    struct kvd_bytes key;
    struct kvd_bytes value;
    int64_t lease;
};

struct recover {
    struct kvd_client *client;
    bool overwrite;
    bool dry_run;
    /* Called once for each key, in order, when its outcome is final. */
    void (*report)(void *owner, struct kvd_bytes key, enum recover_outcome outcome);
    void *owner;
    size_t batch_max; /* private, as all below: keys per transaction; 0: the default */
    int64_t lease;    /* the most recently checked one */
    bool lease_exists;
};

/* For a key with a lease: does it stand for a holder or waiter of a lock or election? */
bool recover_is_lock_entry(const struct recover_key *key);

/* Returns a libkvd error code. After an error, some keys may have been written. */
int recover_keys(struct recover *recover, const struct recover_key *keys, size_t n,
                 struct err *err);

#endif
