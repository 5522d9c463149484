/* Checks the writes of a release import (preflight.h). Keys that --keep and --prune
 * remove are normally deleted after the switch. If a quota has no room for that, they are
 * deleted in the transaction of the switch or, for a release that needs several
 * transactions, before it. What hosts use or may roll back to is never deleted early.
 * If that is not enough, --keep also deletes the log records of deleted releases. */
#include "cli/release/import_plan.h"

#include "base/limits.h"
#include "cli/errors.h"
#include "cli/pages.h"
#include "cli/print/print_ops.h"
#include "cli/release/ownership.h"
#include "cli/release/preflight.h"
#include "cli/release/retention.h"

static void count_switch(const struct import_plan *plan, struct preflight *check,
                         struct arena *arena)
{
    const struct release_pointers *before = &plan->pointers;
    const struct release_switch *change = &plan->switching.record;
    struct slice record = release_switch_text(change, arena);

    preflight_add(check, GUARD_PUT, plan->switching.key, PREFLIGHT_ABSENT, record);
    preflight_add(check, GUARD_PUT,
                  release_pointer_key(&before->layout, plan->who, arena),
                  PREFLIGHT_ABSENT, plan->release);
    for (size_t i = 0; i < before->n; i++) {
        struct slice who = before->items[i].who;

        if (slice_eq(who, plan->who) || !switching_keeps(&plan->switching, who)) {
            preflight_count(check, release_pointer_key(&before->layout, who, arena),
                            before->items[i].value.len, PREFLIGHT_ABSENT);
        }
    }
    for (size_t i = 0; i < plan->switching.n_dropped; i++) {
        const struct release_switch *old = plan->switching.dropped[i];

        preflight_count(check, old->key, old->size, PREFLIGHT_ABSENT);
    }
}

/* The guard needs only the names: the files cannot repair another prefix's release. */
static int count_files(const struct import_plan *plan, struct preflight *check,
                       struct arena *arena, struct err *err)
{
    const struct tree *tree = plan->import->tree;
    size_t stored = 0;

    for (size_t i = 0; i < tree->n; i++) {
        struct arena_mark mark = arena_mark(arena);

        preflight_count(check, import_key(plan->release, &tree->files[i], arena),
                        PREFLIGHT_ABSENT, (size_t)tree->files[i].size);
        arena_rewind(arena, mark);
    }
    if (plan->begun) {
        return preflight_count_delete(check, key_range_of_prefix(plan->release, arena),
                                      &stored, err);
    }
    preflight_add(check, GUARD_PUT, release_manifest_key(plan->release, arena),
                  PREFLIGHT_ABSENT, plan->manifest);
    check->envelope =
        plan->manifest.len + 3 * plan->release.len + 2 * TXN_BUILD_OP_OVERHEAD;
    return 0;
}

static int free_range(struct import_plan *plan, struct preflight *check,
                      struct key_range range, size_t *keys, struct err *err)
{
    plan->freed[plan->n_freed++] = range;
    return preflight_count_delete(check, range, keys, err);
}

/* A release with a lock stays; --keep reports that after the switch. */
static int free_release(struct import_plan *plan, struct preflight *check,
                        struct slice release, struct err *err)
{
    struct arena *arena = &plan->import->session->arena;
    struct key_range manifest = {.key = api_bytes(release_manifest_key(release, arena))};
    size_t keys = 0;
    int64_t listed;
    int rc = retention_check_locks(plan->import->client, release, NULL, &listed, err);

    if (rc != 0) {
        return rc == ERR_UNSAFE ? 0 : rc;
    }
    plan->freed_releases++;
    rc = free_range(plan, check, key_range_of_prefix(release, arena), &keys, err);
    return rc == 0 ? free_range(plan, check, manifest, &keys, err) : rc;
}

/* Is the release stored, and not among those that are deleted early? */
static bool remains(const struct import_plan *plan, const struct catalog *catalog,
                    struct slice id)
{
    const struct release_info *info = id.len > 0 ? catalog_get(catalog, id) : NULL;

    for (size_t i = 0; info != NULL && i < plan->freed_releases; i++) {
        if (slice_eq(api_slice(plan->freed[2 * i].key), info->prefix)) {
            return false;
        }
    }
    return info != NULL;
}

/* No rollback needs a record whose releases are all gone. */
static bool is_obsolete(const struct import_plan *plan, const struct catalog *catalog,
                        const struct release_switch *record)
{
    for (size_t i = 0; i < plan->switching.n_dropped; i++) {
        if (plan->switching.dropped[i] == record) {
            return false; /* already counted */
        }
    }
    for (size_t i = 0; i < record->n_steps; i++) {
        if (remains(plan, catalog, record->steps[i].from) ||
            remains(plan, catalog, record->steps[i].to)) {
            return false;
        }
    }
    return true;
}

/* Oldest first. Records of rollbacks go last, because they also keep the withdrawn files
 * from being imported again. The newest record has the checksums that hosts verify. */
