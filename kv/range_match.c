/* The matches of a read: in key order an array, otherwise a heap no larger than the
 * limit, which is sorted at the end. Nothing can fail. */
#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "base/mem.h"
#include "kv/pause.h"
#include "kv/range_scan.h"

#define SORT_COST     4 /* keys that can be walked while one is taken from the heap */
#define MATCHES_FIRST 8 /* room for them: less than 1 KiB, which malloc has at hand */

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

void range_free_match(struct range_scan *scan, struct match *match)
{
    scan->held -= match->name.len + match->value.len;
    free((void *)match->name.ptr);
    *match = (struct match){0};
}

void range_keep_match(struct range_scan *scan, struct match match)
{
    bool is_full =
        scan->req->limit > 0 && scan->listing.n + scan->n == (size_t)scan->req->limit;

    if (is_full && scan->sorted &&
        compare_matches(&match, &scan->matches[0], scan->req) < 0) {
        range_free_match(scan, &scan->matches[0]);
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

bool range_sort_matches(struct range_scan *scan, struct scan_page *page)
{
    for (; scan->n_done < scan->n; scan->n_done++) {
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
    return true;
}
