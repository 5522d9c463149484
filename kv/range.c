/* Reads of a range at a revision, in pages.
 *
 * Happy path: WALK visits the keys of the range in the index and keeps those that live at
 * the revision and pass the filters; COUNT adds up the range when the walk ended early;
 * SORT orders the matches, which a sorted read keeps in a heap no larger than its limit;
 * MEASURE adds up the sizes of their values if the reply might be too large; FETCH reads
 * the values, many of them in the order in which they are stored (a sort by value fetches
 * while it walks). Each phase can end with the page. Between pages the index may
 * change: the scan then holds copies of names, the place to go on from is a name, and
 * versions that are visible at the pinned revision stay until compaction passes it, or
 * until the scan ends if the request names no revision (pin.h).
 *
 * What can fail: a revision that is in the future or compacted, a response that becomes
 * too large. */
#include "kv/range.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/injected.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/pin.h"
#include "kv/scan.h"
#include "kv/span.h"
#include "kv/sqlite/history.h"

#define ASK_AHEAD  64 /* rows, when a read is deferred */
#define PLACE_BITS 16 /* so many matches are put in the order of their rows at a time */
#define WINDOW     ((size_t)1 << PLACE_BITS)
#define LOOK_AHEAD ((size_t)2) /* matches, for the processor's cache */
#define DIGIT_BITS 11
#define COUNT_COST                                                                       \
    (LIMIT_RANGE_WALK / 8) /* of a page, so that a txn pays for each count */
#define SORT_COST 4        /* keys that can be walked while one is taken from the heap */
#define MATCHES_FIRST                                                                    \
    8 /* room for them: less than a kilobyte, which malloc has at hand */

/* A key that matched. */
struct match {
    struct version version;
    struct slice name; /* the index's until the page ends, then a copy */
    ProtobufCBinaryData value;
    bool copied;   /* the name, to the reply; in a sorted read name and value are on the
                      heap */
    bool in_index; /* all that is asked of it: its newest version has its lease there */
};

enum scan_phase {
    SCAN_WALK,
    SCAN_COUNT,
    SCAN_SORT,
    SCAN_MEASURE,
    SCAN_FETCH,
    SCAN_FINISHED
};

struct range_scan {
    struct kv_scan base;
    struct kv_pin pin; /* of a cursor that reads the current state */
    bool is_pinned;    /* by that or by the caller */
    const Etcdserverpb__RangeRequest *req;
    struct reply reply;
    struct span span;
    int64_t rev; /* pinned */
    int64_t header_rev;
    enum scan_phase phase;
    bool sorted;        /* not by ascending key */
    bool stops;         /* the walk may end once there are more matches than the limit */
    bool part;          /* ends with the page, and nobody counts the rest */
    bool measures;      /* see scan_reader */
    struct slice next;  /* where walk or count goes on */
    uint64_t count;     /* keys that live in the range, seen or counted */
    uint64_t n_matched; /* kept or not */
    struct match *matches;
    size_t n;
    size_t room;
    size_t n_named;          /* of the matches, so many were looked at by keep_names */
    size_t n_done;           /* of the matches, by SORT or MEASURE */
    size_t held;             /* bytes that the matches of a sorted read own */
    size_t measured;         /* bytes that the matches will add to the reply */
    uint64_t *order;         /* of the window that is fetched: row, then place in it */
    size_t n_ordered;        /* where that window ends */
    Mvccpb__KeyValue **kvs;  /* of the response, made from the matches */
    Mvccpb__KeyValue *pairs; /* to which kvs point, if fetched out of order */
    size_t n_kvs;
    struct scan_page page; /* for the next step */
};

/* ---- matches ---- */

static bool outside(int64_t rev, int64_t min, int64_t max)
{
    return (min != 0 && rev < min) || (max != 0 && rev > max);
}

