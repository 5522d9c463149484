/* Implements --keep. It spares the releases that a pointer names or a host reports, the
 * rollback target, and the release that the newest rollback withdrew. */
#include <stdlib.h>

#include "cli/files/json_text.h"
#include "cli/pages.h"
#include "cli/print/key_range.h"
#include "cli/release/import.h"
#include "cli/release/rollback.h"
#include "cli/release/switching.h"

/* The values below "<prefix>.hosts/" name releases; who may not read them spares none. */
static int read_reported(struct import *import, int64_t rev, json_t *ids, struct err *err)
{
    struct arena *arena = &import->session->arena;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct slice base = import->layout.base;
    const Etcdserverpb__RangeResponse *page;
    struct key_range range;
    struct pages pages;
    int rc;

    range = key_range_of_prefix(
        slice_join(slice_of(base.ptr, base.len - 1), slice_str(LAYOUT_HOSTS), arena),
        arena);
    request.key = range.key;
    request.range_end = range.range_end;
    request.revision = rev;
    pages_open(&pages, import->client, &request);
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
    return switching_denied(rc, import->session) ? 0 : rc;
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

int import_drop_old(struct import *import, struct slice new_id, int64_t switched,
                    size_t *gone, struct err *err)
{
    const struct import_options *options = import->options;
    struct catalog catalog;
    json_t *reports = json_object();
    const struct release_info *target = NULL;
    int64_t kept = 0;
    bool alone = true;
    int rc = catalog_read(&catalog, import->client, options->prefix, switched,
                          &import->session->arena, err);

    rc = rc == 0 ? read_reported(import, switched, reports, err) : rc;
    if (rc == 0) {
        target = rollback_target(&catalog).info;
    }
    for (size_t i = 0; rc == 0 && i < catalog.n; i++) {
        kept += catalog_is_live(&catalog.pointers, catalog.items[i].id) ||
                slice_eq(catalog.items[i].id, new_id);
    }
    for (size_t i = 0; rc == 0 && alone && i < catalog.n; i++) {
        const struct release_info *info = &catalog.items[i];

        if (catalog_is_live(&catalog.pointers, info->id) || slice_eq(info->id, new_id) ||
            slice_eq(info->id, last_taken_back(&catalog.pointers)) ||
            json_object_getn(reports, (const char *)info->id.ptr, info->id.len) != NULL ||
            (catalog_whole(info) && ++kept <= options->keep) || info == target) {
            continue;
        }
        rc = import_delete(import, info->prefix, switched, &alone, err);
        *gone += rc == 0 && alone;
    }
    json_decref(reports);
    return rc;
}
