/* A release is needed if a pointer names it, a host reports it, or a rollback would
 * return to it. --keep also spares the release that the newest rollback withdrew, and the
 * target of a rollback that skips rejected releases. */
#include "cli/release/retention.h"

#include <stdlib.h>

#include "base/limits.h"
#include "cli/errors.h"
#include "cli/files/json_text.h"
#include "cli/pages.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/release/lock_lookup.h"
#include "cli/release/period_history.h"
#include "cli/release/rollback.h"
#include "cli/release/switching.h"

/* A user who may not read the reports sees none. */
static int read_reported(const struct catalog *catalog, json_t *ids, struct arena *arena,
                         struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct slice base = catalog->pointers.layout.base;
    const Etcdserverpb__RangeResponse *page;
    struct key_range range;
    struct pages pages;
    int rc;

    range = key_range_of_prefix(
        slice_join(slice_of(base.ptr, base.len - 1), slice_str(LAYOUT_HOSTS), arena),
        arena);
    request.key = range.key;
    request.range_end = range.range_end;
    request.revision = catalog->pointers.revision;
    pages_open(&pages, catalog->client, &request);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; i < page->n_kvs; i++) {
            json_t *report = json_text_load(
                slice_of(page->kvs[i]->value.data, page->kvs[i]->value.len));
            const char *id = json_string_value(json_object_get(report, "release"));

            if (id != NULL) {
                json_object_set_new(ids, id, json_true());
            }
            json_decref(report);
        }
    }
    pages_close(&pages);
    return switching_denied(rc, catalog->client) ? 0 : rc;
}

static struct slice last_taken_back(const struct release_pointers *pointers)
{
    for (size_t i = 0; i < pointers->n_log; i++) {
        if (pointers->log[i].back.id.len > 0) {
            return pointers->log[i].back.id;
        }
    }
    return slice_of(NULL, 0);
}

int retention_open(struct retention *retention, struct session *session,
                   const char *prefix, int64_t rev, struct err *err)
{
    struct catalog *catalog = &retention->catalog;
    int rc =
        catalog_read(catalog, session_client(session), prefix, rev, &session->arena, err);

    retention->reported = json_object();
    retention->target = rc == 0 ? rollback_target(catalog, false).info : NULL;
    return rc == 0 ? read_reported(catalog, retention->reported, &session->arena, err)
                   : rc;
}

void retention_assume(struct retention *retention, const struct release_switch *done,
                      struct arena *arena)
{
    struct release_pointers *pointers = &retention->catalog.pointers;
    struct release_switch *log = arena_alloc(arena, (pointers->n_log + 1) * sizeof(*log));
    const struct release_pointer *all;

    log[0] = *done;
    for (size_t i = 0; i < pointers->n_log; i++) {
        log[i + 1] = pointers->log[i];
    }
    pointers->log = log;
    pointers->n_log++;
    pointers->items = done->after;
    pointers->n = done->n_after;
    all = release_pointers_find(pointers, slice_of(NULL, 0));
    if (all != NULL) {
        pointers->layout.pointer = layout_release(&pointers->layout, all->name.id, arena);
    }
    retention->target = rollback_target(&retention->catalog, false).info;
}

static bool is_reported(const struct retention *retention, struct slice id)
{
    return json_object_getn(retention->reported, (const char *)id.ptr, id.len) != NULL;
}

const char *retention_use(const struct retention *retention,
                          const struct release_info *info)
{
    if (catalog_is_live(&retention->catalog.pointers, info->id)) {
        return "live";
    }
    if (is_reported(retention, info->id)) {
        return "reported by a host";
    }
    return info == retention->target ? "the rollback target" : NULL;
}

struct slice *retention_expired(const struct retention *retention, struct slice new_id,
                                int64_t keep, struct arena *arena, size_t *n)
{
    const struct catalog *catalog = &retention->catalog;
    struct slice *expired = arena_alloc(arena, catalog->n * sizeof(*expired));
    const struct release_info *proven = rollback_target(catalog, true).info;
    int64_t kept = 1; /* the new release, which may not be stored yet */

    *n = 0;
    for (size_t i = 0; i < catalog->n; i++) {
        kept += catalog_is_live(&catalog->pointers, catalog->items[i].id) &&
                !slice_eq(catalog->items[i].id, new_id);
    }
    for (size_t i = 0; i < catalog->n; i++) {
        const struct release_info *info = &catalog->items[i];

        if (slice_eq(info->id, new_id) ||
            slice_eq(info->id, last_taken_back(&catalog->pointers))) {
            continue;
        }
        if (retention_use(retention, info) != NULL) {
            kept += info == retention->target && !is_reported(retention, info->id);
        } else if (!catalog_is_complete(info) || (++kept > keep && info != proven)) {
            expired[(*n)++] = info->prefix;
        }
    }
    return expired;
}

void retention_close(struct retention *retention)
{
    json_decref(retention->reported);
    retention->reported = NULL;
}

static int refuse_locked(struct slice key, struct err *err)
{
    char *name = quote_unless_plain(key);

    err_set(err, ERR_UNSAFE,
            "%s belongs to a lock or a --once-per job; give that a name outside the "
            "releases, and delete the key if it remains",
            name);
    free(name);
    return ERR_UNSAFE;
}

int retention_check_locks(struct client *client, struct slice release,
                          struct deleted_keys *records, int64_t *rev, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc = 0;

    *rev = 0;
    pages_open_keys(&pages, client, release, 0, &arena);
    while (rc == 0 && (rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        struct lock_lookup lookup = {.client = client};

        *rev = page->header != NULL ? page->header->revision : 0;
        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            const Mvccpb__KeyValue *kv = page->kvs[i];
            enum lock_state state;

            rc = lock_lookup_listed(&lookup, page, i, &state, err);
            if (rc == 0) {
                rc = period_history_resolve(client, api_slice(kv->key), kv->mod_revision,
                                            &state, err);
            }
            if (rc == 0 && state == LOCK_STATE_RECORD && records != NULL) {
                deleted_keys_add(records, api_slice(kv->key));
            } else if (rc == 0 && state != LOCK_STATE_NONE) {
                rc = refuse_locked(api_slice(kv->key), err);
            }
        }
        lock_lookup_close(&lookup);
    }
    pages_close(&pages);
    arena_close(&arena);
    return rc;
}

int retention_delete(struct client *client, const struct layout *layout,
                     struct slice release, int64_t rev, struct deleted_keys *records,
                     bool *done, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct key_range files = key_range_of_prefix(release, &arena);
    struct key_range pointers = key_range_of_prefix(layout->current, &arena);
    Etcdserverpb__TxnResponse *res;
    struct txn_build txn;
    int64_t listed;
    int rc = retention_check_locks(client, release, records, &listed, err);

    txn_build_init(&txn, &arena);
    txn_build_if_unchanged(&txn, release, api_slice(files.range_end), listed);
    txn_build_if_unchanged(&txn, layout->current, api_slice(pointers.range_end), rev);
    txn_build_del(&txn, release, api_slice(files.range_end));
    txn_build_del(&txn, release_manifest_key(release, &arena), slice_of(NULL, 0));
    if (rc == 0) {
        rc = client_call(client, &client_txn, &txn.request.base, &arena, &res, err);
    }
    *done = rc == 0 && res->succeeded;
    arena_close(&arena);
    return rc;
}