static bool passes(const Etcdserverpb__RangeRequest *req, const struct version *version)
{
    return !outside(version->rev, req->min_mod_revision, req->max_mod_revision) &&
           !outside(version->created, req->min_create_revision, req->max_create_revision);
}

static bool has_filters(const Etcdserverpb__RangeRequest *req)
{
    return req->min_mod_revision != 0 || req->max_mod_revision != 0 ||
           req->min_create_revision != 0 || req->max_create_revision != 0;
}

static int compare_int(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

static int compare_target(const struct match *a, const struct match *b, int target)
{
    switch (target) {
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VERSION:
        return compare_int(a->version.number, b->version.number);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE:
        return compare_int(a->version.created, b->version.created);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD:
        return compare_int(a->version.rev, b->version.rev);
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE:
        return slice_cmp(api_slice(a->value), api_slice(b->value));
    default:
        return 0;
    }
}

/* Ties by name, in ascending order always, so that every member answers the same. */
static int compare_matches(const struct match *x, const struct match *y,
                           const Etcdserverpb__RangeRequest *req)
{
    bool by_key = req->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY;
    int by_name = slice_cmp(x->name, y->name);
    int rc = by_key ? by_name : compare_target(x, y, (int)req->sort_target);

    rc = req->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND ? -rc : rc;
    return rc != 0 ? rc : by_name;
}

static bool by_value(const struct range_scan *scan)
{
    return scan->sorted &&
           scan->req->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE;
}

/* ---- the heap of a sorted read: the match that sorts last is on top ---- */

static void heap_sink(struct range_scan *scan, size_t n, struct match match)
{
    struct match *heap = scan->matches;
    size_t i = 0;

    for (size_t child = 1; child < n; child = 2 * i + 1) {
        child += child + 1 < n &&
                 compare_matches(&heap[child + 1], &heap[child], scan->req) > 0;
        if (compare_matches(&heap[child], &match, scan->req) <= 0) {
            break;
        }
        heap[i] = heap[child];
        i = child;
    }
    heap[i] = match;
}

static void heap_push(struct range_scan *scan, struct match match)
{
    struct match *heap = scan->matches;
    size_t i = scan->n++;

    for (; i > 0 && compare_matches(&heap[(i - 1) / 2], &match, scan->req) < 0;
         i = (i - 1) / 2) {
        heap[i] = heap[(i - 1) / 2];
    }
    heap[i] = match;
}

static void own_match(struct range_scan *scan, struct match *match)
{
    uint8_t *bytes = mem_alloc(match->name.len + match->value.len);

    memcpy(bytes, match->name.ptr, match->name.len);
    if (match->value.len > 0) {
        memcpy(bytes + match->name.len, match->value.data, match->value.len);
    }
    match->name.ptr = bytes;
    match->value.data = bytes + match->name.len;
    scan->held += match->name.len + match->value.len;
}

static void free_match(struct range_scan *scan, struct match *match)
{
    scan->held -= match->name.len + match->value.len;
    free((void *)match->name.ptr);
    *match = (struct match){0};
}

static void keep_match(struct range_scan *scan, struct match match)
{
    bool is_full = scan->req->limit > 0 && scan->n == (size_t)scan->req->limit;

    if (is_full && scan->sorted &&
        compare_matches(&match, &scan->matches[0], scan->req) < 0) {
        free_match(scan, &scan->matches[0]);
        own_match(scan, &match);
        heap_sink(scan, scan->n, match);
    }
    if (is_full) {
        return;
    }
    if (scan->n == scan->room) {
        scan->room = scan->room > 0 ? 2 * scan->room : MATCHES_FIRST;
        scan->matches = mem_grow(scan->matches, scan->room * sizeof(struct match));
    }
    if (scan->sorted) {
        own_match(scan, &match);
        heap_push(scan, match);
    } else {
        scan->matches[scan->n++] = match;
    }
}

/* ---- phases: each returns false when the page is used up ---- */

/* A name of the index that must outlive the page. */
static struct slice keep_name(struct range_scan *scan, struct slice name)
{
    return api_slice(reply_bytes(&scan->reply, name));
}

static void keep_names(struct range_scan *scan)
{
    for (; !scan->sorted && scan->n_named < scan->n; scan->n_named++) {
        struct match *match = &scan->matches[scan->n_named];

        if (!match->copied) {
            match->name = keep_name(scan, match->name);
            match->copied = true;
        }
    }
}

/* False: its value is needed and was deferred; then nothing was done. */
static bool visit(struct range_scan *scan, const struct key *key, struct scan_page *page)
{
    struct match match = {.name = key_name(key)};
    struct kv *kv = scan->base.kv;
    struct row row;

    page->walk--;
    if (!key_at(key, scan->rev, &match.version) || match.version.number == 0) {
        return true;
    }
    if (!passes(scan->req, &match.version)) {
        scan->count++;
        return true;
    }
    if (by_value(scan)) {
        if (!history_read_bulk(kv, match.name, match.version.seq, &row)) {
            return false;
        }
        match.version.lease = row.lease;
        match.value = (ProtobufCBinaryData){row.value.len, (uint8_t *)row.value.ptr};
        scan_page_take(page, row.value.len);
    }
    match.in_index = by_value(scan) || (scan->req->keys_only && key->rev <= scan->rev);
    scan->count++;
    scan->n_matched++;
    keep_match(scan, match);
    return true;
}

static bool walk(struct range_scan *scan, struct scan_page *page)
{
    struct index_place place;
    struct key *key = index_first(&scan->base.kv->index, &scan->span, scan->next, &place);

    while (key != NULL) {
        pause_here(scan->base.kv);
        if (scan->n * sizeof(struct match) + scan->held >
            (scan->reply.is_recorded ? LIMIT_RESPONSE_BYTES : reply_room(&scan->reply))) {
            scan->reply.too_large = true;
        }
        if (!scan_page_has_room(page) || scan->reply.too_large) {
            scan->next = keep_name(scan, key_name(key));
            return false;
        }
        if (!visit(scan, key, page)) {
            scan->next = keep_name(scan, key_name(key));
            return false;
        }
        if (scan->stops && scan->n_matched > (uint64_t)scan->req->limit) {
            if (scan->part) {
                break;
            }
            /* The rest is only counted. */
            scan->phase = SCAN_COUNT;
            scan->next = scan->span.from;
            scan->count = 0;
            return true;
        }
        key = index_next_at(&scan->base.kv->index, &scan->span, scan->rev, &place);
    }
    scan->phase = SCAN_SORT;
    return true;
}

static bool count_rest(struct range_scan *scan, struct scan_page *page)
{
    const struct key *stop;

    if (page->walk == 0) {
        return false;
    }
    stop = index_count(&scan->base.kv->index, &scan->span, scan->next, scan->rev,
                       page->walk, &scan->count);
    page->walk -= u64_min(page->walk, u64_min(scan->count, COUNT_COST));
    if (stop != NULL) {
        scan->next = keep_name(scan, key_name(stop));
        return false;
    }
    scan->phase = SCAN_SORT;
    return true;
}

static bool may_not_fit(struct range_scan *scan)
{
    struct kv *kv = scan->base.kv;

    return !scan->part && !scan->req->keys_only &&
           scan->n * kv->value_max > reply_room(&scan->reply) &&
           !range_always_fit(kv, 1, &scan->reply);
}

static bool sort(struct range_scan *scan, struct scan_page *page)
{
    for (; scan->sorted && scan->n_done < scan->n; scan->n_done++) {
        size_t n = scan->n - scan->n_done - 1;
        struct match top = scan->matches[0];

        if (page->walk < SORT_COST) {
            return false;
        }
        pause_here(scan->base.kv);
        page->walk -= SORT_COST;
        heap_sink(scan, n, scan->matches[n]);
        scan->matches[n] = top;
    }
    scan->n_done = 0;
    scan->phase = scan->measures || may_not_fit(scan) ? SCAN_MEASURE : SCAN_FETCH;
    return true;
}

/* The place of the match that is fetched as the i-th. */
static size_t place_of(const struct range_scan *scan, size_t i)
{
    return scan->order == NULL ? i : i - i % WINDOW + scan->order[i % WINDOW] % WINDOW;
}

/* A read was deferred: those after it are prefetched with it. */
static void ask_ahead(struct range_scan *scan, size_t i)
{
    size_t end = u64_min(u64_min(scan->n, i + ASK_AHEAD), i - i % WINDOW + WINDOW);

    while (++i < end) {
        (void)cold_defers(scan->base.kv, scan->matches[place_of(scan, i)].version.seq, 1,
                          true);
    }
}

static bool measure(struct range_scan *scan, struct scan_page *page)
{
    struct kv *kv = scan->base.kv;
    struct reply *reply = &scan->reply;

    for (; scan->n_done < scan->n && !reply->too_large; scan->n_done++) {
        const struct match *match = &scan->matches[scan->n_done];
        size_t bytes = 0;

        if (!scan_page_has_room(page)) {
            return false;
        }
        pause_here(kv);
        if (!scan->req->keys_only) {
            bytes = (size_t)history_value_bytes(kv, match->version.seq);
            scan_page_take(page, 0);
        }
        if (cold_met(kv)) {
            ask_ahead(scan, scan->n_done);
            return false;
        }
        page->walk--;
        scan->measured += bytes;
        reply->too_large = scan->measured > reply_room(reply);
    }
    if (scan->measures && !reply->too_large) {
        reply->bytes_left -= scan->measured;
    }
    scan->phase = scan->measures ? SCAN_FINISHED : SCAN_FETCH;
    return true;
}

/* Puts the next matches in the order of their rows, so that each page of the database is
 * read once, and mostly without a search. A radix sort. */
static void order_window(struct range_scan *scan)
{
    size_t n = u64_min(scan->n - scan->n_kvs, WINDOW);
    uint64_t *spare = mem_alloc(n * sizeof(spare[0]));
    uint64_t last = (uint64_t)scan->base.kv->meta.seq << PLACE_BITS;

    scan->order = mem_grow(scan->order, n * sizeof(scan->order[0]));
    for (size_t i = 0; i < n; i++) {
        scan->order[i] =
            (uint64_t)scan->matches[scan->n_kvs + i].version.seq << PLACE_BITS | i;
    }
    for (unsigned shift = PLACE_BITS; shift < 64 && last >> shift != 0;
         shift += DIGIT_BITS) {
        uint32_t starts[(1 << DIGIT_BITS) + 1] = {0};
        uint64_t *from = scan->order;

        for (size_t i = 0; i < n; i++) {
            starts[(from[i] >> shift) % (1 << DIGIT_BITS) + 1]++;
        }
        for (size_t i = 1; i < ARRAY_LEN(starts); i++) {
            starts[i] += starts[i - 1];
        }
        for (size_t i = 0; i < n; i++) {
            spare[starts[(from[i] >> shift) % (1 << DIGIT_BITS)]++] = from[i];
        }
        scan->order = spare;
        spare = from;
    }
    free(spare);
}

/* The pairs lie in the order of the response, in which they are encoded. */
static void fill_pair(struct range_scan *scan, size_t place, const struct row *row)
{
    struct match *match = &scan->matches[place];
    Mvccpb__KeyValue *pair = scan->pairs != NULL
                                 ? &scan->pairs[place]
                                 : reply_alloc(&scan->reply, sizeof(*pair));

    if (pair == NULL) {
        return;
    }
    *pair = (Mvccpb__KeyValue)MVCCPB__KEY_VALUE__INIT;
    pair->key = match->copied
                    ? (ProtobufCBinaryData){match->name.len, (uint8_t *)match->name.ptr}
                    : reply_bytes(&scan->reply, match->name);
    match->copied = true; /* keep_names has nothing left to do */
    if (!scan->req->keys_only) {
        pair->value = reply_bytes(&scan->reply, row->value);
    }
    pair->create_revision = match->version.created;
    pair->mod_revision = match->version.rev;
    pair->version = match->version.number;
    pair->lease = row->lease;
    scan->kvs[place] = pair;
}

/* In the order of rows, matches lie scattered in memory. */
static void prefetch_matches(const struct range_scan *scan)
{
    size_t i = scan->n_kvs;

    if (i + 2 * LOOK_AHEAD < u64_min(scan->n, scan->n_ordered)) {
        __builtin_prefetch(&scan->matches[place_of(scan, i + 2 * LOOK_AHEAD)].name);
        __builtin_prefetch(scan->matches[place_of(scan, i + LOOK_AHEAD)].name.ptr);
        __builtin_prefetch(&scan->matches[place_of(scan, i + LOOK_AHEAD)]);
        __builtin_prefetch(&scan->pairs[place_of(scan, i + LOOK_AHEAD)], 1);
    }
}

/* Makes the pair that the response shows. False: the read was deferred. A long list would
 * only push other rows out of the cache. */
static bool fetch_pair(struct range_scan *scan, size_t place, struct scan_page *page)
{
    struct kv *kv = scan->base.kv;
    struct match *match = &scan->matches[place];
    bool is_bulk = scan->n > LIMIT_RANGE_FETCH;
    struct row row = {.value = api_slice(match->value), .lease = match->version.lease};
    bool found = match->in_index || (is_bulk ? history_read_bulk : history_read)(
                                        kv, match->name, match->version.seq, &row);

    if (found) {
        fill_pair(scan, place, &row);
    }
    if (found && (!match->in_index || row.value.len > 0)) {
        scan_page_take(page, row.value.len);
    }
    if (!match->in_index && !is_bulk) {
        history_release(kv);
    }
    if (found && scan->sorted) {
        free_match(scan, match);
    }
    return found;
}

static bool fetch(struct range_scan *scan, struct scan_page *page)
{
    bool reorders = scan->n > LIMIT_RANGE_FETCH && !scan->part && !scan->req->keys_only;

    if (scan->kvs == NULL && scan->n > 0) {
        scan->kvs = reply_alloc(&scan->reply, scan->n * sizeof(scan->kvs[0]));
        scan->pairs =
            reorders ? reply_alloc(&scan->reply, scan->n * sizeof(scan->pairs[0])) : NULL;
    }
    for (; scan->n_kvs < scan->n && reply_wanted(&scan->reply); scan->n_kvs++) {
        if (!scan_page_has_room(page)) {
            return false;
        }
        pause_here(scan->base.kv);
        if (reorders && scan->n_kvs == scan->n_ordered) {
            order_window(scan);
            scan->n_ordered += WINDOW;
        }
        prefetch_matches(scan);
        if (!fetch_pair(scan, place_of(scan, scan->n_kvs), page)) {
            ask_ahead(scan, scan->n_kvs);
            return false;
        }
        page->walk--;
    }
    scan->phase = SCAN_FINISHED;
    return true;
}

/* True when the scan came to its end, good or bad. */
static bool run_page(struct range_scan *scan, struct scan_page *page)
{
    static bool (*const phases[])(struct range_scan * scan, struct scan_page * page) = {
        [SCAN_WALK] = walk,       [SCAN_COUNT] = count_rest, [SCAN_SORT] = sort,
        [SCAN_MEASURE] = measure, [SCAN_FETCH] = fetch,
    };

    while (scan->phase != SCAN_FINISHED && !scan->reply.too_large &&
           !scan->base.kv->dead) {
        if (phases[scan->phase](scan, page)) {
            continue;
        }
        if (scan->part && scan->n_kvs > 0 && !scan_page_has_room(page)) {
            return true;
        }
        keep_names(scan);
        return scan->reply.too_large || scan->base.kv->dead;
    }
    return true;
}

/* The same, without waiting for the disk. A part resumes its page after a deferred read,
 * so that its size does not depend on timing. */
static bool run_short_page(struct range_scan *scan)
{
    bool ends;

    cold_begin(scan->base.kv);
    ends = run_page(scan, &scan->page);
    scan->base.awaits = cold_end(scan->base.kv);
    if (!scan->part || scan->base.awaits == 0) {
        scan->page = SCAN_PAGE;
    }
    return ends;
}

/* ---- begin and end ---- */

static struct range_scan scan_begin(struct kv *kv, const Etcdserverpb__RangeRequest *req,
                                    int64_t view, struct reply reply)
{
    bool by_key = req->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY;
    bool no_order = req->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE;
    bool descends = req->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    struct range_scan scan = {
        .base = {.kv = kv},
        .req = req,
        .reply = reply,
        .span = span_of(req->key, req->range_end),
        .rev = req->revision > 0 ? req->revision : view,
        .header_rev = view,
        .phase = req->count_only ? SCAN_COUNT : SCAN_WALK,
        .sorted = !by_key || descends,
        .page = SCAN_PAGE,
    };

    /* A target without an order: etcd cuts in key order before it sorts what is left,
     * unless there are filters. */
    scan.stops = req->limit > 0 && (!scan.sorted || (no_order && !has_filters(req)));
    scan.next = scan.span.from;
    return scan;
}

static void scan_close(struct range_scan *scan)
{
    for (size_t i = 0; scan->held > 0 && i < scan->n; i++) {
        free_match(scan, &scan->matches[i]);
    }
    free(scan->matches);
    free(scan->order);
    scan->matches = NULL;
    scan->order = NULL;
}

static Etcdserverpb__RangeResponse *response_of(struct range_scan *scan)
{
    struct reply *reply = &scan->reply;
    Etcdserverpb__RangeResponse *res =
        reply_message(reply, &etcdserverpb__range_response__descriptor);

    if (res == NULL) {
        return NULL;
    }
    res->header = reply_header(reply, scan->header_rev);
    res->count = (int64_t)(scan->part ? scan->n_kvs : scan->count);
    res->more = scan->n_matched > scan->n_kvs;
    res->kvs = scan->kvs;
    res->n_kvs = scan->n_kvs;
    return reply->too_large ? NULL : res;
}

static enum api_status scan_end(struct range_scan *scan,
                                Etcdserverpb__RangeResponse **out)
{
    Etcdserverpb__RangeResponse *res = scan->base.kv->dead ? NULL : response_of(scan);

    scan_close(scan);
    if (res == NULL) {
        return scan->base.kv->dead ? API_CORRUPT : API_RESPONSE_TOO_LARGE;
    }
    *out = res;
    return API_OK;
}

/* ---- public ---- */

enum api_status range_check_revision(struct kv *kv, int64_t revision)
{
    if (revision > kv->meta.revision) {
        return API_FUTURE_REV;
    }
    if (revision != 0 && revision < kv->meta.compact_revision) {
        return API_COMPACTED;
    }
    return API_OK;
}

bool range_is_in_key_order(const Etcdserverpb__RangeRequest *req)
{
    return req->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY &&
           req->sort_order != ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND &&
           !has_filters(req);
}

bool range_always_fit(struct kv *kv, uint64_t n, const struct reply *reply)
{
    struct kv_stats stats;

    kv_get_stats(kv, &stats);
    /* Large numbers can make a pair longer than the quota's charge for its row. */
    return n * ((uint64_t)stats.db_bytes_in_use + 16 * stats.versions) <=
           reply_room(reply);
}

Etcdserverpb__RangeResponse *range_run(struct kv *kv,
                                       const Etcdserverpb__RangeRequest *req,
                                       int64_t view, struct reply *reply,
                                       struct scan_reader *reader)
{
    struct scan_page endless = {SIZE_MAX, SIZE_MAX, SIZE_MAX};
    Etcdserverpb__RangeResponse *res = NULL;
    struct range_scan scan;

    if (!reply_wanted(reply)) {
        return NULL;
    }
    scan = scan_begin(kv, req, view, *reply);
    scan.measures = reader != NULL && reader->measures;
    while (!run_page(&scan, reader != NULL ? &reader->page : &endless) &&
           scan_reader_yield(reader)) {
    }
    scan_end(&scan, &res);
    *reply = scan.reply;
    return res;
}

/* ---- in pages ---- */

static enum api_status check_retained(const struct kv *kv, int64_t revision,
                                      bool is_pinned)
{
    if (is_pinned) {
        return compact_retains(kv, revision) ? API_OK : API_TIMEOUT;
    }
    return revision < kv->meta.compact_revision ? API_COMPACTED : API_OK;
}

static int range_step(struct kv_scan *base, enum api_status *status,
                      ProtobufCMessage **out)
{
    struct range_scan *scan = container_of(base, struct range_scan, base);
    Etcdserverpb__RangeResponse *res = NULL;

    *status = check_retained(scan->base.kv, scan->rev, scan->is_pinned);
    if (*status != API_OK) {
        return 1;
    }
    if (!run_short_page(scan)) {
        return 0;
    }
    *status = scan_end(scan, &res);
    *out = (ProtobufCMessage *)res;
    return 1;
}

static void range_close(struct kv_scan *base)
{
    struct range_scan *scan = container_of(base, struct range_scan, base);

    kv_unpin(&scan->pin);
    scan_close(scan);
}

static int64_t revision_shown(const struct kv *kv)
{
    bool sees_parts = INJECTED(kv->plants, KV_PLANT_SEES_PARTS) && !kv_is_whole(kv);

    return kv->meta.revision + sees_parts;
}

static enum api_status begin(struct kv *kv, const Etcdserverpb__RangeRequest *req,
                             bool part, bool is_pinned, struct arena *arena,
                             Etcdserverpb__RangeResponse **out, struct kv_scan **scan)
{
    enum api_status status = kv_check_range(req);
    struct range_scan first;
    struct range_scan *cursor;

    /* A negative revision is the current one here, though not in a txn. */
    if (status == API_OK && req->revision > 0) {
        status = is_pinned ? check_retained(kv, req->revision, true)
                           : range_check_revision(kv, req->revision);
    }
    if (status != API_OK) {
        return status;
    }
    kv->ops.ranges++;
    first = scan_begin(kv, req, revision_shown(kv), reply_for(arena));
    first.part = part;
    if (run_short_page(&first)) {
        return scan_end(&first, out);
    }
    cursor = arena_try(arena, sizeof(*cursor));
    if (cursor == NULL) {
        scan_close(&first);
        return API_RESPONSE_TOO_LARGE;
    }
    *cursor = first;
    cursor->is_pinned = is_pinned || req->revision <= 0;
    if (req->revision <= 0) {
        kv_pin(kv, &cursor->pin);
    }
    cursor->base.step = range_step;
    cursor->base.close = range_close;
    *scan = &cursor->base;
    return API_OK;
}

enum api_status kv_range(struct kv *kv, const Etcdserverpb__RangeRequest *req,
                         struct arena *arena, Etcdserverpb__RangeResponse **out,
                         struct kv_scan **scan)
{
    return begin(kv, req, false, false, arena, out, scan);
}

enum api_status kv_range_part(struct kv *kv, const Etcdserverpb__RangeRequest *req,
                              bool is_pinned, struct arena *arena,
                              Etcdserverpb__RangeResponse **out, struct kv_scan **scan)
{
    CHECK(req->limit > 0 || req->count_only);
    return begin(kv, req, !req->count_only, is_pinned, arena, out, scan);
}
