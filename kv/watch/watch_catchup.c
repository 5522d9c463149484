/* Watches that are behind: reading the history until they meet the present.
 *
 * Happy path: rows follow from where the watch stopped; a single key's come from the
 * versions that the index knows, a range's by walking over all rows. What lies in the
 * range is encoded and gathered until the batch is full or the turn's rows are used up;
 * the watch moves behind the last whole revision. At the last row of all it waits for
 * news like any other.
 *
 * A revision that is longer than the turn's rows stays gathered (reading.watch), and the
 * next pull goes on with it. What can fail: compaction has passed the watch; SQLite,
 * which is fatal. */
#include "base/check.h"
#include "base/limits.h"
#include "kv/kv_private.h"
#include "kv/sqlite/history.h"
#include "kv/watch/watch_encode.h"

/* What ended the reading of a pull. */
enum stop { STOP_END, STOP_FULL, STOP_BUDGET, STOP_TOO_LARGE, STOP_FAILED };

#define LOOK_COST 8 /* rows that can be read while the index is asked about a range */

static void charge(struct watch_reading *r, size_t rows)
{
    r->rows_left -= rows < r->rows_left ? rows : r->rows_left;
}

/* ---- rows ---- */

/* The next row belongs to rev: does it end a revision, and with it the batch? What comes
 * behind the store's revision is a part of a command that is under way. */
static bool batch_ends(struct kv *kv, int64_t rev)
{
    struct watch_reading *r = &kv->watches.reading;

    if (rev == r->rev) {
        return false;
    }
    gather_end_revision(&r->gather);
    r->whole_seq = r->seq;
    r->whole_rev = rev - 1;
    if (gather_full(&r->gather) || rev > kv->meta.revision) {
        return true;
    }
    r->rev = rev;
    return false;
}

static bool is_used_up(const struct watch_reading *r)
{
    return r->rows_left == 0 || r->bytes_left == 0;
}

static bool add_event(struct kv *kv, const struct row *row, const struct row *old)
{
    struct watch_reading *r = &kv->watches.reading;
    struct watch_event event = {.body.len = encode_body_size(row),
                                .prev.len = old != NULL ? encode_prev_size(old) : 0};
    size_t len = event.body.len + event.prev.len;
    size_t size = watch_event_size(&event);
    size_t max = r->batch_max != 0 ? r->batch_max : LIMIT_RESPONSE_BYTES;
    uint8_t *bytes =
        r->gather.bytes + size + KIB < max ? watch_blocks_add(&r->blocks, size) : NULL;

    if (bytes == NULL) {
        return false;
    }
    bytes = encode_head(len, bytes);
    event.body.ptr = bytes;
    event.prev.ptr = bytes + event.body.len;
    encode_body(row, bytes);
    if (old != NULL) {
        encode_prev(old, bytes + event.body.len);
    }
    gather_add(&r->gather, &event);
    r->bytes_left -= len < r->bytes_left ? len : r->bytes_left;
    return true;
}

/* A row of the watch's range. When the one before it is not in memory
 * (cold_has_deferred), nothing was done. */
static bool take_row(struct kv *kv, const struct watch *watch, const struct row *row)
{
    struct row old;
    bool with_prev;
    bool fits = true;

    DCHECK(row->rev >= watch->next);
    if (watch_drops(watch, row->number == 0)) {
        return true;
    }
    with_prev = (watch->flags & WATCH_PREV_KV) != 0 && watch_find_prev(kv, row, &old);
    if (!cold_has_deferred(kv)) {
        fits = add_event(kv, row, with_prev ? &old : NULL);
    }
    history_release_old(kv);
    return fits;
}

/* ---- a single key: by the versions in the index ---- */

static enum stop read_key(struct kv *kv, const struct watch *watch)
{
    struct watch_reading *r = &kv->watches.reading;
    const struct key *key = index_find(&kv->index, watch->spot->span.from);
    int64_t seq;

    charge(r, 1);
    while (key != NULL && (seq = key_row_after(key, watch->next, r->seq)) != 0) {
        struct row row;
        bool fits = true;

        if (is_used_up(r)) {
            return STOP_BUDGET;
        }
        if (!history_read_whole(kv, key_name(key), seq, &row)) {
            history_release(kv);
            return cold_has_deferred(kv) ? STOP_BUDGET : STOP_FAILED;
        }
        charge(r, 1);
        if (batch_ends(kv, row.rev)) {
            history_release(kv);
            return STOP_FULL;
        }
        fits = take_row(kv, watch, &row);
        history_release(kv);
        if (cold_has_deferred(kv)) {
            return STOP_BUDGET;
        }
        r->seq = seq;
        if (!fits) {
            return STOP_TOO_LARGE;
        }
    }
    return STOP_END;
}

/* ---- a range: by walking over all rows ---- */

static bool lies_in(const struct span *span, struct slice name)
{
    return slice_cmp(name, span->from) >= 0 && !span_ends_before(span, name);
}

/* head has no value. Only rows of the range are read whole, and verified. */
static enum stop visit_row(struct kv *kv, const struct watch *watch,
                           const struct row *head)
{
    struct watch_reading *r = &kv->watches.reading;
    struct row row;

    if (batch_ends(kv, head->rev)) {
        return STOP_FULL;
    }
    if (lies_in(&watch->spot->span, head->key) &&
        !watch_drops(watch, head->number == 0)) {
        if (!history_read_exactly(kv, head->key, head->seq, &row)) {
            return cold_has_deferred(kv) ? STOP_BUDGET : STOP_FAILED;
        }
        if (!take_row(kv, watch, &row)) {
            return STOP_TOO_LARGE;
        }
        if (cold_has_deferred(kv)) {
            return STOP_BUDGET;
        }
    }
    r->seq = head->seq;
    charge(r, 1);
    return STOP_END;
}

