/* Appends each change to the history and the index with the numbers that etcd gave it,
 * and stores a batch whenever the tail is full. Every rule that load.c checks is checked
 * here first, so that a file that was validated also restores.
 *
 * The oldest version of a key may be one whose predecessors etcd has compacted. Such a
 * row names REMOVED_ROW, which never exists, as a row does after kvd's own compaction.
 * Whether the compact revision explains these rows is checked at the end. */
#include "kv/import.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/bytes.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/import_auth.h"
#include "kv/key_text.h"
#include "kv/kv_private.h"
#include "kv/span.h"

#define REMOVED_ROW 1
#define COUNTER_MAX (UINT64_C(1) << 53) /* of Raft indexes, terms and auth revisions */

struct kv_import {
    struct kv_import_options options;
    struct kv *kv;
    int64_t orphan_rev; /* of the newest change whose predecessor is missing; or 0 */
    int64_t gap_rev;    /* the newest revision without a change; or 0 */
    struct err fatal;
};

void kv_import_warn(const struct kv_import *import, const char *format, ...)
{
    char text[2 * ERR_TEXT_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    import->options.warn(import->options.owner, text);
}

/* ---- the store ---- */

static void on_fatal(void *owner, const char *text)
{
    err_set(&((struct kv_import *)owner)->fatal, ERR_IO, "%s", text);
}

static bool has_database(const struct kv_import *import)
{
    return import->options.path != NULL;
}

static struct kv *new_without_database(void)
{
    struct kv *kv = mem_zero(sizeof(*kv));

    kv->meta = META_INIT;
    kv->storage = mem_zero(sizeof(*kv->storage));
    index_open(&kv->index);
    leases_open(&kv->leases);
    return kv;
}

static void drop_tail(struct kv *kv)
{
    while (kv->storage->tail.first != NULL) {
        tail_drop_first(&kv->storage->tail);
    }
}

static void free_without_database(struct kv *kv)
{
    drop_tail(kv);
    auth_close(&kv->auth);
    leases_close(&kv->leases);
    index_close(&kv->index);
    free(kv->storage);
    free(kv);
}

/* The checkpoint keeps the SQLite WAL from growing to the size of the database. */
static int store_batch(struct kv_import *import, struct err *err)
{
    struct kv *kv = import->kv;
    int rc;

    if (!has_database(import)) {
        drop_tail(kv);
        return 0;
    }
    kv_commit(kv);
    if (import->fatal.code != 0) {
        return err_set(err, import->fatal.code, "%s", import->fatal.text);
    }
    if ((rc = storage_flush(kv, err)) != 0 ||
        (rc = db_checkpoint(&kv->storage->writer.db, err)) != 0) {
        return err_prefix(err, rc, "%s", kv->path);
    }
    kv_begin(kv);
    return 0;
}

int kv_import_open(struct kv_import **out, const struct kv_import_options *options,
                   struct err *err)
{
    struct kv_import *import = mem_zero(sizeof(*import));
    const struct kv_options store = {.env = options->env,
                                     .path = options->path,
                                     .fatal = on_fatal,
                                     .fatal_owner = import};
    int rc = 0;

    import->options = *options;
    if (has_database(import)) {
        rc = kv_open(&import->kv, &store, err);
    } else {
        import->kv = new_without_database();
    }
    if (rc != 0) {
        free(import);
        return rc;
    }
    storage_begin_after(import->kv, REMOVED_ROW);
    kv_begin(import->kv);
    *out = import;
    return 0;
}

/* ---- records ---- */

static bool row_is_valid(const struct kv *kv, const struct row *row)
{
    if (row->key.len == 0 || row->rev < 2 || row->rev < kv->meta.revision ||
        row->rev > KV_REVISION_MAX / 2 || row->number < 0 ||
        row->number > KV_REVISION_MAX) {
        return false;
    }
    if (row->number == 0) {
        return row->created == 0 && row->lease == 0 && row->value.len == 0;
    }
    return row->number == 1 ? row->created == row->rev
                            : row->created > 1 && row->created <= row->rev;
}

static int reject_row(const struct row *row, const char *why, struct err *err)
{
    char key[KEY_TEXT_MAX];

    return err_set(err, ERR_INVALID, "key \"%s\" at revision %" PRId64 " %s",
                   key_text(row->key, key), row->rev, why);
}

int kv_import_change(struct kv_import *import, const Mvccpb__KeyValue *change,
                     struct err *err)
{
    struct kv *kv = import->kv;
    struct row row = {.rev = change->mod_revision,
                      .created = change->create_revision,
                      .number = change->version,
                      .lease = change->lease,
                      .key = api_slice(change->key),
                      .value = api_slice(change->value)};
    const struct version version = {.seq = kv->meta.seq + 1,
                                    .rev = row.rev,
                                    .created = row.created,
                                    .number = row.number,
                                    .lease = row.lease,
                                    .value_len = (uint32_t)row.value.len};
    struct index_place place;
    struct key *key;

    if (!row_is_valid(kv, &row)) {
        return reject_row(&row, "is damaged", err);
    }
    if (row.key.len + row.value.len > LIMIT_ENTRY_BYTES) {
        return reject_row(&row,
                          "is larger than kvd supports; delete it in etcd, compact, and "
                          "save a new snapshot",
                          err);
    }
    key = index_locate(&kv->index, row.key, &place);
    if (key != NULL && !key_accepts(key, &version)) {
        return reject_row(&row, "contradicts its previous version", err);
    }
    if (key != NULL) {
        row.prev = key->seq;
    } else if (row.number != 1) {
        row.prev = REMOVED_ROW;
        import->orphan_rev = row.rev;
    }
    import->gap_rev = row.rev > kv->meta.revision + 1 ? row.rev - 1 : import->gap_rev;
    kv->meta.revision = row.rev;
    history_number(kv, &row);
    key = index_add(&kv->index, &place, row.key, &version);
    tail_add_row(&kv->storage->tail, key, &row);
    return kv->storage->tail.bytes < LIMIT_TAIL_BYTES / 2 ? 0 : store_batch(import, err);
}

int kv_import_lease(struct kv_import *import, int64_t id, int64_t ttl, struct err *err)
{
    struct kv *kv = import->kv;

    if (id == 0 || ttl < 1 || ttl > KV_LEASE_TTL_MAX || lease_find(kv, id) != NULL) {
        return err_set(err, ERR_INVALID,
                       "lease %016" PRIx64 " with TTL %" PRId64 " is damaged",
                       (uint64_t)id, ttl);
    }
    lease_add(kv, id, ttl, lease_deadline(kv, ttl));
    return 0;
}

int kv_import_user(struct kv_import *import, Authpb__User *user, struct err *err)
{
    return import_auth_user(import->kv, user, err);
}

int kv_import_role(struct kv_import *import, Authpb__Role *role, struct err *err)
{
    size_t n_empty = import_auth_tidy_role(role);
    char name[KEY_TEXT_MAX];

    if (n_empty > 0) {
        kv_import_warn(import,
                       "role \"%s\" has permissions that grant nothing, such as an empty "
                       "range; omitted: %zu",
                       key_text(api_slice(role->name), name), n_empty);
    }
    return import_auth_role(import->kv, role, err);
}

/* ---- the end ---- */

/* etcd keeps such a key forever, while kvd requires that every key's lease exists. */
static void add_missing_leases(struct kv_import *import)
{
    struct kv *kv = import->kv;
    const struct span all = {.from = slice_str(""), .unbounded = true};
    struct index_place place;

    for (struct key *key = index_first(&kv->index, &all, all.from, &place); key != NULL;
         key = index_next(&kv->index, &all, &place)) {
        char name[KEY_TEXT_MAX];

        if (key->lease == 0 || lease_find(kv, key->lease) != NULL) {
            continue;
        }
        lease_add(kv, key->lease, KV_LEASE_TTL_MAX, lease_deadline(kv, KV_LEASE_TTL_MAX));
        kv_import_warn(import,
                       "key \"%s\" has lease %016" PRIx64
                       ", which the snapshot lacks; the lease is restored with the "
                       "maximum TTL, so that its keys stay until you revoke it",
                       key_text(key_name(key), name), (uint64_t)key->lease);
    }
}

static int check_meta(const struct kv_import *import, const struct kv_import_meta *meta,
                      struct err *err)
{
    const struct auth_item *root =
        auth_find(import->kv, AUTH_USER, slice_str(KV_AUTH_ROOT));

    if (meta->index > COUNTER_MAX || meta->term > COUNTER_MAX ||
        meta->auth_revision > COUNTER_MAX || meta->revision > KV_REVISION_MAX / 2 ||
        meta->compact_revision < -1 || meta->compact_revision > KV_REVISION_MAX / 2) {
        return err_set(err, ERR_INVALID, "a revision or Raft index is out of range");
    }
    if (import->orphan_rev > i64_max(meta->compact_revision, 0)) {
        return err_set(err, ERR_INVALID,
                       "the key changed at revision %" PRId64
                       " has lost its previous version, which was not compacted",
                       import->orphan_rev);
    }
    if (meta->auth_enabled && (root == NULL || !root->is_root)) {
        return err_set(err, ERR_INVALID,
                       "authentication is enabled, but there is no user root with the "
                       "role root");
    }
    return 0;
}

static void set_meta(struct meta *to, const struct kv_import_meta *from)
{
    to->applied_index = u64_max(from->index, 1);
    to->applied_term = u64_max(from->term, 1);
    to->revision = i64_max(to->revision, i64_max(from->revision, from->compact_revision));
    to->compact_revision = from->compact_revision;
    to->auth_enabled = from->auth_enabled;
    to->auth_revision = u64_max(from->auth_revision, 1);
}

int kv_import_finish(struct kv_import *import, const struct kv_import_meta *meta,
                     struct kv_imported *out, struct err *err)
{
    struct kv *kv = import->kv;
    struct kv_imported imported;
    int rc = check_meta(import, meta, err);

    if (rc != 0) {
        return rc;
    }
    if (import->gap_rev > i64_max(meta->compact_revision, 0)) {
        kv_import_warn(import,
                       "revision %" PRId64 " is missing although it was not compacted; "
                       "etcd's database may have lost changes",
                       import->gap_rev);
    }
    add_missing_leases(import);
    set_meta(&kv->meta, meta);
    imported = (struct kv_imported){.index = kv->meta.applied_index,
                                    .term = kv->meta.applied_term,
                                    .hash = hash_state(&kv->meta),
                                    .revision = kv->meta.revision,
                                    .keys = kv->index.n_live,
                                    .leases = kv->leases.n,
                                    .users = kv->auth.lists[AUTH_USER].n,
                                    .roles = kv->auth.lists[AUTH_ROLE].n,
                                    .auth_enabled = meta->auth_enabled};
    rc = store_batch(import, err);
    if (rc == 0 && has_database(import)) {
        kv_commit(kv);
        import->kv = NULL;
        rc = kv_close_checked(kv, err);
    }
    if (rc == 0) {
        *out = imported;
    }
    return rc;
}

void kv_import_close(struct kv_import *import)
{
    if (import == NULL) {
        return;
    }
    if (!has_database(import)) {
        free_without_database(import->kv);
    } else if (import->kv != NULL) {
        import->kv->dead = true;
        import->kv->storage->is_discarded = true;
        kv_close(import->kv);
    }
    free(import);
}
