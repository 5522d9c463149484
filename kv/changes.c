/* The changes of a range, the newest first, with whose doing they were.
 *
 * Happy path: WALK visits the keys of the range in the index and gathers the rows of
 * their versions, of which only the newest stay, as many as a reply may have and one;
 * FETCH reads those from the history. Between pages the index may change: where the walk
 * goes on is a name, and what is newer than the revision asked for does not count. When
 * compaction moved on meanwhile, all begins anew, for gathered rows may be gone.
 *
 * Walking a large range for each reply would make a whole log quadratic. So the walk
 * alternates with a SEARCH of the history, backward from the newest row that counts. Both
 * find the same rows, and the first to finish supplies them.
 *
 * What can fail: a revision that is in the future or compacted. */
#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/range.h"
#include "kv/reply.h"
#include "kv/scan.h"
#include "kv/span.h"
#include "kv/sqlite/history.h"

#define GATHERED_MAX (4 * LIMIT_CHANGES) /* rows, before the older ones are dropped */
#define SEARCH_ROWS  (LIMIT_CHANGES + 1) /* read in one turn */

/* The newest rows that were found so far. */
struct gathered {
    int64_t *rows; /* capacity: GATHERED_MAX */
    size_t n;
    int64_t oldest; /* rows before it are not among the newest */
};

/* Rows can only be read forward, so the search goes back in windows that double. */
struct search {
    int64_t after; /* the window is (after, last] */
    int64_t last;
    int64_t seq;    /* of the last row that was read */
    bool abandoned; /* so the walk must finish */
    struct gathered found;
};

struct changes {
    struct kv_scan base;
    const Kvd__V1__ChangesRequest *req;
    struct reply reply;
    struct span span;
    int64_t rev;       /* nothing newer */
    int64_t before;    /* rows from here on do not count */
    int64_t compacted; /* compact revision when the walk began */
    struct slice next; /* key where the walk goes on */
    struct gathered walked;
    struct search search;
    bool searches_next;
    const struct gathered *result; /* NULL until the walk or the search has finished */
    size_t max;                    /* of changes in the reply */
    size_t bytes;                  /* of the reply's keys and values */
    Kvd__V1__ChangesResponse *res;
};

/* ---- gathering ---- */

static int newest_first(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;

    return (x < y) - (x > y);
}

/* Keeps the newest, and one more: so it is known whether there are more. */
static void drop_older(struct gathered *found, size_t max)
{
    qsort(found->rows, found->n, sizeof(found->rows[0]), newest_first);
    if (found->n > max) {
        found->n = max + 1;
        found->oldest = found->rows[max];
    }
}

static void gather(struct gathered *found, size_t max, int64_t row)
{
    if (found->n == GATHERED_MAX) {
        drop_older(found, max);
    }
    if (row > found->oldest) {
        found->rows[found->n++] = row;
    }
}

static void finish_with(struct changes *changes, struct gathered *found)
{
    drop_older(found, changes->max);
    changes->result = found;
}

/* The key's row for a request of current versions, or 0. Only the lease of the newest
 * version is known. */
static int64_t current_row(const struct changes *changes, const struct key *key)
{
    int64_t row = key_live_row_at(key, changes->rev);
    bool is_leased = row == key->seq && key->lease != 0;

    return row < changes->before && (is_leased || !changes->req->leased) ? row : 0;
}

static void gather_key(struct changes *changes, const struct key *key)
{
    struct version version;
    int64_t row;

    if (changes->req->current) {
        gather(&changes->walked, changes->max, current_row(changes, key));
        return;
    }
    if (!key_at(key, changes->rev, &version)) {
        return;
    }
    row = version.seq < changes->before ? version.seq + 1 : changes->before;
    while ((row = key_row_before(key, row, changes->compacted)) >
           changes->walked.oldest) {
        gather(&changes->walked, changes->max, row);
    }
}

static void open_window(struct search *search, int64_t last, int64_t n_rows)
{
    search->last = last;
    search->seq = search->after = i64_max(last - n_rows, 0);
}

static void begin_walk(struct changes *changes)
{
    const struct kv *kv = changes->base.kv;

    changes->compacted = kv->meta.compact_revision;
    changes->next = changes->span.from;
    changes->walked = (struct gathered){.rows = changes->walked.rows};
    changes->search = (struct search){.found.rows = changes->search.found.rows};
    open_window(&changes->search, i64_min(changes->before - 1, kv->meta.seq),
                SEARCH_ROWS);
    changes->searches_next = false;
    changes->result = NULL;
    changes->bytes = 0;
    changes->res = NULL;
}

