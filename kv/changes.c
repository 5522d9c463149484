/* The changes of a range, the newest first, with whose doing they were.
 *
 * Happy path: WALK visits the keys of the range in the index and gathers the rows of
 * their versions, of which only the newest stay, as many as a reply may have and one;
 * FETCH reads those from the history. Between pages the index may change: where the walk
 * goes on is a name, and what is newer than the revision asked for does not count. When
 * compaction moved on meanwhile, all begins anew, for gathered rows may be gone.
 *
 * What can fail: a revision that is in the future or compacted. */
#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"
#include "kv/kv_private.h"
#include "kv/range.h"
#include "kv/reply.h"
#include "kv/scan.h"
#include "kv/span.h"
#include "kv/sqlite/history.h"

#define GATHERED_MAX (4 * LIMIT_CHANGES) /* rows, before the older ones are dropped */

struct changes {
    struct kv_scan base;
    const Kvd__V1__ChangesRequest *req;
    struct reply reply;
    struct span span;
    int64_t rev;       /* nothing newer */
    int64_t before;    /* rows from here on do not count */
    int64_t compacted; /* compact revision when the walk began */
    bool walked;
    struct slice next; /* key where the walk goes on */
    int64_t *rows;     /* gathered: GATHERED_MAX have room */
    size_t n;
    size_t max;     /* of changes in the reply */
    int64_t oldest; /* rows before it are not among the newest */
    size_t bytes;   /* of the reply's keys and values */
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
static void drop_older(struct changes *changes)
{
    qsort(changes->rows, changes->n, sizeof(changes->rows[0]), newest_first);
    if (changes->n > changes->max) {
        changes->n = changes->max + 1;
        changes->oldest = changes->rows[changes->max];
    }
}

static void gather(struct changes *changes, int64_t row)
{
    if (changes->n == GATHERED_MAX) {
        drop_older(changes);
    }
    changes->rows[changes->n++] = row;
}

static void gather_key(struct changes *changes, const struct key *key)
{
    struct version version;
    int64_t row;

    if (!key_at(key, changes->rev, &version)) {
        return;
    }
    if (changes->req->current) {
        if (version.number != 0 && version.seq < changes->before &&
            (!changes->req->leased || version.lease != 0)) {
            gather(changes, version.seq);
        }
        return;
    }
    row = version.seq < changes->before ? version.seq + 1 : changes->before;
    while ((row = key_row_before(key, row, changes->compacted)) > changes->oldest) {
        gather(changes, row);
    }
}

static void begin_walk(struct changes *changes)
{
    changes->compacted = changes->base.kv->meta.compact_revision;
    changes->walked = false;
    changes->next = changes->span.from;
    changes->n = 0;
    changes->oldest = 0;
    changes->bytes = 0;
    changes->res = NULL;
}

/* False when the page is used up. */
static bool walk(struct changes *changes)
{
    const struct index *index = &changes->base.kv->index;
    size_t left = LIMIT_RANGE_WALK;
    struct index_place place;
    struct key *key = index_first(index, &changes->span, changes->next, &place);

    for (; key != NULL; key = index_next(index, &changes->span, &place)) {
        if (left-- == 0) {
            changes->next = api_slice(reply_bytes(&changes->reply, key_name(key)));
            return false;
        }
        gather_key(changes, key);
    }
    drop_older(changes);
    changes->walked = true;
    return true;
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
        changes->res->changes =
            reply_alloc(reply, changes->n * sizeof(changes->res->changes[0]));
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
           changes->res->n_changes < changes->n && !is_full(changes)) {
        int64_t seq = changes->rows[changes->res->n_changes];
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
    if ((!changes->walked && !walk(changes)) || !fetch_shortly(changes)) {
        return 0;
    }
    *status = kv->dead                   ? API_CORRUPT
              : changes->reply.too_large ? API_RESPONSE_TOO_LARGE
                                         : API_OK;
    if (*status == API_OK) {
        if (changes->res->n_changes == changes->n) {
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

    free(changes->rows);
    changes->rows = NULL;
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
        .rows = mem_alloc(GATHERED_MAX * sizeof(changes->rows[0])),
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
