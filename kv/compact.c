/* Compaction in slices.
 *
 * A row is superseded at the revision of the key's next row, and that one names it in
 * prev. So the rows in (last compaction, compact revision] tell what is to be removed,
 * and the work is as much as what was written since, not as much as what is stored. Happy
 * path: a slice walks over some of these rows, trims the index and collects prev, and the
 * row itself if it is a tombstone below the compact revision; when the walk is over, or
 * LIMIT_COMPACT_ROUND rows are collected, the storage thread removes them in ascending
 * order, which touches each page once.
 *
 * A stop at any point does no harm: rows up to meta.compact_seq are settled; those after
 * it are walked again, and since removal ascends, a row that names a superseded one never
 * goes before it. A tombstone exactly at the compact revision stays (a watch from there
 * must see the delete) and is looked at again by the next compaction, which is why rows
 * of that revision are never settled.
 *
 * A read of the current state pins its revision (kv/pin.h). The walk then stops at that
 * revision, as for an earlier compaction, and continues when the pin is gone. */
#include "kv/compact.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/pin.h"
#include "kv/sqlite/history.h"

#define ROW_BYTES 200 /* of a row beside its value, about */
#define OWED      2   /* times what is written */
#define AHEAD     ((int64_t)(2 * LIMIT_COMPACT_BYTES)) /* removed before it is owed */
#define SLICE_NS  3000000 /* after which one ends early: nothing follows from the time */

/* ---- a binary heap of seqs ---- */

static void heap_push(struct compact *c, int64_t seq)
{
    size_t i = c->n++;

    c->heap = array_grow(c->heap, i, &c->room, sizeof(*c->heap));
    while (i > 0 && c->heap[(i - 1) / 2] > seq) {
        c->heap[i] = c->heap[(i - 1) / 2];
        i = (i - 1) / 2;
    }
    c->heap[i] = seq;
}

static int64_t heap_pop(struct compact *c)
{
    int64_t least = c->heap[0];
    int64_t last = c->heap[--c->n];
    size_t i = 0;

    for (;;) {
        size_t child = 2 * i + 1;

        if (child + 1 < c->n && c->heap[child + 1] < c->heap[child]) {
            child++;
        }
        if (child >= c->n || c->heap[child] >= last) {
            break;
        }
        c->heap[i] = c->heap[child];
        i = child;
    }
    c->heap[i] = last;
    return least;
}

static void heap_free(struct compact *c)
{
    free(c->heap);
    c->heap = NULL;
    c->n = 0;
    c->room = 0;
}

/* ---- the two kinds of slices ----
 *
 * IDLE -> WALK -> REMOVE -> IDLE, or -> WALK for the next round. */

static const unsigned phase_next[COMPACT_NPHASES] = {
    [COMPACT_IDLE] = 1u << COMPACT_WALK,
    [COMPACT_WALK] = 1u << COMPACT_REMOVE,
    [COMPACT_REMOVE] = 1u << COMPACT_WALK | 1u << COMPACT_IDLE,
};

static void compact_move(struct compact *c, enum compact_phase to)
{
    CHECK(phase_next[c->phase] & 1u << to);
    c->phase = to;
}

static void walk_slice(struct kv *kv)
{
    struct compact *c = &kv->compact;
    struct history_cursor cursor = history_follow(kv, c->seq, false);
    int64_t upto = c->upto;
    uint64_t until_ns = env_mono_ns(kv->env) + SLICE_NS;
    bool beyond = false;
    bool late = false;
    struct row row;

    FAILPOINT(COMPACT_WALK);
    cold_begin(kv);
    for (int n = 0; n < LIMIT_COMPACT_WALK && !late && history_next(&cursor, &row); n++) {
        beyond = row.rev > upto;
        if (beyond) {
            break;
        }
        if (row.prev != 0) {
            heap_push(c, row.prev);
        }
        if (row.number == 0 && row.rev < upto) {
            heap_push(c, row.seq);
        }
        index_trim(&kv->index, row.key, upto);
        c->seq = row.seq;
        c->settled = row.rev < upto ? row.seq : c->settled;
        late = env_mono_ns(kv->env) >= until_ns;
    }
    history_end(&cursor);
    c->awaits = cold_end(kv);
    c->walked = beyond || cursor.at_end;
    if (c->walked || c->n + 2 * LIMIT_COMPACT_WALK > LIMIT_COMPACT_ROUND) {
        compact_move(c, COMPACT_REMOVE);
    }
}

