/* Watches that are behind: reading the history until they meet the present.
 *
 * Happy path: rows follow from where the watch stopped. If few keys of its range have
 * changed, the index lists their versions, which are merged in the order of their rows.
 * If many have, their rows are first marked in a bitmap (watch_marks.h). Without memory
 * for that, or where it costs less, all rows are walked. All three give the same events,
 * and each can continue where another stopped. What lies in the range is encoded and
 * gathered until the batch is full or the turn's rows are used up; the watch moves behind
 * the last whole revision. At the last row of all it waits for news like any other.
 *
 * A watch first tries a short read, which delivers all that it has missed or nothing.
 * Short reads have their own budget and memory, so that a watch which has missed little,
 * such as that of a lock, never waits for the backlogs of others.
 *
 * A revision that is longer than the turn's rows stays gathered (reading.watch), and the
 * next pull goes on with it. What can fail: compaction has passed the watch; SQLite,
 * which is fatal. */
#include <inttypes.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "base/rare_path.h"
#include "kv/kv_private.h"
#include "kv/sqlite/history.h"
#include "kv/watch/watch_encode.h"
#include "kv/watch/watch_marks.h"

/* What ended the reading of a pull. */
enum stop { STOP_END, STOP_FULL, STOP_BUDGET, STOP_TOO_LARGE, STOP_FAILED };

#define MERGED_KEYS      1024 /* at most, because each pull visits all of them */
#define WALKS_PER_SEARCH 16   /* pulls that walk after a search was in vain */
#define WINDOW_FACTOR    4    /* times MERGED_KEYS: fewer rows are walked, not marked */
#define BYTES_PER_ROW    (LIMIT_WATCH_ROW_BYTES / LIMIT_WATCH_ROWS)
#define SHORT_ROWS       32
#define SHORT_BYTES      (SHORT_ROWS * BYTES_PER_ROW)

static void charge(size_t *left, size_t n)
{
    *left -= u64_min(n, *left);
}

static size_t cost_in_rows(const struct index_search *search)
{
    return 1 + search->n_examined / WATCH_SLOTS_PER_ROW;
}

/* ---- rows ---- */

/* The next row belongs to rev: does it end a revision, and with it the batch? What comes
 * behind the store's revision is a part of a command that is under way. */
