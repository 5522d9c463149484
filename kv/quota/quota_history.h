/* Estimates the size of a prefix's old versions in constant space.
 *
 * Bytes are recorded at the revision that superseded them, in buckets of consecutive
 * revisions. A compaction releases the buckets that it has passed entirely, so the
 * estimate is never too low, and is too high by less than one bucket. */
#ifndef KVD_KV_QUOTA_QUOTA_HISTORY_H
#define KVD_KV_QUOTA_QUOTA_HISTORY_H

#include <stddef.h>
#include <stdint.h>

#define QUOTA_BUCKETS 32

struct quota_history {
    size_t n;
    int64_t revisions[QUOTA_BUCKETS]; /* the last of each bucket, ascending */
    uint64_t bytes[QUOTA_BUCKETS];
    uint64_t total;
};

/* The revision must not be lower than any added before. */
void quota_history_add(struct quota_history *history, int64_t revision, uint64_t bytes);

/* Returns the bytes that a compaction at this revision releases. */
uint64_t quota_history_compact(struct quota_history *history, int64_t revision);

#endif