static enum stop walk_rows(struct kv *kv, const struct watch *watch)
{
    struct watch_reading *r = &kv->watches.reading;
    enum stop stop = STOP_END;
    struct history_cursor cursor;
    struct row row;

    if (r->seq == 0) {
        int64_t before = history_before(kv, watch->next);

        if (cold_has_deferred(kv)) {
            return STOP_BUDGET;
        }
        r->seq = r->whole_seq = before;
    }
    cursor = history_follow(kv, r->seq, false);
    while (stop == STOP_END && !is_used_up(r) && history_next(&cursor, &row)) {
        stop = visit_row(kv, watch, &row);
    }
    history_end(&cursor);
    if (kv->dead) {
        return STOP_FAILED;
    }
    return stop == STOP_END && !cursor.at_end ? STOP_BUDGET : stop;
}

/* Most ranges are quiet most of the time, which the index knows. */
static enum stop read_range(struct kv *kv, const struct watch *watch)
{
    charge(&kv->watches.reading, LOOK_COST);
    if (index_newest(&kv->index, &watch->spot->span) < watch->next) {
        return STOP_END;
    }
    return walk_rows(kv, watch);
}

/* ---- a pull ---- */

static void begin_reading(struct kv *kv, struct watch *watch)
{
    struct watch_reading *r = &kv->watches.reading;

    gather_begin(&r->gather);
    watch_blocks_close(&r->blocks);
    r->rev = 0;
    r->seq = (int64_t)watch->place;
    r->whole_seq = r->seq;
    r->whole_rev = watch->next - 1;
}

/* All that there is has been read. Of a command that is under way nothing has happened in
 * the range so far. */
static enum watch_news caught_up(struct kv *kv, struct watch *watch,
                                 struct watch_batch *out)
{
    struct watch_gather *gather = &kv->watches.reading.gather;

    gather_end_revision(gather);
    watch->next = kv->meta.revision + 1;
    watch_move(kv, watch, WATCH_WAITING);
    *out = gather_batch(gather, kv->meta.revision);
    out->blocks = &kv->watches.reading.blocks;
    return out->n > 0 ? WATCH_EVENTS : WATCH_NOTHING;
}

/* There is more to read, in a later turn or after this batch. */
static enum watch_news stopped(struct kv *kv, struct watch *watch,
                               struct watch_batch *out)
{
    struct watch_reading *r = &kv->watches.reading;

    if (r->gather.whole > 0) {
        watch->next = r->whole_rev + 1;
        watch->place = (uint64_t)r->whole_seq;
        *out = gather_batch(&r->gather, r->whole_rev);
        out->blocks = &r->blocks;
        return WATCH_EVENTS;
    }
    watch->next = r->rev > watch->next ? r->rev : watch->next;
    watch->place = (uint64_t)r->seq;
    r->watch = r->gather.n > 0 ? watch : NULL;
    return WATCH_AGAIN;
}

/* A later pull reads the revision again from its first row. */
static enum watch_news discard(struct kv *kv, struct watch *watch)
{
    struct watch_reading *r = &kv->watches.reading;

    watch->place = (uint64_t)r->whole_seq;
    gather_begin(&r->gather);
    watch_blocks_close(&r->blocks);
    return WATCH_TOO_LARGE;
}

void watch_stop_reading(struct kv *kv, const struct watch *watch)
{
    if (kv->watches.reading.watch == watch) {
        kv->watches.reading.watch = NULL;
        watch_blocks_close(&kv->watches.reading.blocks);
    }
}

enum watch_news watch_catch_up(struct kv *kv, struct watch *watch,
                               struct watch_batch *out)
{
    struct watch_reading *r = &kv->watches.reading;
    enum stop stop;

    if (watch->next < kv->meta.compact_revision) {
        watch_stop_reading(kv, watch);
        return WATCH_COMPACTED;
    }
    if (watch->next > kv->meta.revision && !kv_is_whole(kv)) {
        return WATCH_AGAIN;
    }
    if (is_used_up(r) || watch_awaits_disk(kv) ||
        (r->watch != NULL && r->watch != watch)) {
        return WATCH_AGAIN;
    }
    if (r->watch == NULL) {
        begin_reading(kv, watch);
    }
    r->watch = NULL;
    cold_begin(kv);
    stop = watch->spot->span.single ? read_key(kv, watch) : read_range(kv, watch);
    r->awaits = cold_end(kv);
    switch (stop) {
    case STOP_END:
        return caught_up(kv, watch, out);
    case STOP_FULL:
    case STOP_BUDGET:
        return stopped(kv, watch, out);
    case STOP_TOO_LARGE:
        return r->gather.whole > 0 ? stopped(kv, watch, out) : discard(kv, watch);
    case STOP_FAILED:
        break;
    }
    return WATCH_AGAIN;
}

void watch_set_batch_max(struct kv *kv, size_t bytes)
{
    kv->watches.reading.batch_max = bytes;
}

bool watch_awaits_disk(const struct kv *kv)
{
    return !cold_is_finished(kv, kv->watches.reading.awaits);
}

void watch_begin_turn(struct kv *kv)
{
    kv->watches.reading.rows_left = LIMIT_WATCH_ROWS;
    kv->watches.reading.bytes_left = LIMIT_WATCH_ROW_BYTES;
}
