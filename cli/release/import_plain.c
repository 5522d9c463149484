/* The plain layout: read what is under the prefix, as far as it is ours, compare it with
 * the folder, and change the difference in one transaction that holds only if nobody
 * changed a key meanwhile.
 *
 * What can fail: too many changes for one transaction, and others who keep changing the
 * same keys, after some rounds. */
#include "cli/release/import.h"

#include <string.h>

#include "base/limits.h"
#include "cli/errors.h"
#include "cli/pages.h"
#include "cli/print/key_range.h"
#include "cli/print/print_ops.h"
#include "cli/release/lock_lookup.h"
#include "cli/release/ownership.h"
#include "cli/release/period_history.h"
#include "cli/release/preflight.h"
#include "cli/txn/txn_build.h"

#define ROUNDS_MAX   10
#define COMPARES_MAX 8 /* servers may have a low --max-txn-ops */

struct slice import_key(struct slice base, const struct tree_file *file,
                        struct arena *arena)
{
    return slice_join(base, slice_str(file->path), arena);
}

bool import_fits_txn(const struct tree *tree, struct slice base)
{
    uint64_t bytes = TXN_BUILD_ENVELOPE;

    for (size_t i = 0; i < tree->n; i++) {
        bytes += TXN_BUILD_OP_OVERHEAD + base.len + strlen(tree->files[i].path) +
                 tree->files[i].size;
    }
    return tree->n <= LIMIT_TXN_OPS && bytes <= LIMIT_REQUEST_BYTES;
}

/* A merge of two sorted lists, the folder's files and the keys of the store. */
struct merge {
    struct import *import;
    struct import_result *result;
    struct txn_build txn;
    struct preflight check;
    struct lock_lookup lookup;
    struct lock_skips look_alikes;
    struct deleted_keys leased;
    struct arena *arena;               /* of this round */
    size_t next;                       /* file */
    struct slice gone_from, gone_last; /* a run of keys to delete; from.len 0: none */
};

static int no_room(const struct merge *m, struct err *err)
{
    return err_set(err, ERR_TOO_BIG,
                   "the changes under %.*s do not fit in one transaction (%d "
                   "operations, %llu bytes); --release stores the directory as a "
                   "release instead",
                   (int)m->import->layout.base.len,
                   (const char *)m->import->layout.base.ptr, LIMIT_TXN_OPS,
                   LIMIT_REQUEST_BYTES);
}

static int add_put(struct merge *m, const struct tree_file *file, size_t old_size,
                   struct slice content, struct err *err)
{
    struct slice key = import_key(m->import->layout.base, file, m->arena);

    if (!txn_build_fits(&m->txn, key.len, content.len, 0)) {
        return no_room(m, err);
    }
    txn_build_put(&m->txn, key, content);
    preflight_add(&m->check, GUARD_PUT, key, old_size, content);
    return 0;
}

/* Ends a run of keys to delete: one operation for all of them. */
static int end_run(struct merge *m, struct err *err)
{
    static const uint8_t zero[1];
    struct slice from = m->gone_from;

    if (from.len == 0) {
        return 0;
    }
    if (!txn_build_fits(&m->txn, from.len, m->gone_last.len + 1, 0)) {
        return no_room(m, err);
    }
    txn_build_del(&m->txn, from, slice_join(m->gone_last, slice_of(zero, 1), m->arena));
    m->gone_from = slice_of(NULL, 0);
    return 0;
}

/* In a dry run: what a key becomes. Modes are kept with releases only. */
static int show(struct merge *m, const Mvccpb__KeyValue *kv, const struct tree_file *file,
                struct slice content, struct err *err)
{
    size_t base = m->import->layout.base.len;
    struct file_item before = {0}, after = {0};

    if (m->import->diff == NULL) {
        return 0;
    }
    if (kv != NULL) {
        before.path = slice_of(kv->key.data + base, kv->key.len - base);
        before.content = slice_of(kv->value.data, kv->value.len);
    }
    if (file != NULL) {
        after.path = slice_str(file->path);
        after.content = content;
        after.modes = file->private ? FILE_PRIVATE : 0;
    }
    return diff_file(m->import->diff, &before, &after, err);
}