/* A slice is larger by what is owed, so that compaction keeps up with the batches. */
void compact_give_removals(struct kv *kv, struct db_writer_task *task)
{
    struct compact *c = &kv->compact;
    int64_t owed = i64_min(i64_max(c->debt, 0), OWED * (int64_t)TAIL_BATCH_BYTES);
    size_t n = u64_min(c->n, LIMIT_COMPACT_SLICE + (size_t)owed / ROW_BYTES);

    if (c->phase != COMPACT_REMOVE || kv->rests != KV_REST_NOTHING || kv->gives_way) {
        return;
    }
    task->removals = mem_alloc((n + 1) * sizeof(task->removals[0]));
    task->n_removals = c->n_removing = n;
    task->removal_bytes = (int64_t)LIMIT_COMPACT_BYTES + owed;
    for (size_t i = 0; i < n; i++) {
        task->removals[i].seq = heap_pop(c);
    }
    task->compact_seq = c->n == 0 ? c->settled : -1;
}

static void note_removed(struct kv *kv, const struct db_writer_removal *removal)
{
    kv->meta.removed_sum += removal->hash;
    kv->meta.row_count--;
    kv->compact.debt = i64_max(kv->compact.debt - ROW_BYTES - removal->bytes, -AHEAD);
    record_cache_remove(&kv->cache, removal->seq);
    rescan_removed(kv, removal->seq, removal->hash);
}

void compact_take_removals(struct kv *kv, struct db_writer_task *task)
{
    struct compact *c = &kv->compact;

    if (task->removals == NULL) {
        return;
    }
    for (size_t i = 0; i < task->n_removals; i++) {
        if (!task->committed || i >= task->n_removed) {
            heap_push(c, task->removals[i].seq);
        } else if (task->removals[i].bytes >= 0) {
            note_removed(kv, &task->removals[i]);
        }
    }
    free(task->removals);
    c->n_removing = 0;
    kv->meta.compact_seq = kv->storage->state.stored.meta.compact_seq;
    if (c->n == 0 && task->committed) {
        bool done = c->walked && c->upto == kv->meta.compact_revision;

        heap_free(c);
        compact_move(c, done ? COMPACT_IDLE : COMPACT_WALK);
        c->debt = done ? 0 : c->debt;
    }
}

/* ---- life ---- */

void compact_open(struct kv *kv)
{
    kv->compact = (struct compact){
        .phase = kv->meta.compact_revision >= 0 ? COMPACT_WALK : COMPACT_IDLE,
        .upto = kv->meta.compact_revision,
        .seq = kv->meta.compact_seq,
        .settled = kv->meta.compact_seq,
    };
}

void compact_close(struct kv *kv)
{
    heap_free(&kv->compact);
}

enum api_status compact_apply(struct kv *kv, int64_t revision)
{
    struct compact *c = &kv->compact;

    if (revision <= kv->meta.compact_revision) {
        return API_COMPACTED;
    }
    if (revision > kv->meta.revision) {
        return API_FUTURE_REV;
    }
    kv->meta.compact_revision = revision;
    quotas_compacted(kv);
    FAILPOINT(COMPACT);
    if (c->phase == COMPACT_IDLE) {
        compact_move(c, COMPACT_WALK);
    }
    return API_OK;
}

bool compact_retains(const struct kv *kv, int64_t revision)
{
    return revision >= kv->compact.upto;
}

/* Extends the walk as far as the pins allow. False: there is nothing to walk over. */
static bool extend(struct kv *kv)
{
    struct compact *c = &kv->compact;
    int64_t upto = pins_limit(kv, kv->meta.compact_revision);

    if (upto > c->upto) {
        c->upto = upto;
        c->walked = false;
        c->seq = c->settled;
    }
    return !c->walked;
}

/* The walk waits until the compaction itself is stored. Then so are all rows up to its
 * revision: the tail borrows no key that the walk frees, and no removal reaches the
 * database before the compact revision that allows it. */
bool compact_step(struct kv *kv)
{
    const struct compact *c = &kv->compact;
    int64_t stored = kv->storage->state.stored.meta.compact_revision;

    CHECK(!kv->in_batch);
    if (kv->dead || c->phase == COMPACT_IDLE) {
        return false;
    }
    if (kv->gives_way) {
        return true;
    }
    if (c->phase != COMPACT_WALK || stored != kv->meta.compact_revision ||
        !cold_is_finished(kv, c->awaits) || !extend(kv)) {
        return false;
    }
    walk_slice(kv);
    return true;
}

void compact_owe(struct kv *kv, size_t value_len)
{
    if (kv->compact.phase != COMPACT_IDLE) {
        kv->compact.debt += OWED * (ROW_BYTES + (int64_t)value_len);
    }
}

bool compact_lags(const struct kv *kv)
{
    return kv->compact.debt > 0;
}

uint64_t compact_left(const struct kv *kv)
{
    const struct compact *c = &kv->compact;
    uint64_t unseen = (uint64_t)(kv->meta.seq - c->seq);
    bool walked = c->walked && c->upto == kv->meta.compact_revision;

    return c->n + c->n_removing + (c->phase == COMPACT_IDLE || walked ? 0 : unseen);
}
