/* Writes earlier versions of keys back to the cluster. It never deletes a key, and skips
 * keys that already have their earlier value, so an interrupted run can be repeated. */
#ifndef KVD_CLI_HISTORY_RECOVER_H
#define KVD_CLI_HISTORY_RECOVER_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "cli/lib/kvd.h"
#include "cli/release/preflight.h"

enum recover_outcome {
    RECOVER_CREATED,
    RECOVER_OVERWRITTEN,
    RECOVER_UNCHANGED,   /* it has the earlier value */
    RECOVER_KEPT,        /* it has another value, and overwrite is off */
    RECOVER_LEASE_ENDED, /* its lease no longer exists */
    RECOVER_LOCK,        /* LOCK_STATE_ENTRY of lock_state.h */
    RECOVER_RECORD,      /* LOCK_STATE_RECORD */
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
    /* For cp and mv: any existing leased key or record is RECOVER_LOCK, every pass
     * reports the keys that it cannot write, and an unconditional put needs overwrite. */
    bool strict;
    struct preflight check; /* opened and closed by the caller */
    /* Passes all keys to recover_keys. It is called once for each pass. */
    int (*feed)(void *owner, struct err *err);
    /* Called once for each key by recover_plan, and again by recover_write. */
    void (*report)(void *owner, struct kvd_bytes key, enum recover_outcome outcome);
    void *owner;
    size_t batch_max; /* private, as all below: keys per transaction; 0: the default */
    int64_t lease;    /* the most recently checked one */
    bool lease_exists;
    bool planning;
    size_t batches;             /* that the plan has read */
    enum preflight_stage stage; /* later writes are left to a later pass */
    bool resumed; /* an earlier pass has reported the keys without a write */
};

/* *out is false if the lease has ended or is closed. Returns a libkvd error code. */
int recover_lease_takes_keys(struct kvd_client *client, int64_t lease, bool *out,
                             struct kvd_error *error);

/* All three return a libkvd error code. recover_plan compares the keys with the cluster
 * and adds them to recover->check. After an error of recover_write, some keys may have
 * been written. recover_keys is for the feed callback. */
int recover_plan(struct recover *recover, struct err *err);
int recover_write(struct recover *recover, struct err *err);
int recover_keys(struct recover *recover, const struct recover_key *keys, size_t n,
                 struct err *err);

#endif