static bool batch_ends(const struct kv *kv, struct watch_reading *r, int64_t rev)
{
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

static bool add_event(struct kv *kv, struct watch_reading *r, const struct row *row,
                      const struct row *old)
{
    struct watch_event event = {.body.len = encode_body_size(row),
                                .prev.len = old != NULL ? encode_prev_size(old) : 0};
    size_t len = event.body.len + event.prev.len;
    size_t size = watch_event_size(&event);
    size_t max =
        kv->watches.batch_max != 0 ? kv->watches.batch_max : LIMIT_RESPONSE_BYTES;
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
    charge(&r->bytes_left, len);
    return true;
}

/* A row of the watch's range. When the one before it is not in memory
 * (cold_has_deferred), nothing was done. */
static bool take_row(struct kv *kv, struct watch_reading *r, const struct watch *watch,
                     const struct row *row)
{
    struct row old;
    bool with_prev;
    bool fits = true;

    DCHECK(row->rev >= watch->next);
    with_prev = (watch->flags & WATCH_PREV_KV) != 0 && watch_find_prev(kv, row, &old);
    if (!cold_has_deferred(kv)) {
        fits = add_event(kv, r, row, with_prev ? &old : NULL);
    }
    history_release_old(kv);
    return fits;
}

/* Only the rows that the watch wants are read whole, and verified. */
static enum stop visit_row(struct kv *kv, struct watch_reading *r,
                           const struct watch *watch, const struct row *head,
                           bool is_wanted)
{
    struct row row;

    if (batch_ends(kv, r, head->rev)) {
        return STOP_FULL;
    }
    if (is_wanted) {
        if (!history_read_exactly(kv, head->key, head->seq, &row)) {
            return cold_has_deferred(kv) ? STOP_BUDGET : STOP_FAILED;
        }
        if (!take_row(kv, r, watch, &row)) {
            return STOP_TOO_LARGE;
        }
        if (cold_has_deferred(kv)) {
            return STOP_BUDGET;
        }
    }
    r->seq = head->seq;
    charge(&r->rows_left, 1);
    return STOP_END;
}

/* ---- few changed keys: by merging their versions ---- */

/* Restores the order of a heap whose first element has the lowest row. */
static void sift_down(struct key_change *heap, size_t n, size_t at)
{
    struct key_change moved = heap[at];

    for (size_t child = 2 * at + 1; child < n; child = 2 * at + 1) {
        child += child + 1 < n && heap[child + 1].seq < heap[child].seq;
        if (moved.seq < heap[child].seq) {
            break;
        }
        heap[at] = heap[child];
        at = child;
    }
    heap[at] = moved;
}

static enum stop merge_keys(struct kv *kv, struct watch_reading *r,
                            const struct watch *watch, const struct index_search *search)
{
    struct key_change heap[MERGED_KEYS];
    size_t n = 0;

    for (size_t i = 0; i < search->n; i++) {
        n += key_change_after(search->keys[i], watch->next, r->seq, &heap[n]);
    }
    for (size_t i = n / 2; i-- > 0;) {
        sift_down(heap, n, i);
    }
    while (n > 0 && !is_used_up(r)) {
        const struct key_change first = heap[0];
        const struct row head = {
            .seq = first.seq, .rev = first.rev, .key = key_name(first.key)};
        enum stop stop =
            visit_row(kv, r, watch, &head, !watch_drops(watch, first.is_delete));

        if (stop != STOP_END) {
            return stop;
        }
        if (!key_change_after(first.key, first.rev, first.seq, &heap[0])) {
            heap[0] = heap[--n];
        }
        sift_down(heap, n, 0);
    }
    return n == 0 ? STOP_END : STOP_BUDGET;
}

/* ---- without the index: by walking over all rows ---- */

static bool wants_row(const struct watch *watch, const struct row *head)
{
    const struct span *span = &watch->spot->span;

    return slice_cmp(head->key, span->from) >= 0 && !span_ends_before(span, head->key) &&
           !watch_drops(watch, head->number == 0);
}

/* Finds the row after which a new watch begins. False: the search was deferred. */
static bool find_start(struct kv *kv, struct watch_reading *r, const struct watch *watch)
{
    if (r->seq == 0) {
        int64_t before = history_before(kv, watch->next);

        if (cold_has_deferred(kv)) {
            return false;
        }
        r->seq = r->whole_seq = before;
    }
    return true;
}

static enum stop walk_rows(struct kv *kv, const struct watch *watch, size_t rows_max)
{
    struct watch_reading *r = &kv->watches.reading;
    enum stop stop = STOP_END;
    struct history_cursor cursor;
    struct row row;

    if (!find_start(kv, r, watch)) {
        return STOP_BUDGET;
    }
    cursor = history_follow(kv, r->seq, false);
    while (stop == STOP_END && !is_used_up(r) && rows_max-- > 0 &&
           history_next(&cursor, &row)) {
        stop = visit_row(kv, r, watch, &row, wants_row(watch, &row));
    }
    history_end(&cursor);
    if (kv->dead) {
        return STOP_FAILED;
    }
    return stop == STOP_END && !cursor.at_end ? STOP_BUDGET : stop;
}

/* ---- many changed keys: by marking their rows ---- */

/* Compaction removes a row of the compact revision if that revision changed the key
 * again. Any other missing row is damage. */
static enum stop visit_marked(struct kv *kv, struct watch_reading *r,
                              const struct watch *watch, int64_t seq)
{
    bool may_be_gone = i64_max(watch->next, r->rev) <= kv->meta.compact_revision;
    struct row row;

    if (history_read_at(kv, seq, may_be_gone, &row)) {
        if (!wants_row(watch, &row)) {
            kv_fail_damaged(
                kv,
                "row %" PRId64
                " of the history does not match the key index; re-seed this member",
                seq);
            return STOP_FAILED;
        }
        if (batch_ends(kv, r, row.rev)) {
            return STOP_FULL;
        }
        if (!take_row(kv, r, watch, &row)) {
            return STOP_TOO_LARGE;
        }
    }
    if (kv->dead || cold_has_deferred(kv)) {
        return kv->dead ? STOP_FAILED : STOP_BUDGET;
    }
    r->seq = seq;
    charge(&r->rows_left, 1);
    return STOP_END;
}

static enum stop follow_marks(struct kv *kv, struct watch_reading *r, struct watch *watch)
{
    const struct watch_marks *marks = watch->marks;
    enum stop stop = STOP_END;

    while (marks->state == WATCH_MARKS_FILLING && !is_used_up(r)) {
        charge(&r->rows_left, watch_marks_fill(kv, watch));
    }
    if (marks->state == WATCH_MARKS_ABANDONED) {
        watch->n_walks = WALKS_PER_SEARCH +
                         (uint32_t)((marks->last - marks->after) / LIMIT_WATCH_ROWS);
        watch_marks_drop(kv, watch);
        return STOP_BUDGET;
    }
    while (stop == STOP_END && !is_used_up(r)) {
        int64_t seq = watch_marks_next(marks, r->seq);

        if (seq == 0) {
            /* The row after the window shows whether the last revision is complete. */
            RARE_PATH_IF(marks->last < kv->meta.seq, "a watch reads past its bitmap");
            r->seq = marks->last;
            return walk_rows(kv, watch, 1);
        }
        stop = visit_marked(kv, r, watch, seq);
    }
    return stop == STOP_END ? STOP_BUDGET : stop;
}

/* ---- a pull ---- */

/* Changed keys that are scattered over a large index cost much to find again for each
 * pull. That is in vain where their rows lie close together. */
static bool is_walk_cheaper(const struct index_search *search, int64_t rows_passed)
{
    size_t cost = cost_in_rows(search);

    return cost >= LIMIT_WATCH_ROWS / 4 &&
           rows_passed <= (int64_t)cost + LIMIT_WATCH_ROWS;
}

/* The search is charged last, so that even a costly one is followed by some rows. */
static enum stop read_backlog(struct kv *kv, struct watch *watch)
{
    struct watch_reading *r = &kv->watches.reading;
    const struct key *keys[MERGED_KEYS];
    size_t max = kv->watches.merged_keys != 0 ? kv->watches.merged_keys : MERGED_KEYS;
    struct index_search search = {.rev = watch->next, .max = max, .keys = keys};
    enum stop stop;

    if (watch->marks != NULL && !watch_marks_cover(kv, watch->marks, r->seq)) {
        watch_marks_drop(kv, watch);
    }
    if (watch->marks == NULL && watch->n_walks == 0 &&
        !index_find_changed(&kv->index, &watch->spot->span, &search)) {
        if (!find_start(kv, r, watch)) {
            return STOP_BUDGET;
        }
        watch->marks = watch_marks_new(kv, r->seq, WINDOW_FACTOR * max);
        watch->n_walks = watch->marks == NULL ? WALKS_PER_SEARCH : 0;
    }
    if (watch->marks != NULL) {
        stop = follow_marks(kv, r, watch);
    } else if (watch->n_walks > 0) {
        watch->n_walks--;
        stop = walk_rows(kv, watch, SIZE_MAX);
    } else {
        int64_t from = r->seq;

        stop = merge_keys(kv, r, watch, &search);
        watch->n_walks = is_walk_cheaper(&search, r->seq - from) ? WALKS_PER_SEARCH : 0;
    }
    charge(&r->rows_left, cost_in_rows(&search));
    return stop;
}

static void begin_reading(struct watch_reading *r, const struct watch *watch)
{
    gather_begin(&r->gather);
    watch_blocks_close(&r->blocks);
    r->rev = 0;
    r->seq = (int64_t)watch->place;
    r->whole_seq = r->seq;
    r->whole_rev = watch->next - 1;
}

/* All that there is has been read. Of a command that is under way nothing has happened in
 * the range so far. */
static enum watch_news caught_up(struct kv *kv, struct watch_reading *r,
                                 struct watch *watch, struct watch_batch *out)
{
    gather_end_revision(&r->gather);
    watch->next = kv->meta.revision + 1;
    watch->has_backlog = false;
    watch->n_walks = 0;
    watch_marks_drop(kv, watch);
    watch_move(kv, watch, WATCH_WAITING);
    *out = gather_batch(&r->gather, kv->meta.revision);
    out->blocks = &r->blocks;
    return out->n > 0 ? WATCH_EVENTS : WATCH_NOTHING;
}

/* Returns true if all that the watch has missed is gathered. Otherwise the watch has not
 * moved: it has a backlog, or must try again in a later turn. */
static bool read_short(struct kv *kv, struct watch *watch)
{
    struct watches *all = &kv->watches;
    struct watch_reading *r = &all->short_read;
    const struct key *keys[SHORT_ROWS];
    struct index_search search = {.rev = watch->next, .max = SHORT_ROWS, .keys = keys};
    bool is_complete;

    if (all->short_rows_left == 0 || !cold_is_finished(kv, r->awaits)) {
        return false;
    }
    begin_reading(r, watch);
    r->rows_left = SHORT_ROWS;
    r->bytes_left = SHORT_BYTES;
    cold_begin(kv);
    is_complete = index_find_changed(&kv->index, &watch->spot->span, &search) &&
                  merge_keys(kv, r, watch, &search) == STOP_END;
    r->awaits = cold_end(kv);
    charge(&all->short_rows_left, cost_in_rows(&search) + SHORT_ROWS - r->rows_left +
                                      r->gather.bytes / BYTES_PER_ROW);
    if (!is_complete) {
        watch->has_backlog = r->awaits == 0;
        watch_blocks_close(&r->blocks);
    }
    return is_complete;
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
    if (!watch->has_backlog && read_short(kv, watch)) {
        return caught_up(kv, &kv->watches.short_read, watch, out);
    }
    if (!watch->has_backlog || watch_budget_is_spent(kv) ||
        (r->watch != NULL && r->watch != watch)) {
        return WATCH_AGAIN;
    }
    if (r->watch == NULL) {
        begin_reading(r, watch);
    }
    r->watch = NULL;
    cold_begin(kv);
    stop = read_backlog(kv, watch);
    r->awaits = cold_end(kv);
    switch (stop) {
    case STOP_END:
        return caught_up(kv, r, watch, out);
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
    kv->watches.batch_max = bytes;
}

void watch_set_mark_bytes(struct kv *kv, size_t bytes)
{
    kv->watches.mark_bytes_max = bytes;
}

void watch_set_merged_keys(struct kv *kv, size_t n)
{
    CHECK(n <= MERGED_KEYS);
    kv->watches.merged_keys = n;
}

bool watch_awaits_disk(const struct kv *kv)
{
    return !cold_is_finished(kv, kv->watches.reading.awaits) ||
           !cold_is_finished(kv, kv->watches.short_read.awaits);
}

bool watch_budget_is_spent(const struct kv *kv)
{
    const struct watch_reading *r = &kv->watches.reading;

    return is_used_up(r) || !cold_is_finished(kv, r->awaits);
}

void watch_begin_turn(struct kv *kv)
{
    kv->watches.reading.rows_left = LIMIT_WATCH_ROWS;
    kv->watches.reading.bytes_left = LIMIT_WATCH_ROW_BYTES;
    kv->watches.short_rows_left = LIMIT_WATCH_ROWS;
}