/* Counts the key as skipped if the change would damage a lock. kv may be NULL. */
static int check_lock(struct merge *m, struct slice key, const Mvccpb__KeyValue *kv,
                      struct key_state next, bool *skips, struct err *err)
{
    enum lock_state state = lock_state_check(key, key_state_of_message(kv), next);
    int rc = period_history_resolve(m->import->client, key,
                                    kv != NULL ? kv->mod_revision : 0, &state, err);

    *skips = state != LOCK_STATE_NONE;
    if (rc == 0 && *skips) {
        lock_skips_add(&m->result->locks, arena_dup(&m->import->session->arena, key));
    }
    return rc;
}

/* A file that the store does not have. */
static int add_new(struct merge *m, struct err *err)
{
    const struct tree_file *file = &m->import->tree->files[m->next++];
    struct slice key = import_key(m->import->layout.base, file, m->arena);
    struct slice content;
    int64_t lease;
    bool skips;
    int rc = end_run(m, err);

    rc = rc == 0 ? tree_read(m->import->tree, file, m->arena, &content, err) : rc;
    if (rc != 0) {
        return rc;
    }
    rc = lock_lookup_exported(&m->lookup, key, content, &lease, &m->look_alikes, err);
    if (rc == 0) {
        rc = check_lock(m, key, NULL, (struct key_state){true, content, lease}, &skips,
                        err);
    }
    if (rc != 0 || skips) {
        return rc;
    }
    rc = add_put(m, file, PREFLIGHT_ABSENT, content, err);
    m->result->created += rc == 0;
    return rc == 0 ? show(m, NULL, file, content, err) : rc;
}

/* A file that the store has under the same key. */
static int add_existing(struct merge *m, const Mvccpb__KeyValue *kv, struct err *err)
{
    const struct tree_file *file = &m->import->tree->files[m->next++];
    struct slice content;
    bool skips;
    int rc = end_run(m, err);

    rc = rc == 0 ? tree_read(m->import->tree, file, m->arena, &content, err) : rc;
    if (rc != 0) {
        return rc;
    }
    if (slice_eq(content, slice_of(kv->value.data, kv->value.len))) {
        m->result->unchanged++;
        return 0;
    }
    rc = check_lock(m, api_slice(kv->key), kv, (struct key_state){true, content, 0},
                    &skips, err);
    if (rc != 0 || skips) {
        return rc;
    }
    rc = add_put(m, file, kv->value.len, content, err);
    m->result->changed += rc == 0;
    return rc == 0 ? show(m, kv, file, content, err) : rc;
}

/* A key of the store that is not in the folder. */
static int add_stale(struct merge *m, const Mvccpb__KeyValue *kv, struct err *err)
{
    struct slice key = arena_dup(m->arena, slice_of(kv->key.data, kv->key.len));
    bool skips;
    int rc;

    if (!m->import->options->prune) {
        enum lock_state state =
            lock_state_check(key, key_state_of_message(kv), KEY_ABSENT);

        m->result->stale += state == LOCK_STATE_NONE || state == LOCK_STATE_PERIOD;
        return 0;
    }
    rc = check_lock(m, key, kv, KEY_ABSENT, &skips, err);
    if (rc != 0 || skips) {
        return rc == 0 ? end_run(m, err) : rc;
    }
    m->result->deleted++;
    if (kv->lease != 0) {
        deleted_keys_add(&m->leased, key);
    }
    preflight_add(&m->check, GUARD_DELETE, key, kv->value.len, slice_of(NULL, 0));
    m->gone_from = m->gone_from.len == 0 ? key : m->gone_from;
    m->gone_last = key;
    return show(m, kv, NULL, slice_of(NULL, 0), err);
}

static int merge_kv(struct merge *m, const Mvccpb__KeyValue *kv, struct err *err)
{
    const struct tree *tree = m->import->tree;
    struct slice base = m->import->layout.base;
    struct slice path = slice_of(kv->key.data + base.len, kv->key.len - base.len);

    for (;;) {
        int order =
            m->next < tree->n ? slice_cmp(slice_str(tree->files[m->next].path), path) : 1;
        int rc;

        if (order == 0) {
            return add_existing(m, kv, err);
        }
        if (order > 0) {
            return add_stale(m, kv, err);
        }
        rc = add_new(m, err);
        if (rc != 0) {
            return rc;
        }
    }
}

/* Reads a range of the store in pages and compares it with the files that belong there.
 */
