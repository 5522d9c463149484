/* Reads the keys below a prefix at one revision. First chooses the release, then lists
 * all keys to verify that it is complete, then reads the values page by page. */
#include "cli/files/export.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/layout.h"
#include "cli/files/release.h"
#include "cli/pages.h"
#include "cli/print/key_range.h"
#include "cli/print/quote.h"

typedef int (*each_cb)(struct export *ex, size_t i, const Mvccpb__KeyValue *kv,
                       void *owner, struct err *err);

/* Consul marks a folder with an empty key that ends with a slash. That is not a file.
 * If `listed`, kv lacks its value. */
static int check_folder_key(struct export *ex, const Mvccpb__KeyValue *kv, bool listed,
                            bool *is_folder, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    Etcdserverpb__RangeResponse *res;
    int rc;

    *is_folder = !ex->release && kv->value.len == 0 && kv->key.len > 0 &&
                 kv->key.data[kv->key.len - 1] == '/';
    if (!*is_folder || !listed) {
        return 0;
    }
    request.key = kv->key;
    request.revision = ex->rev;
    rc = client_call(ex->client, &client_range, &request.base, &arena, &res, err);
    *is_folder = rc == 0 && res->n_kvs == 1 && res->kvs[0]->value.len == 0;
    arena_close(&arena);
    return rc;
}

/* Calls back for each key of a range, in order. */
static int each_in(struct export *ex, struct key_range range, bool keys_only, size_t *n,
                   each_cb each, void *owner, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc;

    request.key = range.key;
    request.range_end = range.range_end;
    request.revision = ex->rev;
    request.keys_only = keys_only;
    pages_open(&pages, ex->client, &request);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            struct slice key = slice_of(page->kvs[i]->key.data, page->kvs[i]->key.len);
            bool is_folder;

            rc = check_folder_key(ex, page->kvs[i], keys_only, &is_folder, err);
            if (rc == 0 && !is_folder &&
                (!ex->beside_releases || !layout_is_pointer(&ex->layout, key))) {
                rc = each(ex, (*n)++, page->kvs[i], owner, err);
            }
        }
        if (rc != 0) {
            break;
        }
    }
    pages_close(&pages);
    return rc;
}

/* Calls back for each key that becomes a file: those below the base, except releases. */
static int each_key(struct export *ex, bool keys_only, each_cb each, void *owner,
                    struct err *err)
{
    struct key_range all = key_range_of_prefix(ex->base, &ex->arena);
    struct key_range releases;
    size_t n = 0;
    int rc;

    if (!ex->beside_releases) {
        return each_in(ex, all, keys_only, &n, each, owner, err);
    }
    releases = key_range_of_prefix(ex->layout.releases, &ex->arena);
    rc = each_in(ex, (struct key_range){all.key, releases.key}, keys_only, &n, each,
                 owner, err);
    return rc != 0 ? rc
                   : each_in(ex, (struct key_range){releases.range_end, all.range_end},
                             keys_only, &n, each, owner, err);
}

static struct slice path_of(const struct export *ex, const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->key.data + ex->base.len, kv->key.len - ex->base.len);
}

static int add_path(struct export *ex, size_t i, const Mvccpb__KeyValue *kv, void *owner,
                    struct err *err)
{
    (void)owner;
    if (i == LIMIT_TREE_FILES) {
        return err_set(err, ERR_TOO_BIG, "more than %d keys are under %.*s",
                       LIMIT_TREE_FILES, (int)ex->base.len, (const char *)ex->base.ptr);
    }
    ex->paths = array_grow(ex->paths, ex->n, &ex->capacity, sizeof(*ex->paths));
    ex->oldest =
        i == 0 || kv->create_revision < ex->oldest ? kv->create_revision : ex->oldest;
    ex->newest = kv->mod_revision > ex->newest ? kv->mod_revision : ex->newest;
    ex->paths[ex->n++] = arena_dup(&ex->arena, path_of(ex, kv));
    return 0;
}

/* ---- reading ---- */

struct reading {
    export_cb each;
    void *owner;
    struct release_sum sum;
    size_t n; /* files so far */
};

/* Both passes read the same revision, so they must return the same keys. */
static int reads_differ(const struct export *ex, struct err *err)
{
    return err_set(err, ERR_CORRUPT,
                   "two reads of %.*s at revision %" PRId64
                   " differ; nothing was written",
                   (int)ex->base.len, (const char *)ex->base.ptr, ex->rev);
}

