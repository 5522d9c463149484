/* Imports a directory as a release. If the plan finds a difference, stores the files
 * under a new release and switches the pointer; a small directory needs one transaction.
 *
 * Any call can fail. Readers see nothing before the switch. If the connection is lost, a
 * partial release remains unused, and the error names it. */
#include "cli/release/import_plan.h"

#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/minmax.h"
#include "cli/errors.h"
#include "cli/files/copy_mark.h"
#include "cli/lib/refusal.h"
#include "cli/print/key_range.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/release/retention.h"

#define TRIES      6     /* while other clients store the same release */
#define BACKOFF_US 50000 /* upper bound of the first delay */

/* ---- storing and switching ---- */

/* Adds the deletions that free quota, provided that their ranges are unchanged. */
static void add_freed(const struct import_plan *plan, struct txn_build *txn)
{
    for (size_t i = 0; i < plan->n_freed; i++) {
        struct slice from = api_slice(plan->freed[i].key);
        struct slice to = api_slice(plan->freed[i].range_end);

        if (to.len > 0) {
            txn_build_if_unchanged(txn, from, to, plan->pointers.revision);
        }
        txn_build_del(txn, from, to);
    }
}

/* Writes files, manifest and switch in one transaction. Sets *done to false if they do
 * not fit, or if this user may store but not switch. */
static int store_at_once(struct import_plan *plan, bool *done, int64_t *revision,
                         struct err *err)
{
    struct import *import = plan->import;
    const struct tree *tree = import->tree;
    struct arena *arena = &import->session->arena;
    struct key_range range = key_range_of_prefix(plan->release, arena);
    struct txn_build txn;
    int rc;

    *done = false;
    if (plan->to_none || plan->stored || plan->begun ||
        !import_fits_txn(tree, plan->release)) {
        return 0;
    }
    txn_build_init(&txn, arena);
    txn_build_if_empty(&txn, plan->release,
                       slice_of(range.range_end.data, range.range_end.len));
    switching_add(&plan->switching, &txn);
    if (plan->atomic) {
        add_freed(plan, &txn);
    }
    txn_build_put(&txn, release_manifest_key(plan->release, arena), plan->manifest);
    for (size_t i = 0; i < tree->n; i++) {
        struct slice key = import_key(plan->release, &tree->files[i], arena);
        struct slice content;

        if (!txn_build_fits(&txn, key.len, (size_t)tree->files[i].size, 0)) {
            return 0;
        }
        rc = contents_read(&plan->contents, tree, i, arena, &content, err);
        if (rc != 0) {
            return rc;
        }
        txn_build_put(&txn, key, content);
    }
    rc = switching_send(&plan->switching, import->session, &txn, revision, err);
    *done = rc == 0;
    return refusal_txn_too_large(rc, err) || switching_denied(rc, import->client) ? 0
                                                                                  : rc;
}

/* Deletes what a failed import left, unless a concurrent import of the same files has
 * activated it. Errors are dropped in favor of the import's error. */
static bool drop_new(struct import_plan *plan)
{
    struct import *import = plan->import;
    struct release_pointers now;
    bool gone = false;
    int rc = release_pointers_read(&now, import->client, import->options->prefix, 0,
                                   &import->session->arena, NULL);

    for (size_t i = 0; rc == 0 && i < now.n; i++) {
        if (slice_eq(now.items[i].release, plan->release)) {
            return true;
        }
    }
    return rc == 0 &&
           retention_delete(import->client, &import->layout, plan->release, now.revision,
                            NULL, &gone, NULL) == 0 &&
           gone;
}

static int clean_up(struct import_plan *plan, int rc, struct err *err)
{
    bool left = !drop_new(plan);

    return err_prefix(err, rc, "storing %.*s failed%s; readers are unaffected",
                      (int)plan->release.len, (const char *)plan->release.ptr,
                      left ? " and left keys behind" : "");
}

static int store(struct import_plan *plan, struct err *err)
{
    struct storing storing = {.import = plan->import,
                              .contents = &plan->contents,
                              .release = plan->release,
                              .manifest = plan->manifest,
                              .begun = plan->begun};
    int rc = plan->stored ? 0 : import_store(&storing, err);

    if (rc == 0 && !plan->stored) {
        plan->revision = storing.revision;
    }
    return rc == ERR_UNKNOWN || (rc != 0 && rc != ERR_CONFLICT && storing.revision > 0)
               ? clean_up(plan, rc, err)
               : rc;
}

static int explain_denied(const struct import_plan *plan, int rc, struct err *err)
{
    char *id = quote_unless_plain(plan->id);
    bool some = plan->who.len > 0;

    err_set(err, rc,
            "%s is stored, but this user may not switch to it; a user with permission "
            "can run: kvctl release switch %s %s%s%.*s",
            id, plan->import->options->prefix, id, some ? " --to " : "",
            (int)plan->who.len, some ? (const char *)plan->who.ptr : "");
    free(id);
    return rc;
}

