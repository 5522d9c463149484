/* Reads each prefix up to the limit, then sorts the locks and applies the limit again. */
#include "cli/admin/lock_list.h"

#include <stdlib.h>

#include "base/array.h"

struct reader {
    struct client *client;
    struct arena *arena;
    Kvd__V1__LockListResponse all; /* its array is on the heap */
    size_t capacity;
};

static void add(struct reader *r, Kvd__V1__LockSummary *lock)
{
    r->all.locks =
        array_grow(r->all.locks, r->all.n_locks, &r->capacity, sizeof(*r->all.locks));
    r->all.locks[r->all.n_locks++] = lock;
}

static int read_prefix(struct reader *r, struct slice prefix, int64_t limit,
                       struct err *err)
{
    Kvd__V1__LockListRequest request = KVD__V1__LOCK_LIST_REQUEST__INIT;
    const Kvd__V1__LockListResponse *page;

    request.prefix = api_bytes(prefix);
    request.limit = limit;
    do {
        int rc = client_call(r->client, &client_lock_list, &request.base, r->arena, &page,
                             err);

        if (rc != 0) {
            return rc;
        }
        r->all.header = r->all.header != NULL ? r->all.header : page->header;
        for (size_t i = 0; i < page->n_locks; i++) {
            add(r, page->locks[i]);
            request.after = page->locks[i]->name;
        }
        request.limit -= limit > 0 ? (int64_t)page->n_locks : 0;
    } while (page->more && page->n_locks > 0 && (limit == 0 || request.limit > 0));
    r->all.more |= page->more;
    return 0;
}

/* A permission on NAME/ covers the lock NAME, which a list of that prefix omits. */
static int read_parent(struct reader *r, struct slice prefix, struct err *err)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;
    const Kvd__V1__LockInspectResponse *res;
    Kvd__V1__LockSummary *lock;
    int rc;

    if (prefix.len < 2 || prefix.ptr[prefix.len - 1] != '/') {
        return 0;
    }
    request.name = api_bytes(slice_of(prefix.ptr, prefix.len - 1));
    rc = client_call(r->client, &client_lock_inspect, &request.base, r->arena, &res, err);
    if (rc != 0 || res->n_line == 0) {
        return rc;
    }
    lock = arena_alloc(r->arena, sizeof(*lock));
    kvd__v1__lock_summary__init(lock);
    lock->name = request.name;
    lock->holders = res->holders;
    lock->waiting = res->waiting;
    lock->first = res->line[0];
    add(r, lock);
    return 0;
}

static int compare_names(const void *a, const void *b)
{
    return slice_cmp(api_slice((*(Kvd__V1__LockSummary *const *)a)->name),
                     api_slice((*(Kvd__V1__LockSummary *const *)b)->name));
}

int lock_list_read(struct client *client, const struct lock_query *query,
                   struct arena *arena, Kvd__V1__LockListResponse *out, struct err *err)
{
    struct reader r = {client, arena, KVD__V1__LOCK_LIST_RESPONSE__INIT, 0};
    const struct slice *prefixes = &query->prefix;
    size_t n = 1;
    int rc = 0;

    if (query->readable != NULL) {
        prefixes = coverage_readable_prefixes(query->readable, query->prefix, arena, &n);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = read_prefix(&r, prefixes[i], query->limit, err);
        if (rc == 0 && prefixes[i].len > query->prefix.len) {
            rc = read_parent(&r, prefixes[i], err);
        }
    }
    if (rc == 0) {
        *out = r.all;
    }
    if (rc == 0 && out->n_locks > 0) {
        size_t size = out->n_locks * sizeof(*out->locks);

        out->locks = memcpy(arena_alloc(arena, size), r.all.locks, size);
        qsort(out->locks, out->n_locks, sizeof(*out->locks), compare_names);
        if (query->limit > 0 && out->n_locks > (uint64_t)query->limit) {
            out->n_locks = (size_t)query->limit;
            out->more = true;
        }
    }
    free(r.all.locks);
    return rc;
}
