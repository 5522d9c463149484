/* Lists the keys and derives the excluded ranges from those of releases. The gaps between
 * these ranges are owned. */
#include "cli/release/ownership.h"

#include <stdlib.h>
#include <string.h>

#include "cli/pages.h"
#include "cli/print/key_range.h"
#include "cli/print/print_ops.h"
#include "cli/release/lock_lookup.h"
#include "cli/release/period_history.h"

static void add(struct owned *owned, struct owned_list *list, struct slice from,
                struct slice to)
{
    if (list->n == list->capacity) {
        struct owned_range *old = list->items;

        list->capacity = list->capacity > 0 ? 2 * list->capacity : 4;
        list->items = arena_alloc(owned->arena, list->capacity * sizeof(*list->items));
        if (list->n > 0) {
            memcpy(list->items, old, list->n * sizeof(*old));
        }
    }
    list->items[list->n++] = (struct owned_range){from, to};
}

static void exclude_prefix(struct owned *owned, struct slice prefix)
{
    struct key_range range = key_range_of_prefix(prefix, owned->arena);

    add(owned, &owned->excluded, slice_of(range.key.data, range.key.len),
        slice_of(range.range_end.data, range.range_end.len));
}

static void exclude_key(struct owned *owned, struct slice key)
{
    static const uint8_t zero[1];

    add(owned, &owned->excluded, key, slice_join(key, slice_of(zero, 1), owned->arena));
}

/* Returns whether the directory has files that would be stored under this prefix. */
static bool folder_has(const struct owned *owned, struct slice prefix)
{
    const struct tree *tree = owned->tree;
    size_t base = owned->layout->base.len;
    struct slice folder = slice_of(prefix.ptr + base, prefix.len - base);
    size_t from = 0;
    size_t to = tree->n;

    while (from < to) {
        size_t middle = from + (to - from) / 2;

        if (slice_cmp(slice_str(tree->files[middle].path), folder) < 0) {
            from = middle + 1;
        } else {
            to = middle;
        }
    }
    return from < tree->n && slice_starts_with(slice_str(tree->files[from].path), folder);
}

/* Converts "<prefix>/x/" to "<prefix>/x.hosts/". */
static struct slice hosts_of(struct owned *owned, struct slice prefix)
{
    return slice_join(slice_of(prefix.ptr, prefix.len - 1), slice_str(LAYOUT_HOSTS),
                      owned->arena);
}

/* Excludes the pointers and the switch log of a prefix. */
static void exclude_pointers(struct owned *owned, struct slice prefix)
{
    exclude_key(owned, slice_join(prefix, slice_str(LAYOUT_CURRENT), owned->arena));
    exclude_prefix(owned, slice_join(prefix, slice_str(LAYOUT_LOG), owned->arena));
    exclude_prefix(owned, slice_join(prefix, slice_str(LAYOUT_SOME), owned->arena));
}

void owned_begin(struct owned *owned, const struct layout *layout,
                 const struct tree *tree, struct arena *arena)
{
    *owned = (struct owned){.layout = layout, .tree = tree, .arena = arena};
}

void owned_add_key(struct owned *owned, struct slice key)
{
    bool ours = layout_release_of(owned->layout, key).len > 0;
    struct slice prefix = ours ? owned->layout->base : layout_nested(owned->layout, key);
    struct slice releases;

    if (prefix.len == 0 || slice_eq(prefix, owned->last)) {
        return;
    }
    prefix = arena_dup(owned->arena, prefix);
    owned->last = prefix;
    releases = slice_join(prefix, slice_str(LAYOUT_RELEASES "/"), owned->arena);
    if (folder_has(owned, releases)) {
        return;
    }
    if (ours) {
        owned->has_releases = true;
    } else {
        owned->nested = prefix;
        owned->n_nested++;
        exclude_prefix(owned, hosts_of(owned, prefix));
    }
    if (ours || folder_has(owned, prefix)) {
        exclude_pointers(owned, prefix);
        exclude_prefix(owned, releases);
    } else {
        exclude_prefix(owned, prefix);
    }
}

static int by_start(const void *a, const void *b)
{
    return slice_cmp(((const struct owned_range *)a)->from,
                     ((const struct owned_range *)b)->from);
}

void owned_end(struct owned *owned)
{
    struct key_range all = key_range_of_prefix(owned->layout->base, owned->arena);
    struct slice from = slice_of(all.key.data, all.key.len);
    struct slice to = slice_of(all.range_end.data, all.range_end.len);

    if (owned->excluded.n > 0) {
        qsort(owned->excluded.items, owned->excluded.n, sizeof(struct owned_range),
              by_start);
    }
    for (size_t i = 0; i < owned->excluded.n; i++) {
        const struct owned_range *other = &owned->excluded.items[i];

        if (slice_cmp(from, other->from) < 0) {
            add(owned, &owned->ranges, from, other->from);
        }
        from = slice_cmp(from, other->to) < 0 ? other->to : from;
    }
    if (slice_cmp(from, to) < 0) {
        add(owned, &owned->ranges, from, to);
    }
}

int owned_find(struct owned *owned, struct client *client, const struct layout *layout,
               const struct tree *tree, struct arena *arena, struct err *err)
{
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc;

    owned_begin(owned, layout, tree, arena);
    pages_open_keys(&pages, client, layout->base, 0, arena);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        if (owned->revision == 0 && page->header != NULL) {
            owned->revision = page->header->revision;
        }
        for (size_t i = 0; i < page->n_kvs; i++) {
            owned_add_key(owned, slice_of(page->kvs[i]->key.data, page->kvs[i]->key.len));
        }
    }
    pages_close(&pages);
    owned_end(owned);
    return rc;
}

int owned_exclude_locks(struct owned *owned, struct client *client, struct err *err)
{
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc = 0;

    pages_open_keys(&pages, client, owned->layout->base, owned->revision, owned->arena);
    while (rc == 0 && (rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        struct lock_lookup lookup = {.client = client};

        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            struct slice key = api_slice(page->kvs[i]->key);
            enum lock_state state;

            rc = lock_lookup_listed(&lookup, page, i, &state, err);
            if (rc == 0) {
                rc = period_history_resolve(client, key, page->kvs[i]->mod_revision,
                                            &state, err);
            }
            if (rc == 0 && state != LOCK_STATE_NONE) {
                exclude_key(owned, arena_dup(owned->arena, key));
            }
        }
        lock_lookup_close(&lookup);
    }
    pages_close(&pages);
    return rc;
}
