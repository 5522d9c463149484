/* Parses KVD_LOCK_LEASES and checks its leases against the requested lock's queue. */
#include "cli/run/outer_locks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "cli/lib/kvd_parts.h"
#include "lock.pb-c.h"

#define VARIABLE "KVD_LOCK_LEASES"
#define ITEM_MAX 40 /* characters: two numbers in hex, a slash and a comma */

static bool read_item(const char **text, struct outer_lock *out)
{
    char *end;

    out->cluster = strtoull(*text, &end, 16);
    if (end == *text || *end != '/') {
        return false;
    }
    *text = end + 1;
    out->lease = (int64_t)strtoull(*text, &end, 16);
    if (end == *text || (*end != ',' && *end != '\0') || out->lease == 0) {
        return false;
    }
    *text = *end == ',' ? end + 1 : end;
    return true;
}

void outer_locks_read(struct outer_locks *outer)
{
    const char *text = getenv(VARIABLE);

    outer->n = 0;
    while (text != NULL && *text != '\0' && outer->n < OUTER_LOCKS_MAX) {
        if (!read_item(&text, &outer->items[outer->n])) {
            outer->n = 0;
            return;
        }
        outer->n++;
    }
}

char *outer_locks_variable(const struct outer_locks *outer, struct outer_lock one_more,
                           struct arena *arena)
{
    size_t size = sizeof(VARIABLE) + (outer->n + 1) * ITEM_MAX;
    char *text = arena_alloc(arena, size);
    size_t len = (size_t)snprintf(text, size, VARIABLE "=%" PRIx64 "/%" PRIx64,
                                  one_more.cluster, (uint64_t)one_more.lease);

    for (size_t i = 0; i < outer->n && i < OUTER_LOCKS_MAX - 1; i++) {
        const struct outer_lock *item = &outer->items[i];

        if (item->cluster != one_more.cluster || item->lease != one_more.lease) {
            len += (size_t)snprintf(text + len, size - len, ",%" PRIx64 "/%" PRIx64,
                                    item->cluster, (uint64_t)item->lease);
        }
    }
    return text;
}

static void keep_cluster(struct outer_locks *outer, uint64_t cluster, uint64_t former_id)
{
    size_t kept = 0;

    for (size_t i = 0; i < outer->n; i++) {
        if (outer->items[i].cluster == cluster || outer->items[i].cluster == former_id) {
            outer->items[kept++] = outer->items[i];
        }
    }
    outer->n = kept;
}

static bool is_outer(const struct outer_locks *outer, int64_t lease)
{
    for (size_t i = 0; i < outer->n; i++) {
        if (outer->items[i].lease == lease) {
            return true;
        }
    }
    return false;
}

int64_t outer_locks_find(struct outer_locks *outer, struct kvd_client *client,
                         uint64_t former_id, const char *name)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;
    const Kvd__V1__LockInspectResponse *res;
    struct kvd_call call = {.method = &client_lock_inspect, .message = &request.base};
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    int64_t found = 0;

    if (outer->n == 0) {
        return 0;
    }
    request.name = kvd_binary(kvd_str(name));
    if (kvd_ask(client, &call, &arena, &res, NULL) != 0 || res->header == NULL) {
        outer->n = 0;
    } else {
        keep_cluster(outer, res->header->cluster_id, former_id);
    }
    for (size_t i = 0; outer->n > 0 && found == 0 && i < res->n_line; i++) {
        const Kvd__V1__LockHold *hold = res->line[i];

        if (hold->granted && hold->mode != KVD__V1__LOCK_MODE__SLOTS && !hold->election &&
            is_outer(outer, hold->lease)) {
            found = hold->lease;
        }
    }
    arena_close(&arena);
    return found;
}