static void walk(struct changes *changes)
{
    const struct index *index = &changes->base.kv->index;
    size_t left = LIMIT_RANGE_WALK;
    struct index_place place;
    struct key *key = index_first(index, &changes->span, changes->next, &place);

    for (; key != NULL; key = index_next(index, &changes->span, &place)) {
        if (left-- == 0) {
            changes->next = api_slice(reply_bytes(&changes->reply, key_name(key)));
            return;
        }
        gather_key(changes, key);
    }
    finish_with(changes, &changes->walked);
}

/* Gathers the row if gather_key would. Its checksum is not verified, so only the index
 * decides. Returns false if the index lacks the row: it is compacted or damaged. */
static bool gather_row(struct changes *changes, const struct row *row)
{
    const struct key *key = index_find(&changes->base.kv->index, row->key);
    struct key_change later;

    if (key == NULL ||
        key_row_before(key, row->seq + 1, changes->compacted) != row->seq) {
        return false;
    }
    if (slice_cmp(row->key, changes->span.from) < 0 ||
        span_ends_before(&changes->span, row->key)) {
        return true;
    }
    if (changes->req->current ? current_row(changes, key) == row->seq
                              : !key_change_after(key, changes->rev + 1, 0, &later) ||
                                    later.seq > row->seq) {
        gather(&changes->search.found, changes->max, row->seq);
    }
    return true;
}

/* Does not wait for deferred reads, because the walk needs no disk. */
static void search_history(struct changes *changes)
{
    struct kv *kv = changes->base.kv;
    struct search *search = &changes->search;
    struct history_cursor cursor = history_follow(kv, search->seq, false);
    size_t left = SEARCH_ROWS;
    struct row row;

    if (search->found.rows == NULL) {
        search->found.rows = mem_alloc(GATHERED_MAX * sizeof(search->found.rows[0]));
    }
    cold_begin(kv);
    while (!search->abandoned && left-- > 0 && search->seq < search->last &&
           history_next(&cursor, &row)) {
        /* Only compaction leaves gaps; the walk reports any other missing row. */
        bool follows_gap = row.seq != search->seq + 1 && row.rev >= changes->compacted;

        search->abandoned =
            follows_gap || (row.seq <= search->last && !gather_row(changes, &row));
        search->seq = row.seq;
    }
    history_end(&cursor);
    (void)cold_end(kv);
    search->abandoned |= cursor.at_end;
    if (search->abandoned || search->seq < search->last) {
        return;
    }
    if (search->found.n > changes->max || search->after == 0) {
        finish_with(changes, &search->found);
    } else {
        open_window(search, search->after, 2 * (search->last - search->after));
    }
}

/* One turn's work. Returns whether the rows of the reply are known. */
static bool find_rows(struct changes *changes)
{
    if (changes->result != NULL) {
        return true;
    }
    if (changes->searches_next) {
        search_history(changes);
    } else {
        walk(changes);
    }
    changes->searches_next = !changes->searches_next && !changes->search.abandoned;
    return changes->result != NULL;
}

/* ---- the reply ---- */

static char *text_of(struct reply *reply, struct slice text)
{
    char *out = reply_alloc(reply, text.len + 1);

    if (out == NULL) {
        return (char *)protobuf_c_empty_string;
    }
    if (text.len > 0) {
        memcpy(out, text.ptr, text.len);
    }
    out[text.len] = '\0';
    return out;
}

static Kvd__V1__Change *change_of(struct changes *changes, const struct row *row)
{
    struct reply *reply = &changes->reply;
    Kvd__V1__Change *change = reply_message(reply, &kvd__v1__change__descriptor);
    struct version version = {.rev = row->rev,
                              .created = row->created,
                              .number = row->number,
                              .lease = row->lease};

    if (change != NULL) {
        change->kv = reply_kv(reply, row->key, &version,
                              changes->req->keys_only ? slice_of(NULL, 0) : row->value);
        change->deleted = row->number == 0;
        change->user = text_of(reply, row->author.user);
        change->address = text_of(reply, row->author.address);
        change->at_ms = row->author.at_ms;
    }
    return change;
}

static void begin_reply(struct changes *changes)
{
    struct reply *reply = &changes->reply;

    changes->res = reply_message(reply, &kvd__v1__changes_response__descriptor);
    if (changes->res != NULL) {
        changes->res->header = reply_header(reply, changes->base.kv->meta.revision);
        changes->res->compact_revision = i64_max(changes->compacted, 0);
        changes->res->changes =
            reply_alloc(reply, changes->result->n * sizeof(changes->res->changes[0]));
    }
}

