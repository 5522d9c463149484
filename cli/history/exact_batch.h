/* Collects the writes of kvctl recover --exact into small transactions. Each write is
 * conditional on its key being as it was read. A write whose condition fails, or whose
 * outcome is unknown, is dropped; the caller finds it in its next comparison. */
#ifndef KVD_CLI_HISTORY_EXACT_BATCH_H
#define KVD_CLI_HISTORY_EXACT_BATCH_H

#include "base/limits.h"
#include "cli/history/exact_diff.h"

struct exact_batch {
    struct kvd_client *client;
    /* Called for each write. applied is false if it was dropped. */
    void (*report)(void *owner, const struct exact_change *change, bool applied);
    void *owner;
    size_t
        limit; /* private, as all below: writes per transaction that the server takes */
    struct exact_change changes[LIMIT_TXN_OPS];
    size_t n;
    size_t bytes;
    struct arena arena;
};

void exact_batch_open(struct exact_batch *batch, struct kvd_client *client,
                      void (*report)(void *, const struct exact_change *, bool),
                      void *owner);

/* What a write adds to a transaction, and whether so many writes share one. */
size_t exact_batch_bytes(const struct exact_change *change);
bool exact_batch_fits(const struct exact_batch *batch, size_t writes, size_t bytes);

/* Copies a write. Returns false if the batch must be committed first. */
bool exact_batch_add(struct exact_batch *batch, const struct exact_change *change);

/* Both empty the batch and return a libkvd error code. exact_batch_commit splits the
 * batch as needed and keeps the order. exact_batch_commit_whole applies all writes or
 * none; it returns ERR_CONFLICT if a key has changed. */
int exact_batch_commit(struct exact_batch *batch, struct err *err);
int exact_batch_commit_whole(struct exact_batch *batch, struct err *err);

/* Drops the writes and frees their memory. The batch stays usable. */
void exact_batch_clear(struct exact_batch *batch);

#endif
