/* A batch of change feed records (docs/feed.md), and the command that receives it. */
#ifndef KVD_CLI_RUN_WATCH_BATCH_H
#define KVD_CLI_RUN_WATCH_BATCH_H

#include <stdio.h>

#include "cli/run/watch_run.h"

struct watch_record {
    uint64_t timeline;
    int64_t revision;
    int64_t index;
    const char *type;
    const struct kvd_kv *kv;   /* or NULL */
    const struct kvd_kv *prev; /* or NULL */
};

/* A zeroed struct is an empty batch. */
struct watch_batch {
    int64_t records;
    int64_t first_revision; /* private, like the following fields */
    FILE *out;
    char *text;
    size_t len;
};

void watch_batch_add(struct watch_batch *batch, const struct watch_record *record);

/* Whether it has reached that number of records, or the size limit. */
bool watch_batch_is_full(const struct watch_batch *batch, int64_t records);

/* Runs the watch's command on a batch that is not empty. Returns EXIT_OK only if the
 * command has read all of it and exited with 0 in time, without being interrupted. */
enum exit_code watch_batch_deliver(struct watch_batch *batch, const struct watching *w,
                                   int64_t timeout_ms, struct err *err);

/* Empties the batch and releases its memory. */
void watch_batch_clear(struct watch_batch *batch);

#endif
