/* A name alone never makes a key a lock's state: files are also named after hashes. */
#include "cli/release/lock_lookup.h"

#include <stdlib.h>

#include "api/status.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/files/layout.h"
#include "cli/pages.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "history.pb-c.h"
#include "lock.pb-c.h"

#define GENERATED_LEASE_MIN (INT64_C(1) << 52) /* 14 hex digits, unlike list indexes */
#define RECORD_MARK         0x6b6c6f63         /* LockRecord.mark in lock.proto */
#define KEY_SHOWN           100

static bool names_generated_lease(struct slice key)
{
    return lock_state_named_lease(key) >= GENERATED_LEASE_MIN;
}

/* kvd's lock service marks its values. Elections and etcd's clients do not. */
static bool has_lock_mark(struct slice value)
{
    Kvd__V1__LockRecord *record =
        kvd__v1__lock_record__unpack(NULL, value.len, value.ptr);
    bool marked = record != NULL && record->mark == RECORD_MARK;

    kvd__v1__lock_record__free_unpacked(record, NULL);
    return marked;
}

struct stored_key {
    struct slice key;
    bool found;
    enum lock_state state; /* that its deletion would damage */
};

static bool needs_lookup(struct slice key)
{
    return lock_state_has_period_name(key) || names_generated_lease(key);
}

void lock_lookup_add(struct lock_lookup *lookup, struct slice key)
{
    if (!needs_lookup(key)) {
        return;
    }
    if (lookup->n == lookup->room) {
        lookup->room = 2 * lookup->room + 1;
        lookup->keys = mem_grow(lookup->keys, lookup->room * sizeof(*lookup->keys));
    }
    lookup->keys[lookup->n++] = (struct stored_key){.key = key};
}

void lock_lookup_close(struct lock_lookup *lookup)
{
    free(lookup->keys);
}

static int by_key(const void *key, const void *item)
{
    return slice_cmp(*(const struct slice *)key, ((const struct stored_key *)item)->key);
}

static struct stored_key *find(struct stored_key *keys, size_t n, struct slice key)
{
    return bsearch(&key, keys, n, sizeof(*keys), by_key);
}

/* Versions arrive newest first, and only the newest counts. */
static void record_version(struct stored_key *keys, size_t n, const Mvccpb__KeyValue *kv)
{
    struct stored_key *item = find(keys, n, api_slice(kv->key));

    if (item != NULL && !item->found) {
        item->found = true;
        item->state = lock_state_check(item->key, key_state_of_message(kv), KEY_ABSENT);
    }
}

/* `end` ends the range of the keys. It is empty for a single key. */
typedef int range_reader(struct client *client, struct stored_key *keys, size_t n,
                         struct slice end, struct err *err);

static int read_present(struct client *client, struct stored_key *keys, size_t n,
                        struct slice end, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    size_t next = 0;
    int rc;

    request.key = api_bytes(keys[0].key);
    request.range_end = api_bytes(end);
    pages_open(&pages, client, &request);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; i < page->n_kvs; i++) {
            record_version(keys, n, page->kvs[i]);
            while (next + 1 < n &&
                   slice_cmp(keys[next].key, api_slice(page->kvs[i]->key)) <= 0) {
                next++;
            }
        }
        pages_skip_to(&pages, keys[next].key, INT64_MAX);
    }
    pages_close(&pages);
    return rc;
}

/* Reads the versions before the keys' deletion, if the server has and shows them. */
static int read_deleted(struct client *client, struct stored_key *keys, size_t n,
                        struct slice end, struct err *err)
{
    Kvd__V1__ChangesRequest request = KVD__V1__CHANGES_REQUEST__INIT;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Kvd__V1__ChangesResponse *res;
    int rc;

