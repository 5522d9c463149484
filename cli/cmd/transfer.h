/* What kvctl cp and mv share: reading the source in batches, and the rules for each key.
 * Functions return a libkvd error code, or one of cli/errors.h. */
#ifndef KVD_CLI_CMD_TRANSFER_H
#define KVD_CLI_CMD_TRANSFER_H

#include "cli/history/recover.h"
#include "cli/print/progress.h"

struct transfer_options {
    bool overwrite;
    bool skip_leased;
    bool dry_run;
    const char *fence;
};

struct transfer {
    struct client *client;
    const struct transfer_options *options;
    struct slice source, target; /* two keys, or two prefixes with final slashes */
    bool moves;
    int64_t revision; /* at which the source is read; 0: the next scan sets it */
    uint64_t done;    /* keys that were checked or transferred */
    uint64_t skipped; /* by the last scan */
    struct progress progress;
};

struct transfer_key {
    struct slice source, target, value;
};

/* The keys are valid only during the call. n is 1 to LIMIT_TXN_OPS. */
typedef int (*transfer_batch_cb)(void *owner, const struct transfer_key *keys, size_t n,
                                 struct err *err);

/* Passes on all source keys that are not skipped. Stops at a key that is refused. */
int transfer_scan(struct transfer *transfer, transfer_batch_cb take, void *owner,
                  struct err *err);

/* A key with a lease, or a period's record, sets *skip or fails with ERR_UNSAFE. */
int transfer_check_source(const struct transfer *transfer, const Mvccpb__KeyValue *kv,
                          bool *skip, struct err *err);

/* Returns the error for a target with this outcome, or 0 if it can receive its value. */
int transfer_check_target(struct slice key, enum recover_outcome outcome,
                          struct err *err);

/* Sets err to the key followed by the problem, and returns rc. */
int transfer_fail(struct err *err, int rc, struct slice key, const char *problem);

#endif