static int read_file(struct export *ex, size_t i, const Mvccpb__KeyValue *kv, void *owner,
                     struct err *err)
{
    struct slice content = slice_of(kv->value.data, kv->value.len);
    struct slice path = path_of(ex, kv);
    struct reading *reading = owner;
    uint8_t hash[RELEASE_SUM_BYTES];

    if (i >= ex->n || !slice_eq(path, ex->paths[i])) {
        return reads_differ(ex, err);
    }
    release_sum_hash(content, hash);
    release_sum_add_hash(&reading->sum, path, hash);
    reading->n++;
    return reading->each(reading->owner, i, content, hash, err);
}

bool export_sum_known(const struct export *ex)
{
    return ex->sum.len == RELEASE_SUM_TEXT - 1;
}

/* Rejects a release whose files were modified after it was activated. */
static int check_sum(const struct export *ex, const char *sum, struct err *err)
{
    if (!export_sum_known(ex) || slice_eq(ex->sum, slice_str(sum))) {
        return 0;
    }
    return err_set(err, ERR_INVALID,
                   "the files under %.*s differ from those that were released",
                   (int)ex->base.len, (const char *)ex->base.ptr);
}

int export_read(struct export *ex, export_cb each, void *owner, struct err *err)
{
    struct reading reading = {.each = each, .owner = owner};
    char sum[RELEASE_SUM_TEXT];
    int rc;

    release_sum_begin(&reading.sum);
    rc = each_key(ex, false, read_file, &reading, err);
    release_sum_end(&reading.sum, sum);
    ex->modified =
        ex->manifest.sum.len > 0 && !slice_eq(ex->manifest.sum, slice_str(sum));
    rc = rc == 0 && reading.n != ex->n ? reads_differ(ex, err) : rc;
    return rc == 0 ? check_sum(ex, sum, err) : rc;
}

/* ---- choosing the release ---- */

#define VALUE_SHOWN 60 /* bytes of an invalid pointer */

/* Appends the remedy to the reason. */
static int refuse(const struct layout *layout, const char *why, struct err *err)
{
    return err_set(err, ERR_NOT_FOUND,
                   "%s; point to a complete release: kvctl put %.*s %.*sID/", why,
                   (int)layout->current.len, (const char *)layout->current.ptr,
                   (int)layout->releases.len, (const char *)layout->releases.ptr);
}

static int refuse_value(const struct layout *layout, struct err *err)
{
    char *value = quote_text(layout->value, VALUE_SHOWN);
    char *why =
        mem_printf("%.*s holds %s, which is no release of this prefix",
                   (int)layout->current.len, (const char *)layout->current.ptr, value);
    int rc = refuse(layout, why, err);

    free(why);
    free(value);
    return rc;
}

int export_refuse(const struct export *ex, const char *what, struct err *err)
{
    const struct layout *layout = &ex->layout;
    char *why;
    int rc;

    if (ex->beside_releases) {
        return err_set(
            err, ERR_NOT_FOUND,
            "%.*s is missing, though there are releases; import a release, or, "
            "if that key was deleted by mistake, restore it with kvctl release switch",
            (int)layout->current.len, (const char *)layout->current.ptr);
    }
    if (!slice_eq(ex->base, layout->pointer)) {
        return err_set(err, ERR_NOT_FOUND, "%s %.*s", what, (int)ex->base.len,
                       (const char *)ex->base.ptr);
    }
    why = mem_printf("%s %.*s, which %.*s names", what, (int)ex->base.len,
                     (const char *)ex->base.ptr, (int)layout->current.len,
                     (const char *)layout->current.ptr);
    rc = refuse(layout, why, err);
    free(why);
    return rc;
}

/* Without a pointer the plain keys are used, unless the pointer is merely invalid. */
static int choose_plain(struct export *ex, struct err *err)
{
    const struct layout *layout = &ex->layout;
    bool releases;
    int rc = release_any(ex->client, layout, ex->rev, &releases, err);

    if (rc == 0 && layout->pointer_rev > 0 &&
        (releases || layout_like_pointer(layout->value))) {
        return refuse_value(layout, err);
    }
    ex->base = layout->base;
    ex->beside_releases = releases;
    return rc;
}

