/* Upkeep once a turn, and what it knows for metrics. */
#include "kv/kv.h"

#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/rewrite.h"
#include "kv/sqlite/fetcher.h"

bool kv_upkeep(struct kv *kv)
{
    bool more = false;

    if (!kv->in_batch && kv->rests == KV_REST_NOTHING) {
        more = compact_step(kv);
    }
    more |= fetcher_step(kv);
    history_unpin(kv);
    storage_step(kv);
    kv->gives_way = false;
    return more;
}

void kv_give_way(struct kv *kv)
{
    kv->gives_way = true;
}

void kv_rest(struct kv *kv, enum kv_rest rest)
{
    kv->rests = rest;
}

bool kv_compaction_done(const struct kv *kv)
{
    return kv->compact.phase == COMPACT_IDLE;
}

bool kv_compaction_lags(const struct kv *kv)
{
    return kv->rests == KV_REST_NOTHING && compact_lags(kv);
}

/* The tail counts as in use, so that the quota does not lag behind the writes. */
void kv_get_stats(struct kv *kv, struct kv_stats *out)
{
    const struct storage *s = kv->storage;
    const struct db_writer_state *state = &s->state;
    const struct kv_footprint size = kv_footprint(kv);
    int64_t stored = size.file_bytes;
    int64_t used = size.row_bytes + (int64_t)s->tail.bytes;
    int64_t wal = state->wal_frames * DB_FRAME_BYTES;
    int64_t refused = s->lacks_space && s->tail.first != NULL
                          ? db_writer_space_needed(s->tail.first)
                          : 0;

    *out = (struct kv_stats){
        .keys = kv->index.n_live,
        .ops = kv->ops,
        .leases = kv->leases.n,
        .lock_holders = locks_count_holders(&kv->locks),
        .lock_waiters = locks_count_waiters(&kv->locks),
        .leases_granted = kv->leases.n_granted,
        .leases_renewed = kv->leases.n_renewed,
        .leases_revoked = kv->leases.n_revoked,
        .versions = kv->index.n_versions,
        .index_bytes = kv->index.bytes,
        .db_bytes = i64_max(stored, used),
        .db_bytes_in_use = used,
        .db_bytes_wasted = stored - size.packed_bytes,
        .db_bytes_held = i64_max(stored - state->hole_bytes, used),
        .db_bytes_due = stored - state->file_bytes + i64_min(state->hole_bytes, wal),
        .refused_bytes = refused,
        .wal_bytes = wal,
        .wal_pending_bytes = wal,
        .compaction_left = compact_left(kv),
        .checkpoints = kv->checkpoints_before + state->n_checkpoints,
        .cache_bytes = kv->cache.bytes,
        .cache_max_bytes = kv->cache.max,
        .cache_hits = kv->cache.n_hits,
        .cache_misses = kv->cache.n_misses,
        .cache_evictions = kv->cache.n_evictions,
    };
}
