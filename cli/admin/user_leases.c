/* Pages through the leased keys with their last writers, collects the user's distinct
 * lease IDs and revokes them one at a time. If a request fails, repeating the operation
 * revokes the rest. */
#include "cli/admin/user_leases.h"

#include <stdlib.h>
#include <string.h>

#include "api/status.h"
#include "base/array.h"
#include "base/limits.h"
#include "cli/changes.h"

struct ids {
    int64_t *items;
    size_t n;
    size_t capacity;
};

static void add(struct ids *ids, int64_t id)
{
    ids->items = array_grow(ids->items, ids->n, &ids->capacity, sizeof(*ids->items));
    ids->items[ids->n++] = id;
}

static int compare(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

/* An older server also returns keys without a lease. */
static int find(struct session *session, const char *user, struct ids *ids,
                struct err *err)
{
    Kvd__V1__ChangesRequest request = KVD__V1__CHANGES_REQUEST__INIT;
    const Kvd__V1__ChangesResponse *page;
    struct changes changes;
    int rc;

    request.key = request.range_end = (ProtobufCBinaryData){1, (uint8_t *)""};
    request.current = request.keys_only = request.leased = true;
    changes_open(&changes, session, &request);
    while ((rc = changes_next(&changes, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; i < page->n_changes; i++) {
            const Kvd__V1__Change *change = page->changes[i];

            if (change->kv->lease != 0 && strcmp(change->user, user) == 0) {
                add(ids, change->kv->lease);
            }
        }
    }
    changes_close(&changes);
    return rc;
}

/* A lease that has already ended is not an error. */
static int revoke(struct session *session, int64_t id, size_t *n, struct err *err)
{
    Etcdserverpb__LeaseRevokeRequest message = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    struct client_request request = {.method = &client_lease_revoke,
                                     .message = &message.base};
    Etcdserverpb__LeaseRevokeResponse *res;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    int rc;

    message.id = id;
    rc = client_ask(session_client(session), &request, &arena, &res, err);
    arena_close(&arena);
    *n += rc == 0;
    return request.grpc_code == GRPC_NOT_FOUND ? 0 : rc;
}

int user_leases_revoke(struct session *session, const char *user, size_t *n,
                       struct err *err)
{
    struct ids ids = {0};
    int rc = find(session, user, &ids, err);

    *n = 0;
    if (ids.n > 0) {
        qsort(ids.items, ids.n, sizeof(ids.items[0]), compare);
    }
    for (size_t i = 0; rc == 0 && i < ids.n; i++) {
        if (i == 0 || ids.items[i] != ids.items[i - 1]) {
            rc = revoke(session, ids.items[i], n, err);
        }
    }
    free(ids.items);
    return rc;
}