/* Chooses the pointer that applies to this host. */
static int choose_pointer(struct export *ex, const struct export_choice *choice,
                          struct err *err)
{
    struct release_pointers pointers;
    const struct release_pointer *best;
    int rc = release_pointers_read(&pointers, ex->client, choice->prefix, choice->rev,
                                   &ex->arena, err);

    ex->layout = pointers.layout;
    best = rc == 0 ? host_pointer(choice->host, &pointers) : NULL;
    if (best != NULL) {
        ex->layout.current = release_pointer_key(&pointers.layout, best->who, &ex->arena);
        ex->rolled_back = host_is_rolled_back(choice->host, &pointers);
        ex->switch_rev = host_switch_rev(choice->host, &pointers);
        ex->layout.value = best->value;
        ex->layout.pointer = best->release;
        ex->layout.pointer_rev = best->rev;
        ex->sum = choice->release_id == NULL ? best->name.sum : ex->sum;
    }
    return rc;
}

/* Sets the prefix of the keys to export and the revision of all reads. */
static int choose_base(struct export *ex, const struct export_choice *choice,
                       struct err *err)
{
    int rc = choice->host != NULL ? choose_pointer(ex, choice, err)
                                  : layout_read(&ex->layout, choice->prefix, choice->rev,
                                                ex->client, &ex->arena, err);

    ex->rev = ex->layout.revision;
    ex->release = choice->release_id != NULL || ex->layout.pointer.len > 0;
    if (rc != 0 || !ex->release) {
        return rc != 0 ? rc : choose_plain(ex, err);
    }
    ex->base =
        choice->release_id == NULL
            ? ex->layout.pointer
            : layout_release(&ex->layout, slice_str(choice->release_id), &ex->arena);
    return 0;
}

/* Releases of other clients never had a manifest. One that kvctl activated is assumed to
 * have lost it. */
static int check_modes_lost(struct export *ex, const char *prefix, struct err *err)
{
    struct slice id = release_id_of(&ex->layout, ex->base);
    struct release_pointers pointers;
    int rc =
        release_pointers_read(&pointers, ex->client, prefix, ex->rev, &ex->arena, err);

    for (size_t i = 0; rc == 0 && i < pointers.n_log; i++) {
        for (size_t j = 0; j < pointers.log[i].n_after; j++) {
            const struct release_name *name = &pointers.log[i].after[j].name;

            ex->modes_lost |= slice_eq(name->id, id) && name->sum.len > 0;
        }
    }
    return rc == ERR_REFUSED ? 0 : rc; /* this user may not read the log */
}

static int check_complete(struct export *ex, bool optional, struct err *err)
{
    char what[80];
    int rc;

    if (ex->n == 0 && optional && !ex->release && ex->layout.pointer_rev == 0) {
        return 0;
    }
    if (ex->n == 0) {
        return ex->beside_releases
                   ? export_refuse(ex, "there are no keys under", err)
                   : err_set(err, ERR_NOT_FOUND, "there are no keys under %.*s",
                             (int)ex->base.len, (const char *)ex->base.ptr);
    }
    if (!ex->release) {
        return 0;
    }
    rc = release_manifest_read(ex->client, ex->base, ex->rev, &ex->arena, &ex->manifest,
                               err);
    if (rc != 0 || release_is_complete(&ex->manifest, ex->n, ex->oldest)) {
        return rc;
    }
    snprintf(what, sizeof(what), "not all %" PRId64 " files are under",
             ex->manifest.files);
    return export_refuse(ex, what, err);
}

/* ---- open and close ---- */

int export_open(struct export *ex, struct client *client,
                const struct export_choice *choice, struct err *err)
{
    int rc;

    *ex = (struct export){.client = client};
    arena_init(&ex->arena, LIMIT_CLIENT_ARENA);
    rc = choose_base(ex, choice, err);
    rc = rc == 0 ? each_key(ex, true, add_path, NULL, err) : rc;
    rc = rc == 0 ? check_complete(ex, choice->optional, err) : rc;
    return rc == 0 && ex->release && !ex->manifest.valid
               ? check_modes_lost(ex, choice->prefix, err)
               : rc;
}

void export_close(struct export *ex)
{
    free(ex->paths);
    arena_close(&ex->arena);
    *ex = (struct export){0};
}