/* Returns whether no switch has happened since the plan. The conflict was then with
 * clients that store the same release and may still switch to it. */
static bool is_contended(const struct import_plan *plan)
{
    struct import *import = plan->import;
    struct release_pointers now;
    bool moved = import->options->release_id == NULL ||
                 release_pointers_read(&now, import->client, import->options->prefix, 0,
                                       &import->session->arena, NULL) != 0;

    for (size_t i = 0; !moved && i < now.n; i++) {
        moved = now.items[i].rev > plan->pointers.revision;
    }
    return !moved && now.n == plan->pointers.n;
}

/* Switches to stored files, provided that they are unchanged. */
static int switch_to(struct import_plan *plan, int64_t *revision, struct err *err)
{
    struct import *import = plan->import;
    struct txn_build txn;
    int rc;

    txn_build_init(&txn, &import->session->arena);
    switching_add(&plan->switching, &txn);
    if (plan->atomic) {
        add_freed(plan, &txn);
    }
    switching_add_release(&txn, plan->release,
                          import_key(plan->release, &import->tree->files[0], txn.arena),
                          plan->revision);
    if (!plan->stored) { /* the first file may have been stored after a deletion */
        txn_build_if_there(&txn, release_manifest_key(plan->release, txn.arena));
    }
    rc = switching_send(&plan->switching, import->session, &txn, revision, err);
    if (rc == ERR_CONFLICT && !plan->stored && !is_contended(plan)) {
        drop_new(plan);
    }
    return switching_denied(rc, import->client) ? explain_denied(plan, rc, err) : rc;
}

static int free_records(const struct import_plan *plan, struct err *err)
{
    struct session *session = plan->import->session;
    Etcdserverpb__TxnResponse *res;
    struct txn_build txn;

    txn_build_init(&txn, &session->arena);
    for (size_t i = 0; i < plan->freed_records; i++) {
        txn_build_del(&txn, api_slice(plan->freed[2 * plan->freed_releases + i].key),
                      slice_of(NULL, 0));
    }
    return session_call(session, &client_txn, &txn.request.base, &res, err);
}

/* Each release is a range of files followed by its manifest. */
static int free_first(struct import_plan *plan, struct err *err)
{
    struct import *import = plan->import;
    bool done = true;
    int rc = 0;

    for (size_t i = 0; rc == 0 && done && i < 2 * plan->freed_releases; i += 2) {
        rc = retention_delete(import->client, &import->layout,
                              api_slice(plan->freed[i].key), plan->pointers.revision,
                              NULL, &done, err);
    }
    if (rc == 0 && done && plan->freed_records > 0) {
        rc = free_records(plan, err);
    }
    return rc == 0 && !done ? err_set(err, ERR_CONFLICT,
                                      "another client switched first; nothing was stored")
                            : rc;
}

static int store_and_switch(struct import_plan *plan, struct import_result *result,
                            struct err *err)
{
    bool done = false;
    int rc = plan->atomic ? 0 : free_first(plan, err);

    result->releases_deleted = plan->freed_releases;
    result->deleted = plan->freed_keys;
    rc = rc == 0 ? store_at_once(plan, &done, &result->revision, err) : rc;
    if (rc != 0 || done) {
        return rc;
    }
    rc = store(plan, err);
    if (rc == 0 && plan->to_none) {
        result->revision = plan->stored ? 0 : plan->revision;
        return 0;
    }
    return rc == 0 ? switch_to(plan, &result->revision, err) : rc;
}

/* ---- cleanup and retries ---- */

/* Deletes the plain keys that an earlier import left beside the releases, by importing an
 * empty directory. */
static int drop_plain(struct import *import, struct import_result *result,
                      struct err *err)
{
    static const struct tree nothing;
    struct import plain = *import;
    struct import_result dropped = {0};
    int rc;

    plain.tree = &nothing;
    rc = import_plain(&plain, &dropped, err);
    result->deleted += dropped.deleted;
    result->locks = dropped.locks;
    result->nested = dropped.nested;
    result->n_nested = dropped.n_nested;
    return rc;
}

static int show_diff(struct import_plan *plan, struct err *err)
{
    struct import *import = plan->import;
    struct file_source live, folder;
    char *name = switching_id_text(plan->live.id);
    int rc;

    import->diff->left = name;
    if (plan->live.id.len > 0) {
        file_source_release(&live, import->client, plan->live.prefix,
                            plan->live.manifest.modes, plan->pointers.revision);
    } else {
        file_source_empty(&live);
    }
    file_source_folder(&folder, import->tree);
    rc = diff_all(import->diff, &live, &folder, err);
    file_source_close(&live);
    file_source_close(&folder);
    free(name);
    return rc;
}

/* Implements --keep. It stops if another client switches meanwhile. */
static int drop_old(struct import *import, int64_t now, struct import_result *result,
                    struct err *err)
{
    struct slice id = release_id_of(&import->layout, result->release);
    struct retention retention;
    struct slice *expired = NULL;
    bool done = true;
    size_t n = 0;
    int rc =
        retention_open(&retention, import->session, import->options->prefix, now, err);

