/* Finds the revision up to which automatic compaction may remove history.
 *
 * An advance skips revisions, so a difference of revisions is not a count. Every advance
 * begins a timeline, and within a timeline the written revisions are consecutive. */
#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/sqlite/cold.h"
#include "kv/sqlite/history.h"

/* Counts the revisions written in (after, last], which lies within one timeline. */
static int64_t count_written(struct kv *kv, int64_t after, int64_t last)
{
    int64_t first =
        after < last ? history_revision_from(kv, history_before(kv, after + 1) + 1) : 0;

    return first > after && first <= last ? last - first + 1 : 0;
}

/* For history before the oldest listed timeline, where the advances are unknown. Each
 * written revision has a row, so keeping n rows limits the effect of one. */
static int64_t before_unlisted(struct kv *kv, int64_t last, int64_t n)
{
    int64_t seq = history_before(kv, last + 1) - n;

    return seq > 0 ? i64_min(last - n, history_revision_from(kv, seq)) : 0;
}

static int64_t count_back(struct kv *kv, int64_t n)
{
    const struct timelines *list = kv_timelines(kv);
    int64_t last = kv->meta.revision;

    for (size_t i = list->n; i > 0 && last > kv->meta.compact_revision; i--) {
        int64_t after = i64_max(list->items[i - 1].revision, kv->meta.compact_revision);
        int64_t written = count_written(kv, after, last);

        if (written >= n || cold_has_deferred(kv)) {
            return last - n;
        }
        n -= written;
        last = i64_min(last, after);
    }
    return last > kv->meta.compact_revision ? before_unlisted(kv, last, n) : 0;
}

int64_t kv_revision_before(struct kv *kv, uint64_t n)
{
    int64_t revision;

    if (n >= (uint64_t)kv->meta.revision) {
        return 0;
    }
    cold_begin(kv);
    revision = count_back(kv, (int64_t)n);
    return cold_end(kv) != 0 ? KV_REVISION_LATER : i64_max(revision, 0);
}

int64_t kv_revision_after_share(struct kv *kv, double share)
{
    int64_t revision = 0;
    int64_t seq;

    cold_begin(kv);
    seq = history_before(kv, kv->meta.compact_revision + 1);
    if (seq < kv->meta.seq && !cold_has_deferred(kv)) {
        seq += 1 + (int64_t)((double)(kv->meta.seq - seq) * share);
        revision = history_revision_from(kv, i64_min(seq, kv->meta.seq));
    }
    /* The last rows can belong to a command that is still being applied. */
    return cold_end(kv) != 0 ? KV_REVISION_LATER : i64_min(revision, kv->meta.revision);
}
