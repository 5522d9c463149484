#include "cli/filter/values.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/pages.h"
#include "cli/print/key_range.h"

void values_open(struct values *values, values_cb read, void *owner)
{
    *values = (struct values){.read = read, .owner = owner};
    arena_init(&values->arena, LIMIT_FILTERED);
}

void values_close(struct values *values)
{
    free(values->reads);
    arena_close(&values->arena);
    *values = (struct values){0};
}

/* Copies bytes into the arena, or fails if it is full. */
static int copy_bytes(struct arena *arena, struct slice bytes, struct slice *out,
                      struct err *err)
{
    uint8_t *copy = arena_try(arena, bytes.len + 1);

    if (copy == NULL) {
        return err_set(err, ERR_TOO_BIG, "templates read more than %zu MiB of values",
                       (size_t)(LIMIT_FILTERED / MIB));
    }
    if (bytes.len > 0) {
        memcpy(copy, bytes.ptr, bytes.len);
    }
    *out = slice_of(copy, bytes.len);
    return 0;
}

int values_find(struct values *values, struct slice key, bool prefix,
                struct values_read *out, struct err *err)
{
    int rc;

    for (size_t i = 0; i < values->n; i++) {
        *out = values->reads[i];
        if (out->prefix == prefix && slice_eq(out->key, key)) {
            return 0;
        }
    }
    *out = (struct values_read){.prefix = prefix};
    rc = copy_bytes(&values->arena, key, &out->key, err);
    rc = rc == 0 ? values->read(values->owner, out, &values->arena, err) : rc;
    if (rc != 0) {
        return rc;
    }
    values->reads =
        array_grow(values->reads, values->n, &values->capacity, sizeof(*values->reads));
    values->reads[values->n++] = *out;
    return 0;
}

/* ---- reading from the store ---- */

struct found {
    struct value *items;
    size_t n;
    size_t capacity;
};

static int add_page(struct found *found, const Etcdserverpb__RangeResponse *page,
                    struct arena *arena, struct err *err)
{
    int rc = 0;

    if (found->n + page->n_kvs > found->capacity) {
        found->capacity = 2 * (found->n + page->n_kvs);
        found->items = mem_grow(found->items, found->capacity * sizeof(*found->items));
    }
    for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
        const Mvccpb__KeyValue *kv = page->kvs[i];
        struct value *value = &found->items[found->n++];

        rc = copy_bytes(arena, slice_of(kv->key.data, kv->key.len), &value->key, err);
        rc = rc == 0 ? copy_bytes(arena, slice_of(kv->value.data, kv->value.len),
                                  &value->value, err)
                     : rc;
    }
    return rc;
}

int values_of_store(void *owner, struct values_read *read, struct arena *arena,
                    struct err *err)
{
    const struct values_store *store = owner;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    struct found found = {0};
    struct arena range;
    struct slice items = {0};
    int rc;

    arena_init(&range, LIMIT_CLIENT_ARENA);
    request.key = api_bytes(read->key);
    if (read->prefix) {
        request.range_end = key_range_of_prefix(read->key, &range).range_end;
    }
    request.revision = store->rev;
    pages_open(&pages, store->client, &request);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        rc = add_page(&found, page, arena, err);
        if (rc != 0) {
            break;
        }
    }
    pages_close(&pages);
    arena_close(&range);
    rc = rc == 0
             ? copy_bytes(arena, slice_of(found.items, found.n * sizeof(*found.items)),
                          &items, err)
             : rc;
    free(found.items);
    if (rc == 0) {
        read->values = (const struct value *)(const void *)items.ptr;
        read->n = found.n;
    }
    return rc;
}