static void free_records(struct import_plan *plan, struct preflight *check,
                         const struct catalog *catalog, size_t max)
{
    for (int rollbacks = 0; rollbacks <= 1; rollbacks++) {
        for (size_t i = plan->pointers.n_log;
             i > 1 && plan->n_freed < max && preflight_quotas(check, NULL) != 0; i--) {
            const struct release_switch *record = &plan->pointers.log[i - 1];

            if ((record->back.id.len > 0) == rollbacks &&
                is_obsolete(plan, catalog, record)) {
                plan->freed[plan->n_freed++] =
                    (struct key_range){.key = api_bytes(record->key)};
                preflight_count(check, record->key, record->size, PREFLIGHT_ABSENT);
                plan->freed_records++;
            }
        }
    }
}

/* max: the number of ranges that may be deleted. */
static int free_releases(struct import_plan *plan, struct preflight *check, size_t max,
                         struct err *err)
{
    struct import *import = plan->import;
    struct arena *arena = &import->session->arena;
    struct retention retention;
    struct slice target = {0};
    struct slice *expired = NULL;
    size_t n = 0;
    int rc = retention_open(&retention, import->session, import->options->prefix,
                            plan->pointers.revision, err);

    if (rc == 0) {
        target = retention.target != NULL ? retention.target->prefix : target;
        if (!plan->to_none) {
            retention_assume(&retention, &plan->switching.record, arena);
        }
        expired =
            retention_expired(&retention, plan->id, import->options->keep, arena, &n);
    }
    while (rc == 0 && n > 0 && plan->n_freed + 2 <= max &&
           preflight_quotas(check, NULL) != 0) {
        struct slice release = expired[--n];

        if (plan->atomic ||
            (!slice_eq(release, target) &&
             !catalog_is_live(&plan->pointers,
                              release_id_of(&plan->pointers.layout, release)))) {
            rc = free_release(plan, check, release, err);
        }
    }
    if (rc == 0) {
        free_records(plan, check, &retention.catalog, max);
    }
    retention_close(&retention);
    return rc;
}

static int list_leased(struct import_plan *plan, struct key_range range, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc;

    plan->freed_leased.arena = &plan->import->session->arena;
    request.key = range.key;
    request.range_end = range.range_end;
    pages_open(&pages, plan->import->client, &request);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; i < page->n_kvs; i++) {
            if (page->kvs[i]->lease != 0) {
                deleted_keys_add(&plan->freed_leased, api_slice(page->kvs[i]->key));
            }
        }
    }
    pages_close(&pages);
    return rc;
}

static int free_plain(struct import_plan *plan, struct preflight *check, size_t max,
                      struct err *err)
{
    static const struct tree nothing;
    struct import *import = plan->import;
    struct arena *arena = &import->session->arena;
    struct owned owned;
    int rc = owned_find(&owned, import->client, &import->layout, &nothing, arena, err);

    if (rc == 0) {
        rc = owned_exclude_locks(&owned, import->client, err);
    }
    /* The new release is not among the plain keys. */
    owned_add_key(&owned, import_key(plan->release, &import->tree->files[0], arena));
    owned.ranges.n = 0;
    owned_end(&owned);
    for (size_t i = 0; rc == 0 && i < owned.ranges.n && plan->n_freed < max; i++) {
        struct key_range range = {api_bytes(owned.ranges.items[i].from),
                                  api_bytes(owned.ranges.items[i].to)};
        size_t before = plan->freed_keys;

        rc = free_range(plan, check, range, &plan->freed_keys, err);
        if (plan->freed_keys == before) { /* such as the gap between two waiters */
            plan->n_freed--;
        } else if (rc == 0) {
            rc = list_leased(plan, range, err);
        }
    }
    return rc;
}

static int make_room(struct import_plan *plan, struct preflight *check, struct err *err)
{
    const struct import *import = plan->import;
    size_t used = SWITCHING_OPS + 1 + (plan->stored ? 0 : import->tree->n);
    size_t max;
    int rc = 0;

    plan->atomic = !plan->to_none && !plan->begun && used + 2 <= LIMIT_TXN_OPS &&
                   (plan->stored || import_fits_txn(import->tree, plan->release));
    check->staged = !plan->atomic;
    max = LIMIT_TXN_OPS - (plan->atomic ? used : 0);
    if (import->options->keep > 0) {
        rc = free_releases(plan, check, max, err);
    }
    if (rc == 0 && import->options->prune && plan->atomic &&
        preflight_quotas(check, NULL) != 0) {
        rc = free_plain(plan, check, max, err);
    }
    return rc == 0 ? preflight_quotas(check, err) : rc;
}

int import_room(struct import_plan *plan, struct err *err)
{
    struct import *import = plan->import;
    struct arena *arena = &import->session->arena;
    struct preflight check;
    int rc = preflight_open(&check, import->client, false, err);

    check.guard.trusted = import->layout.base;
    if (rc == 0 && !plan->to_none) {
        count_switch(plan, &check, arena);
    }
    rc = rc == 0 && !plan->stored ? count_files(plan, &check, arena, err) : rc;
    rc = rc == 0 ? preflight_releases(&check, err) : rc;
    if (rc == 0 && preflight_quotas(&check, NULL) != 0) {
        rc = make_room(plan, &check, err);
    }
    /* A real run sends the largest file first, which is the same test. */
    if (rc == 0 && (import->diff != NULL || plan->n_freed > 0)) {
        rc = preflight_size(&check, err);
    }
    preflight_close(&check);
    return rc;
}
