/* Free space is given to any record. A full cache follows two rules.
 *
 * A record displaces another only on its second miss, and only if the other was not used
 * since the first (the test of LIRS; Jiang and Zhang, 2002). A ghost remembers that first
 * miss. So a single scan evicts nothing, a repeated scan that is larger than the cache
 * keeps the part that it has, and a new working set moves in on its second pass.
 *
 * Records of single-key reads have a queue of their own, and a quarter of the cache is
 * theirs whenever they need it. No number of scans evicts them from that quarter. */
#include "kv/sqlite/record_cache.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

#define MALLOC_OVERHEAD 16
#define SLOT_BYTES      1024 /* of the cache, for each bucket and ghost at most */
#define GET_SHARE       4
#define RECORD_SHARE    4 /* no record takes more than this part of the cache */
#define N_SPARED        2 /* records in use that an admission skips in each queue */

struct ghost {
    int64_t seq;
    uint64_t missed; /* the clock */
};

struct record *record_new(int64_t seq, size_t size)
{
    struct record *record = mem_alloc(sizeof(*record) + size);

    *record = (struct record){.shared = {1}, .size = (uint32_t)size, .seq = seq};
    return record;
}

static size_t memory_of(size_t size)
{
    return sizeof(struct record) + size + MALLOC_OVERHEAD;
}

/* ---- the tables ---- */

static void open_tables(struct record_cache *cache)
{
    size_t n = 1;

    while (2 * n * SLOT_BYTES <= cache->max) {
        n *= 2;
    }
    cache->buckets = mem_zero(n * sizeof(struct record *));
    cache->ghosts = mem_zero(n * sizeof(cache->ghosts[0]));
    cache->mask = n - 1;
    cache->bytes = n * (sizeof(struct record *) + sizeof(cache->ghosts[0]));
    list_init(&cache->queues[RECORD_GET]);
    list_init(&cache->queues[RECORD_SCAN]);
}

/* Rows are numbered consecutively, so seq needs no hashing. */
static struct record **slot_of(const struct record_cache *cache, int64_t seq)
{
    struct record **slot = &cache->buckets[(size_t)seq & cache->mask];

    while (*slot != NULL && (*slot)->seq != seq) {
        slot = &(*slot)->next;
    }
    return slot;
}

static struct record *look_up(const struct record_cache *cache, int64_t seq)
{
    return cache->buckets != NULL ? *slot_of(cache, seq) : NULL;
}

static void enqueue(struct record_cache *cache, struct record *record,
                    enum record_use use)
{
    record->use = use == RECORD_SCAN;
    cache->get_bytes += use == RECORD_GET ? memory_of(record->size) : 0;
    list_add_tail(&cache->queues[use], &record->link);
}

static void dequeue(struct record_cache *cache, struct record *record)
{
    cache->get_bytes -= record->use == RECORD_GET ? memory_of(record->size) : 0;
    list_del(&record->link);
}

static void discard(struct record_cache *cache, struct record *record)
{
    *slot_of(cache, record->seq) = record->next;
    dequeue(cache, record);
    cache->bytes -= memory_of(record->size);
    shared_drop(&record->shared);
}

static void touch(struct record_cache *cache, struct record *record)
{
    record->used = ++cache->clock & (UINT64_MAX >> 2);
}

/* ---- eviction ---- */

static bool has_room(const struct record_cache *cache, size_t memory)
{
    return cache->bytes + memory <= cache->max;
}

static bool is_reserved(const struct record_cache *cache, size_t get_bytes)
{
    return get_bytes <= cache->max / GET_SHARE;
}

/* Evicts records of one queue that were last used before since, until memory fits. */
static void evict(struct record_cache *cache, enum record_use queue, uint64_t since,
                  size_t memory, enum record_use for_use)
{
    struct list *records = &cache->queues[queue];
    int n_spared = 0;

    while (!has_room(cache, memory) && !list_empty(records) && n_spared < N_SPARED) {
        struct record *oldest = container_of(records->next, struct record, link);

        if (queue == RECORD_GET && for_use == RECORD_SCAN &&
            is_reserved(cache, cache->get_bytes - memory_of(oldest->size))) {
            return;
        }
        if (oldest->used < since) {
            discard(cache, oldest);
            cache->n_evictions++;
        } else {
            list_del(&oldest->link);
            list_add_tail(records, &oldest->link);
            n_spared++;
        }
    }
}

