/* Pages through the leased keys with their last writers, and ends the user's leases one
 * at a time. The cluster decides whether a lease is closed, revoked or kept. A cluster
 * before version 10 cannot, so there the key names show which leases have holds. */
#include "cli/admin/user_leases.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "api/lock_key.h"
#include "api/status.h"
#include "base/array.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/prefix.h"
#include "cli/changes.h"
#include "cli/lib/refusal.h"
#include "cli/print/print_lock.h"
#include "sharing.pb-c.h"

/* A key that the user wrote, or any user's hold. */
struct leased_key {
    int64_t lease;
    bool selects; /* the user wrote it */
    char *lock;   /* the printable name of its lock; NULL: it is no hold */
};

struct ending {
    struct session *session;
    const char *user;
    struct leased_key *keys; /* sorted by lease */
    size_t n_keys;
    size_t capacity;
    bool cannot_close; /* the cluster is older than version 10 */
    bool locks_remain;
    size_t n_revoked;
    size_t n_kept;
};

/* ---- finding the leases ---- */

/* The name of the lock if the key is a hold, as lock.proto defines it. The caller frees.
 */
static char *lock_of(struct slice key, int64_t lease)
{
    struct slice lock;
    char *name;

    if (lease == 0 || lock_key_parse(key, LOCK_KEY_ANY_SLOTS, &lock) != lease) {
        return NULL;
    }
    name = mem_zero(lock.len + 1);
    memcpy(name, lock.ptr, lock.len);
    make_printable(name);
    return name;
}

static void add_key(struct ending *ending, const Kvd__V1__Change *change,
                    int64_t revision)
{
    const Mvccpb__KeyValue *kv = change->kv;
    const struct leased_key key = {
        .lease = kv->lease,
        .selects =
            strcmp(change->user, ending->user) == 0 && kv->mod_revision <= revision,
        .lock = lock_of(api_slice(kv->key), kv->lease),
    };

    if (key.selects || key.lock != NULL) {
        ending->keys =
            array_grow(ending->keys, ending->n_keys, &ending->capacity, sizeof(key));
        ending->keys[ending->n_keys++] = key;
    }
}

static int compare_keys(const void *a, const void *b)
{
    int64_t x = ((const struct leased_key *)a)->lease;
    int64_t y = ((const struct leased_key *)b)->lease;

    return (x > y) - (x < y);
}

