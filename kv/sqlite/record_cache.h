/* Verified records (record.h) by seq. A row never changes, so no write invalidates an
 * entry. Replies share a record with the cache and may outlive its eviction.
 *
 * A zeroed struct with max set is an empty cache. Event loop only. Nothing can fail. */
#ifndef KVD_KV_SQLITE_RECORD_CACHE_H
#define KVD_KV_SQLITE_RECORD_CACHE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/list.h"
#include "base/shared.h"
#include "kv/sqlite/record.h"

enum record_use {
    RECORD_GET,  /* of a single key */
    RECORD_SCAN, /* of a range */
    RECORD_NUSES,
};

struct record {
    struct shared shared;
    uint32_t size; /* of bytes */
    int64_t seq;
    struct record *next;    /* private, as are the next four: in its bucket */
    struct list link;       /* in the queue of its use */
    uint64_t used : 62;     /* cache->clock at its last use */
    uint64_t use : 1;       /* enum record_use */
    uint64_t is_unread : 1; /* see record_cache_succeed */
    uint8_t bytes[];
};

struct record_cache {
    size_t max;   /* of bytes; 0: nothing is cached */
    size_t bytes; /* memory, with tables and the allocator's overhead */
    uint64_t n_hits;
    uint64_t n_misses;
    uint64_t n_evictions;
    struct record **buckets; /* private, as all below; NULL until the first record */
    struct ghost *ghosts;
    size_t mask; /* for both tables */
    struct list queues[RECORD_NUSES];
    size_t get_bytes; /* of the queue RECORD_GET */
    uint64_t clock;
};

/* With one holder, and bytes that the caller fills. */
struct record *record_new(int64_t seq, size_t size);

static inline struct slice record_bytes(const struct record *record)
{
    return slice_of(record->bytes, record->size);
}

/* Counts as a use. The record is borrowed until the cache is next changed. */
struct record *record_cache_find(struct record_cache *cache, int64_t seq,
                                 enum record_use use);

/* The same without any effect. */
const struct record *record_cache_peek(const struct record_cache *cache, int64_t seq);

/* Starts to load into the processor's cache what a lookup will need: first the bucket,
 * and some records later the record itself. */
void record_cache_prefetch(const struct record_cache *cache, int64_t far_seq,
                           int64_t near_seq);

/* After a miss: decides whether the record should be kept, and if so makes room. Then
 * record_cache_add must follow at once; it takes a hold of its own. */
bool record_cache_admits(struct record_cache *cache, int64_t seq, size_t size,
                         enum record_use use);
void record_cache_add(struct record_cache *cache, struct record *record,
                      enum record_use use);

/* Both steps, for a verified row that is not borrowed from the cache. */
void record_cache_offer(struct record_cache *cache, const struct row *row,
                        enum record_use use);

/* A new version of a key replaces the previous one, if that was cached and read. */
void record_cache_succeed(struct record_cache *cache, const struct row *row);

void record_cache_remove(struct record_cache *cache, int64_t seq);

/* Frees all memory. The limit and the counters stay. */
void record_cache_clear(struct record_cache *cache);

#endif