    request.key = api_bytes(keys[0].key);
    request.range_end = api_bytes(end);
    request.keys_only = true;
    request.limit = n == 1 ? 2 : 0;
    rc = client_call(client, &client_changes, &request.base, &arena, &res, err);
    for (size_t i = 0; rc == 0 && i < res->n_changes; i++) {
        if (!res->changes[i]->deleted) {
            record_version(keys, n, res->changes[i]->kv);
        }
    }
    if (rc == 0 && n > 1 && res->next != 0) {
        rc = ERR_TOO_BIG;
    } else if (rc == ERR_REFUSED &&
               (n == 1 || client_status_code(client) == GRPC_UNIMPLEMENTED)) {
        rc = 0;
    }
    arena_close(&arena);
    return rc;
}

/* Reads the keys that were not found yet. The range is halved if other keys in it are
 * not readable or its history is too long for one reply, and grows again afterwards. */
static int read_missing(struct lock_lookup *lookup, range_reader *reader, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    int rc = 0;

    for (size_t at = 0, n = lookup->n; rc == 0 && at < lookup->n;) {
        struct stored_key *keys = &lookup->keys[at];
        struct slice end;

        if (keys->found) {
            at++;
            continue;
        }
        n = u64_min(n, lookup->n - at);
        arena_reset(&arena);
        end = slice_join(keys[n - 1].key, slice_of("", 1), &arena);
        rc = reader(lookup->client, keys, n, n > 1 ? end : slice_of(NULL, 0), err);
        if (n > 1 && (rc == ERR_REFUSED || rc == ERR_TOO_BIG)) {
            rc = 0;
            n /= 2;
        } else {
            at += n;
            n *= 2;
        }
    }
    lookup->is_read = true;
    arena_close(&arena);
    return rc;
}

int lock_lookup_listed(struct lock_lookup *lookup,
                       const Etcdserverpb__RangeResponse *page, size_t i,
                       enum lock_state *out, struct err *err)
{
    struct slice key = api_slice(page->kvs[i]->key);
    int rc = 0;

    *out = lock_state_check(key, key_state_of_message(page->kvs[i]), KEY_ABSENT);
    if (*out != LOCK_STATE_NONE || !needs_lookup(key)) {
        return 0;
    }
    /* Some servers list keys without their leases. */
    if (!lookup->is_read) {
        for (size_t k = 0; k < page->n_kvs; k++) {
            lock_lookup_add(lookup, api_slice(page->kvs[k]->key));
        }
        rc = read_missing(lookup, read_present, err);
    }
    *out = find(lookup->keys, lookup->n, key)->state;
    return rc;
}

int lock_lookup_exported(struct lock_lookup *lookup, struct slice key, struct slice value,
                         int64_t *lease, struct lock_skips *look_alikes, struct err *err)
{
    const struct stored_key *stored;
    int rc = 0;

    *lease = lock_state_named_lease(key);
    if (*lease == 0 || has_lock_mark(value)) {
        return 0;
    }
    *lease = 0;
    if (!names_generated_lease(key)) {
        return 0;
    }
    if (!lookup->is_read) {
        rc = read_missing(lookup, read_present, err);
        rc = rc == 0 ? read_missing(lookup, read_deleted, err) : rc;
    }
    stored = find(lookup->keys, lookup->n, key);
    if (stored->state == LOCK_STATE_ENTRY) {
        *lease = lock_state_named_lease(key);
    } else if (rc == 0 && !stored->found && value.len == 0) {
        lock_skips_add(look_alikes, stored->key);
    }
    return rc;
}

void lock_lookup_warn(const struct lock_skips *look_alikes)
{
    char *first;

    if (look_alikes->n == 0) {
        return;
    }
    first = plain_text(look_alikes->first, KEY_SHOWN);
    fprintf(stderr,
            "warning: empty keys that look like exported lock entries: %zu (%s%s); "
            "delete any that came from a lock, because etcd clients would wait for them "
            "forever\n",
            look_alikes->n, first, look_alikes->n > 1 ? ", ..." : "");
    free(first);
}