/* An older server also returns keys without a lease. */
static int find_keys(struct ending *ending, int64_t revision, struct err *err)
{
    Kvd__V1__ChangesRequest request = KVD__V1__CHANGES_REQUEST__INIT;
    const Kvd__V1__ChangesResponse *page;
    struct changes changes;
    int rc;

    request.key = request.range_end = (ProtobufCBinaryData){1, (uint8_t *)""};
    request.current = request.keys_only = request.leased = true;
    changes_open(&changes, ending->session, &request);
    while ((rc = changes_next(&changes, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; i < page->n_changes; i++) {
            if (page->changes[i]->kv->lease != 0) {
                add_key(ending, page->changes[i], revision);
            }
        }
    }
    changes_close(&changes);
    if (ending->n_keys > 0) {
        qsort(ending->keys, ending->n_keys, sizeof(ending->keys[0]), compare_keys);
    }
    return rc;
}

/* ---- ending a lease, given its n keys ---- */

/* Prints a line for each lock, and returns whether there was one. */
static bool report_locks(const struct leased_key *keys, size_t n, const char *fate)
{
    bool found = false;

    for (size_t i = 0; i < n; i++) {
        if (keys[i].lock != NULL) {
            fprintf(stderr, "lock %s: lease %016" PRIx64 " %s\n", keys[i].lock,
                    (uint64_t)keys[i].lease, fate);
            found = true;
        }
    }
    return found;
}

static void report_closed(const struct leased_key *keys, size_t n, int64_t ttl_ms)
{
    char left[LOCK_TEXT_MAX];
    char fate[LOCK_TEXT_MAX + 64];

    lock_left_text(ttl_ms, left);
    snprintf(fate, sizeof(fate), "is closed, and gives up its place in %s", left);
    if (!report_locks(keys, n, fate)) { /* its hold is newer than the listing */
        fprintf(stderr, "lease %016" PRIx64 " %s\n", (uint64_t)keys[0].lease, fate);
    }
}

/* A lease that has already ended is not an error, here and below. */
static int end_in_cluster(struct ending *ending, const struct leased_key *keys, size_t n,
                          struct err *err)
{
    Kvd__V1__EndUserLeaseRequest message = KVD__V1__END_USER_LEASE_REQUEST__INIT;
    struct client_request request = {.method = &client_end_user_lease,
                                     .message = &message.base};
    Kvd__V1__EndUserLeaseResponse *res;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    int rc;

    message.user = (char *)ending->user;
    message.lease = keys[0].lease;
    rc = client_ask(session_client(ending->session), &request, &arena, &res, err);
    if (rc != 0) {
        ending->cannot_close = request.grpc_code == GRPC_UNIMPLEMENTED ||
                               refusal_in(err) == REFUSAL_NEEDS_VERSION_10;
    } else if (res->outcome == KVD__V1__END_USER_LEASE_RESPONSE__OUTCOME__CLOSED) {
        report_closed(keys, n, res->ttl_ms);
        ending->locks_remain = true;
    } else if (res->outcome == KVD__V1__END_USER_LEASE_RESPONSE__OUTCOME__REVOKED) {
        ending->n_revoked++;
    } else {
        ending->n_kept++;
    }
    arena_close(&arena);
    return request.grpc_code == GRPC_NOT_FOUND ? 0 : rc;
}

static int revoke_unless_holding(struct ending *ending, const struct leased_key *keys,
                                 size_t n, struct err *err)
{
    Etcdserverpb__LeaseRevokeRequest message = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    struct client_request request = {.method = &client_lease_revoke,
                                     .message = &message.base};
    Etcdserverpb__LeaseRevokeResponse *res;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    int rc;

    if (report_locks(keys, n,
                     "stays for as long as it is renewed; closing it requires cluster "
                     "version 10")) {
        ending->locks_remain = true;
        return 0;
    }
    message.id = keys[0].lease;
    rc = client_ask(session_client(ending->session), &request, &arena, &res, err);
    arena_close(&arena);
    ending->n_revoked += rc == 0;
    return request.grpc_code == GRPC_NOT_FOUND ? 0 : rc;
}

static int end_lease(struct ending *ending, const struct leased_key *keys, size_t n,
                     struct err *err)
{
    int rc = ending->cannot_close ? 0 : end_in_cluster(ending, keys, n, err);

    return ending->cannot_close ? revoke_unless_holding(ending, keys, n, err) : rc;
}

/* ---- all leases ---- */

static void report_totals(const struct ending *ending)
{
    if (ending->locks_remain) {
        fputs("To pass a lock on sooner, stop its holder, then use kvctl lock release.\n",
              stderr);
    }
    if (ending->n_revoked > 0) {
        fprintf(stderr, "%zu lease%s of %s revoked, including attached keys\n",
                ending->n_revoked, ending->n_revoked == 1 ? "" : "s", ending->user);
    }
    if (ending->n_kept > 0) {
        fprintf(stderr,
                "%zu lease%s kept: %s wrote attached keys, but was not granted %s\n",
                ending->n_kept, ending->n_kept == 1 ? "" : "s", ending->user,
                ending->n_kept == 1 ? "it" : "them");
    }
}

int user_leases_end(struct session *session, const char *user, int64_t revision,
                    struct err *err)
{
    struct ending ending = {.session = session, .user = user};
    int rc = find_keys(&ending, revision, err);
    size_t first = 0;
    bool selected = false;

    for (size_t i = 0; rc == 0 && i < ending.n_keys; i++) {
        selected |= ending.keys[i].selects;
        if (i + 1 < ending.n_keys && ending.keys[i + 1].lease == ending.keys[i].lease) {
            continue;
        }
        if (selected) {
            rc = end_lease(&ending, &ending.keys[first], i + 1 - first, err);
        }
        first = i + 1;
        selected = false;
    }
    report_totals(&ending);
    if (rc == 0 && ending.cannot_close && ending.locks_remain) {
        rc = err_set(err, ERR_UNSUPPORTED, "those with locks can still be renewed");
    }
    for (size_t i = 0; i < ending.n_keys; i++) {
        free(ending.keys[i].lock);
    }
    free(ending.keys);
    return rc;
}
