/* The age of revisions, for time-based compaction: samples of cluster time and the
 * store's revision at that time. They are replicated state, so they survive leader
 * changes and restarts. */
#ifndef KVD_KV_AGES_H
#define KVD_KV_AGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

struct kv;

#define AGES_ID  0x6b76642e61676573 /* "kvd.ages": row ID in the member table */
#define AGES_MAX 512 /* samples; thinning keeps fewer for any span of years */

struct ages {
    bool compacts; /* see kv_compacts_itself */
    size_t n;
    uint64_t at_ms[AGES_MAX]; /* ascending, like the revisions */
    uint64_t revisions[AGES_MAX];
    uint64_t hash; /* of the row; 0 if there is no row */
};

/* Called at open. Returns false if the row is damaged. */
bool ages_load(struct kv *kv, struct slice bytes);

/* Called inside a batch when the cluster is raised to CLUSTER_VERSION_5. A new cluster is
 * one without data. */
void ages_init_row(struct kv *kv, bool is_new);

/* Called inside a batch, before each entry is applied. */
void ages_sample(struct kv *kv);

/* Like kv_revision_at, but also works for compacted revisions. */
int64_t ages_revision_at(const struct kv *kv, uint64_t cluster_ms);

#endif