/* A reply has one change at least, however long. */
static bool is_full(const struct changes *changes)
{
    return changes->res->n_changes == changes->max ||
           changes->bytes >= LIMIT_CHANGES_BYTES;
}

/* False when the page is used up. */
static bool fetch(struct changes *changes)
{
    size_t left = LIMIT_RANGE_FETCH;

    if (changes->res == NULL) {
        begin_reply(changes);
    }
    while (reply_wanted(&changes->reply) && !changes->base.kv->dead &&
           changes->res->n_changes < changes->result->n && !is_full(changes)) {
        int64_t seq = changes->result->rows[changes->res->n_changes];
        struct row row;

        if (left-- == 0 || cold_has_deferred(changes->base.kv)) {
            return false;
        }
        if (history_read_any(changes->base.kv, seq, &row)) {
            changes->res->changes[changes->res->n_changes++] = change_of(changes, &row);
            changes->res->next = seq;
            changes->bytes += row.key.len + (changes->req->keys_only ? 0 : row.value.len);
        }
        history_release(changes->base.kv);
    }
    return true;
}

static bool fetch_shortly(struct changes *changes)
{
    bool ends;

    cold_begin(changes->base.kv);
    ends = fetch(changes) && !cold_has_deferred(changes->base.kv);
    changes->base.awaits = cold_end(changes->base.kv);
    return ends;
}

/* ---- pages ---- */

/* 1: finished, good or bad; 0: the page is used up. */
static int step(struct changes *changes, enum api_status *status,
                Kvd__V1__ChangesResponse **out)
{
    struct kv *kv = changes->base.kv;

    if (changes->compacted != kv->meta.compact_revision) {
        if (changes->req->revision <= 0 && changes->rev < kv->meta.compact_revision) {
            changes->rev = kv->meta.revision;
        }
        *status = range_check_revision(kv, changes->rev);
        if (*status != API_OK) {
            return 1;
        }
        begin_walk(changes);
    }
    if (!find_rows(changes) || !fetch_shortly(changes)) {
        return 0;
    }
    *status = kv->dead                   ? API_CORRUPT
              : changes->reply.too_large ? API_RESPONSE_TOO_LARGE
                                         : API_OK;
    if (*status == API_OK) {
        if (changes->res->n_changes == changes->result->n) {
            changes->res->next = 0;
        }
        *out = changes->res;
    }
    return 1;
}

static int changes_step(struct kv_scan *base, enum api_status *status,
                        ProtobufCMessage **out)
{
    Kvd__V1__ChangesResponse *res = NULL;
    int rc = step(container_of(base, struct changes, base), status, &res);

    *out = (ProtobufCMessage *)res;
    return rc;
}

static void changes_close(struct kv_scan *base)
{
    struct changes *changes = container_of(base, struct changes, base);

    free(changes->walked.rows);
    free(changes->search.found.rows);
    changes->walked.rows = changes->search.found.rows = NULL;
}

static struct changes *changes_new(struct kv *kv, const Kvd__V1__ChangesRequest *req,
                                   struct arena *arena)
{
    bool limited = req->limit > 0 && req->limit < LIMIT_CHANGES;
    struct changes *changes = arena_zero(arena, sizeof(*changes));

    *changes = (struct changes){
        .base = {.kv = kv, .step = changes_step, .close = changes_close},
        .req = req,
        .reply = reply_for(arena),
        .span = span_of(req->key, req->range_end),
        .rev = req->revision > 0 ? req->revision : kv->meta.revision,
        .before = req->before > 0 ? req->before : INT64_MAX,
        .walked.rows = mem_alloc(GATHERED_MAX * sizeof(changes->walked.rows[0])),
        .max = limited ? (size_t)req->limit : LIMIT_CHANGES,
    };
    begin_walk(changes);
    return changes;
}

enum api_status kv_changes(struct kv *kv, const Kvd__V1__ChangesRequest *req,
                           struct arena *arena, Kvd__V1__ChangesResponse **out,
                           struct kv_scan **scan)
{
    enum api_status status =
        req->key.len == 0 ? API_EMPTY_KEY : range_check_revision(kv, req->revision);
    struct changes *changes;

    if (status != API_OK) {
        return status;
    }
    changes = changes_new(kv, req, arena);
    if (step(changes, &status, out) == 0) {
        *scan = &changes->base;
    } else {
        changes_close(&changes->base);
    }
    return status;
}
