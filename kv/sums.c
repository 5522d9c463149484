/* Sums of row hashes by revision range, computed from the stored checksums without
 * reading values. HashKV is the sum over all revisions up to a given one.
 *
 * Each step reads some rows, asks the index about those that a compaction may have
 * superseded, and adds the other checksums to the range of their revision. A concurrent
 * compaction restarts the computation, because rows already counted may now be
 * superseded. A SQLite error is fatal for the store. */
#include <stdlib.h>

#include <xxhash.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "kv/kv_private.h"
#include "kv/range.h"
#include "kv/scan.h"
#include "kv/sqlite/history.h"

struct kv_sums {
    struct kv *kv;
    int64_t from; /* revision range, inclusive */
    int64_t to;
    int64_t compacted; /* exclude rows that a compaction at this revision removes */
    int64_t seq;       /* last row examined; -1 before the first */
    uint64_t awaits;   /* pending prefetch job; see cold_end */
    const struct storage *state; /* source of the rows; a snapshot may replace it */
    uint64_t parts[KV_SUMS_PARTS];
};

static struct kv_sums sums_of(struct kv *kv, int64_t from, int64_t to, int64_t compacted)
{
    return (struct kv_sums){
        .kv = kv,
        .from = from,
        .to = to,
        .compacted = compacted,
        .seq = -1,
        .state = kv->storage,
    };
}

int64_t kv_sums_width(int64_t from, int64_t to)
{
    return (to - from) / KV_SUMS_PARTS + 1;
}

/* A compaction leaves the newest version of a key that is not a tombstone. */
static bool survives_compaction(const struct kv_sums *sums, int64_t seq, int64_t rev,
                                int64_t number, struct slice name)
{
    const struct key *key;
    struct version version;

    if (rev > sums->compacted) {
        return true;
    }
    if (number == 0) {
        return false;
    }
    key = index_find(&sums->kv->index, name);
    return key != NULL && key_at(key, sums->compacted, &version) && version.seq == seq;
}

/* Returns a row that precedes the range's first row. Only revisions after the last
 * compaction are certain to have a row. */
static int64_t first_row(struct kv *kv, int64_t from)
{
    return from > kv->meta.compact_revision && from <= kv->meta.revision
               ? history_before(kv, from)
               : 0;
}

/* Returns false if the range ends before this row. */
static bool add_row(struct kv_sums *sums, const struct row *row)
{
    if (row->rev > sums->to) {
        return false;
    }
    if (row->rev >= sums->from &&
        survives_compaction(sums, row->seq, row->rev, row->number, row->key)) {
        sums->parts[(row->rev - sums->from) / kv_sums_width(sums->from, sums->to)] +=
            row->hash;
    }
    sums->seq = row->seq;
    return true;
}

/* Adds rows after sums->seq. Returns false if more remain or a prefetch is pending. */
static bool add_rows(struct kv_sums *sums)
{
    struct history_cursor cursor = history_follow(sums->kv, sums->seq, false);
    bool more = true;
    size_t bytes = 0;
    struct row row;

    for (int n = 0; more && n < LIMIT_SUM_ROWS && bytes < LIMIT_RANGE_BYTES &&
                    history_next(&cursor, &row);
         n++) {
        more = add_row(sums, &row);
        bytes += row.key.len;
    }
    history_end(&cursor);
    return !more || cursor.at_end;
}

bool kv_sums_step(struct kv_sums *sums)
{
    struct kv *kv = sums->kv;
    bool finished = false;

    if (kv->dead || kv_sums_awaits_disk(sums)) {
        return false;
    }
    if (kv->meta.compact_revision > sums->compacted || kv->storage != sums->state) {
        int64_t compacted = kv->meta.compact_revision;

        compacted = compacted > sums->compacted ? compacted : sums->compacted;
        *sums = sums_of(kv, sums->from, sums->to, compacted);
    }
    cold_begin(kv);
    if (sums->seq < 0) {
        int64_t seq = first_row(kv, sums->from);

        sums->seq = cold_has_deferred(kv) ? -1 : seq;
    }
    if (sums->seq >= 0) {
        finished = add_rows(sums);
    }
    sums->awaits = cold_end(kv);
    return finished && sums->awaits == 0 && !kv->dead;
}

bool kv_sums_awaits_disk(const struct kv_sums *sums)
{
    return !cold_is_finished(sums->kv, sums->awaits);
}

struct kv_sums *kv_sums_begin(struct kv *kv, int64_t from, int64_t to, int64_t compacted)
{
    struct kv_sums *sums = mem_alloc(sizeof(*sums));

    *sums = sums_of(kv, from, to, compacted);
    return sums;
}

void kv_sums_take(struct kv_sums *sums, int64_t *compacted, uint64_t parts[KV_SUMS_PARTS])
{
    *compacted = sums->compacted;
    memcpy(parts, sums->parts, sizeof(sums->parts));
    free(sums);
}

void kv_sums_close(struct kv_sums *sums)
{
    free(sums);
}

/* ---- HashKV ---- */

struct hashing {
    struct kv_scan base;
    struct kv_sums sums;
    struct reply reply;
    bool is_current; /* the request names no revision */
};

static ProtobufCMessage *build_response(struct hashing *hashing)
{
    const struct kv_sums *sums = &hashing->sums;
    Etcdserverpb__HashKVResponse *res =
        reply_message(&hashing->reply, &etcdserverpb__hash_kvresponse__descriptor);
    uint64_t sum = 0;

    for (size_t i = 0; i < KV_SUMS_PARTS; i++) {
        sum += sums->parts[i];
    }
    if (res != NULL) {
        res->header = reply_header(&hashing->reply, sums->kv->meta.revision);
        res->hash = (uint32_t)XXH3_64bits(&sum, sizeof(sum));
        res->compact_revision = sums->compacted;
        res->hash_revision = sums->to;
    }
    return (ProtobufCMessage *)res;
}

static int step(struct kv_scan *base, enum api_status *status, ProtobufCMessage **out)
{
    struct hashing *hashing = container_of(base, struct hashing, base);
    struct kv *kv = hashing->sums.kv;

    if (hashing->is_current && hashing->sums.to < kv->meta.compact_revision) {
        hashing->sums = sums_of(kv, 0, kv->meta.revision, kv->meta.compact_revision);
    }
    *status = kv->dead ? API_CORRUPT : range_check_revision(kv, hashing->sums.to);
    if (*status != API_OK) {
        return 1;
    }
    if (!kv_sums_step(&hashing->sums)) {
        base->awaits = hashing->sums.awaits;
        return 0;
    }
    *out = build_response(hashing);
    return 1;
}

static void nothing_to_free(struct kv_scan *base)
{
}

enum api_status kv_hash(struct kv *kv, int64_t revision, struct arena *arena,
                        ProtobufCMessage **out, struct kv_scan **scan)
{
    struct hashing *hashing = arena_zero(arena, sizeof(*hashing));
    enum api_status status = API_OK;

    *hashing = (struct hashing){
        .base = {.kv = kv, .step = step, .close = nothing_to_free},
        .sums = sums_of(kv, 0, revision > 0 ? revision : kv->meta.revision,
                        kv->meta.compact_revision),
        .reply = reply_for(arena),
        .is_current = revision <= 0,
    };
    if (step(&hashing->base, &status, out) == 0) {
        *scan = &hashing->base;
    }
    return status;
}