/* Notes a miss, and returns the time of the one before; 0: none is known. */
static uint64_t note_miss(struct record_cache *cache, int64_t seq)
{
    struct ghost *ghost = &cache->ghosts[(size_t)seq & cache->mask];
    uint64_t before = ghost->seq == seq ? ghost->missed : 0;

    *ghost = (struct ghost){seq, ++cache->clock};
    return before;
}

/* ---- public ---- */

struct record *record_cache_find(struct record_cache *cache, int64_t seq,
                                 enum record_use use)
{
    struct record *record = look_up(cache, seq);

    if (record == NULL) {
        cache->n_misses++;
        return NULL;
    }
    cache->n_hits++;
    touch(cache, record);
    record->is_unread = false;
    if (use == RECORD_GET && record->use != RECORD_GET) {
        dequeue(cache, record);
        enqueue(cache, record, use);
    }
    return record;
}

const struct record *record_cache_peek(const struct record_cache *cache, int64_t seq)
{
    return look_up(cache, seq);
}

void record_cache_prefetch(const struct record_cache *cache, int64_t far_seq,
                           int64_t near_seq)
{
    const struct record *near;

    if (cache->buckets == NULL) {
        return;
    }
    __builtin_prefetch(&cache->buckets[(size_t)far_seq & cache->mask]);
    near = cache->buckets[(size_t)near_seq & cache->mask];
    if (near != NULL) {
        __builtin_prefetch(near, 1);
        __builtin_prefetch(near->bytes + 64);
        __builtin_prefetch(near->bytes + 128);
    }
}

bool record_cache_admits(struct record_cache *cache, int64_t seq, size_t size,
                         enum record_use use)
{
    size_t memory = memory_of(size);
    uint64_t since;

    if (memory > cache->max / RECORD_SHARE || look_up(cache, seq) != NULL) {
        return false;
    }
    if (cache->buckets == NULL) {
        open_tables(cache);
    }
    if (use == RECORD_GET && is_reserved(cache, cache->get_bytes + memory)) {
        evict(cache, RECORD_SCAN, UINT64_MAX, memory, use);
    }
    if (!has_room(cache, memory) && (since = note_miss(cache, seq)) != 0) {
        evict(cache, RECORD_SCAN, since, memory, use);
        evict(cache, RECORD_GET, since, memory, use);
    }
    return has_room(cache, memory);
}

void record_cache_add(struct record_cache *cache, struct record *record,
                      enum record_use use)
{
    struct record **slot = slot_of(cache, record->seq);

    CHECK(*slot == NULL);
    CHECK(has_room(cache, memory_of(record->size)));
    shared_hold(&record->shared);
    *slot = record;
    touch(cache, record);
    enqueue(cache, record, use);
    cache->bytes += memory_of(record->size);
}

void record_cache_offer(struct record_cache *cache, const struct row *row,
                        enum record_use use)
{
    size_t size = record_length(row);

    if (record_cache_admits(cache, row->seq, size, use)) {
        struct record *record = record_new(row->seq, size);

        record_pack(row, record->bytes);
        record_cache_add(cache, record, use);
        shared_drop(&record->shared);
    }
}

void record_cache_succeed(struct record_cache *cache, const struct row *row)
{
    struct record *old = row->prev != 0 ? look_up(cache, row->prev) : NULL;
    struct record *fresh;

    if (old == NULL) {
        return;
    }
    shared_hold(&old->shared); /* the row may borrow its value */
    discard(cache, old);
    if (!old->is_unread && row->number != 0) {
        record_cache_offer(cache, row, old->use == RECORD_GET ? RECORD_GET : RECORD_SCAN);
    }
    shared_drop(&old->shared);
    fresh = look_up(cache, row->seq);
    if (fresh != NULL) {
        fresh->is_unread = true;
    }
}

void record_cache_remove(struct record_cache *cache, int64_t seq)
{
    struct record *record = look_up(cache, seq);

    if (record != NULL) {
        discard(cache, record);
    }
}

void record_cache_clear(struct record_cache *cache)
{
    for (int use = 0; cache->buckets != NULL && use < RECORD_NUSES; use++) {
        LIST_FOREACH_SAFE (at, &cache->queues[use]) {
            shared_drop(&container_of(at, struct record, link)->shared);
        }
    }
    free(cache->buckets);
    free(cache->ghosts);
    cache->buckets = NULL;
    cache->ghosts = NULL;
    cache->bytes = cache->get_bytes = 0;
}