static int merge_range(struct merge *m, const struct owned_range *range, int64_t rev,
                       struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc;

    request.key = api_bytes(range->from);
    request.range_end = api_bytes(range->to);
    request.revision = rev;
    pages_open(&pages, m->import->client, &request);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            rc = merge_kv(m, page->kvs[i], err);
        }
        if (rc != 0) {
            break;
        }
    }
    pages_close(&pages);
    return rc == 0 ? end_run(m, err) : rc;
}

/* Nobody may have changed a key of ours. There are few conditions in a transaction, so
 * the last one covers all ranges that are left. */
static void add_conditions(struct merge *m, const struct owned *owned)
{
    const struct owned_range *ranges = owned->ranges.items;
    size_t n = owned->ranges.n < COMPARES_MAX ? owned->ranges.n : COMPARES_MAX;

    for (size_t i = 0; i < n; i++) {
        size_t last = i + 1 < n ? i : owned->ranges.n - 1;

        txn_build_if_unchanged(&m->txn, ranges[i].from, ranges[last].to, owned->revision);
    }
}

static int merge_all(struct merge *m, struct err *err)
{
    const struct import *import = m->import;
    struct owned owned;
    int rc =
        owned_find(&owned, import->client, &import->layout, import->tree, m->arena, err);

    if (rc != 0) {
        return rc;
    }
    add_conditions(m, &owned);
    m->lookup.client = import->client;
    for (size_t i = 0; i < import->tree->n; i++) {
        const struct tree_file *file = &import->tree->files[i];

        lock_lookup_add(&m->lookup, import_key(import->layout.base, file, m->arena));
    }
    for (size_t i = 0; rc == 0 && i < owned.ranges.n; i++) {
        rc = merge_range(m, &owned.ranges.items[i], owned.revision, err);
    }
    while (rc == 0 && m->next < import->tree->n) {
        rc = add_new(m, err);
    }
    lock_lookup_close(&m->lookup);
    m->result->beside_releases = owned.has_releases;
    m->result->n_nested = owned.n_nested;
    m->result->nested = arena_dup(&import->session->arena, owned.nested);
    return rc;
}

/* One round; *done is false when the keys changed meanwhile. */
static int import_once(struct import *import, struct arena *arena, bool *done,
                       struct import_result *result, struct err *err)
{
    struct merge m = {.import = import, .result = result, .arena = arena};
    Etcdserverpb__TxnResponse *res;
    int rc;

    *result = (struct import_result){0};
    m.leased.arena = &import->session->arena;
    txn_build_init(&m.txn, arena);
    rc = preflight_open(&m.check, import->client, false, err);
    rc = rc == 0 ? merge_all(&m, err) : rc;
    if (rc == 0 && import->diff != NULL) {
        m.check.envelope = protobuf_c_message_get_packed_size(&m.txn.request.base) -
                           m.check.largest_key.len - m.check.largest_value;
        rc = preflight_check(&m.check, err);
    } else if (rc == 0) { /* the server judges the one transaction itself */
        rc = preflight_releases(&m.check, err);
    }
    preflight_close(&m.check);
    if (rc != 0) {
        return rc;
    }
    if (m.txn.request.n_success == 0 || import->diff != NULL) {
        lock_lookup_warn(&m.look_alikes);
        deleted_keys_commit(import->leased, &m.leased, 0);
        *done = true;
        return 0;
    }
    rc = client_call(import->client, &client_txn, &m.txn.request.base, arena, &res, err);
    if (rc == 0) {
        *done = res->succeeded;
        result->revision = res->header != NULL ? res->header->revision : 0;
    }
    if (*done) {
        deleted_keys_commit(import->leased, &m.leased, result->revision);
    }
    if (rc != 0 || *done) { /* no round follows */
        lock_lookup_warn(&m.look_alikes);
    }
    return rc;
}

int import_plain(struct import *import, struct import_result *result, struct err *err)
{
    bool done = false;
    int rc = 0;

    for (int round = 0; rc == 0 && !done && round < ROUNDS_MAX; round++) {
        struct arena arena;

        arena_init(&arena, LIMIT_CLIENT_ARENA);
        rc = import_once(import, &arena, &done, result, err);
        arena_close(&arena);
    }
    if (rc == 0 && !done) {
        return err_set(err, ERR_CONFLICT,
                       "other clients keep changing keys under %.*s; nothing was stored",
                       (int)import->layout.base.len,
                       (const char *)import->layout.base.ptr);
    }
    return rc;
}