    if (rc == 0) {
        expired = retention_expired(&retention, id, import->options->keep,
                                    &import->session->arena, &n);
    }
    for (size_t i = 0; rc == 0 && done && i < n; i++) {
        rc = retention_delete(import->client, &import->layout, expired[i], now, NULL,
                              &done, err);
        result->releases_deleted += done;
        if (rc == ERR_UNSAFE) {
            fprintf(stderr, "--keep skipped a release: %s\n", err->text);
            done = true;
            rc = 0;
        }
    }
    retention_close(&retention);
    return rc;
}

/* Only releases created up to revision now can expire. */
static int prune(struct import *import, int64_t now, struct import_result *result,
                 struct err *err)
{
    const struct import_options *options = import->options;
    int rc = options->prune ? drop_plain(import, result, err) : 0;

    if (rc != 0) {
        return err_prefix(
            err, rc, "the release is active, but the keys outside it were not deleted");
    }
    if (options->keep > 0) {
        rc = drop_old(import, now, result, err);
    }
    return rc == 0
               ? 0
               : err_prefix(err, rc,
                            "the release is active, but old releases were not deleted");
}

/* Records that the directory is a copy of the new default release. */
static void update_mark(const struct import_plan *plan,
                        const struct import_result *result)
{
    const struct import_options *options = plan->import->options;
    struct err err;

    if (plan->copied.len > 0 && plan->who.len == 0 && !plan->to_none &&
        copy_mark_write(plan->import->tree->name, options->prefix,
                        release_id_of(&plan->pointers.layout, result->release),
                        &err) != 0) {
        fprintf(stderr, "%s\n", err.text);
    }
}

/* An import that changes nothing leaves undone what a script may rely on next. */
static void warn_unchanged(const struct import_plan *plan)
{
    const struct import_options *options = plan->import->options;

    if (options->release_id != NULL &&
        !slice_eq(plan->live.id, slice_str(options->release_id))) {
        char *live = switching_id_text(plan->live.id);

        fprintf(stderr,
                "warning: the ID %s was not used, because %s has the same files; use "
                "that ID in later commands\n",
                options->release_id, live);
        free(live);
    }
    for (size_t i = 0; options->to == NULL && i < plan->pointers.n; i++) {
        const struct release_pointer *other = &plan->pointers.items[i];

        if (other->name.id.len > 0 && !slice_eq(other->name.id, plan->live.id)) {
            char *id = switching_id_text(other->name.id);
            char *who = quote_unless_plain(other->who);

            fprintf(stderr,
                    "warning: @%s stays on %s; to withdraw it: "
                    "kvctl release switch %s none --to %s\n",
                    who, id, options->prefix, who);
            free(id);
            free(who);
        }
    }
}

/* Sets *again after a conflict with clients that store the same release. */
static int try_import(struct import *import, struct import_plan *plan,
                      struct import_result *result, bool *again, struct err *err)
{
    int rc = import_plan(import, plan, err);

    *again = false;
    result->same = plan->same;
    result->from = plan->live.id;
    result->release = result->same ? plan->live.prefix : plan->release;
    result->unchanged = result->same ? import->tree->n : 0;
    if (rc != 0 || result->same) {
        return rc;
    }
    result->known = plan->stored;
    result->created = plan->stored ? 0 : import->tree->n;
    if (!plan->to_none) {
        result->pointer = release_pointer_key(&plan->pointers.layout, plan->who,
                                              &import->session->arena);
    }
    if (import->diff != NULL) {
        return show_diff(plan, err);
    }
    rc = store_and_switch(plan, result, err);
    if (rc == 0) {
        deleted_keys_commit(import->leased, &plan->freed_leased, result->revision);
    }
    if (rc == 0 && plan->freed_records > 0) {
        fprintf(stderr,
                "warning: the quota is full, so %zu older record%s removed from the "
                "release log\n",
                plan->freed_records, plan->freed_records == 1 ? " was" : "s were");
    }
    *again = rc == ERR_CONFLICT && is_contended(plan);
    return rc;
}

/* Sleeps for a random time, so that conflicting imports do not collide again. */
static void back_off(int tries)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    usleep((useconds_t)(now.tv_nsec / 1000 % (BACKOFF_US << tries)));
}

int import_release(struct import *import, struct import_result *result, struct err *err)
{
    struct import_plan plan;
    bool again;
    int rc = try_import(import, &plan, result, &again, err);

    for (int tries = 0; again && tries < TRIES; tries++) {
        back_off(tries);
        rc = try_import(import, &plan, result, &again, err);
    }
    if (rc == 0 && plan.same) {
        warn_unchanged(&plan);
    }
    if (rc != 0 || import->diff != NULL) {
        return rc;
    }
    update_mark(&plan, result);
    return prune(import, i64_max(result->revision, plan.pointers.revision), result, err);
}
