/* Keys are classified by name, so a key that only looks like part of a release is at
 * worst deleted later than necessary. */
#include "cli/history/exact_order.h"

#include <string.h>

#include "base/limits.h"
#include "cli/release/switching.h"

static const char releases[] = "/" LAYOUT_RELEASES "/";

/* The offset of the first "/releases/" at or after `from`, or the key's length. */
static size_t find_releases(struct slice key, size_t from)
{
    const uint8_t *found =
        memmem(key.ptr + from, key.len - from, releases, sizeof(releases) - 1);

    return found != NULL ? (size_t)(found - key.ptr) : key.len;
}

bool exact_order_in_layout(struct slice key)
{
    return guard_is_pointer(key) || find_releases(key, 0) < key.len;
}

void exact_order_reset(struct exact_order *order)
{
    arena_close(&order->arena);
    order->cached = false;
}

static int read_pointers(struct exact_order *order, struct slice prefix, struct err *err)
{
    int rc;

    if (order->cached && slice_eq(prefix, order->prefix)) {
        return 0;
    }
    exact_order_reset(order);
    arena_init(&order->arena, LIMIT_CLIENT_ARENA);
    order->prefix = arena_dup(&order->arena, prefix);
    rc = release_pointers_read(&order->pointers, order->client,
                               slice_text(prefix, &order->arena), 0, &order->arena, err);
    order->denied = switching_denied(rc, order->client);
    order->cached = rc == 0 || order->denied;
    return order->cached ? 0 : rc;
}

/* Sets *used unless it is certain that no pointer names the key's release. */
static int check_use(struct exact_order *order, struct slice key, bool *used,
                     struct err *err)
{
    size_t at = find_releases(key, 0);
    int rc;

    *used = at < key.len;
    if (!*used || find_releases(key, at + 1) < key.len) {
        return 0;
    }
    rc = read_pointers(order, slice_of(key.ptr, at), err);
    if (rc != 0 || order->denied) {
        return rc;
    }
    *used = false;
    for (size_t i = 0; i < order->pointers.n; i++) {
        struct slice release = order->pointers.items[i].release;

        *used |= release.len > 0 && slice_starts_with(key, release);
    }
    return 0;
}

static bool is_manifest(struct slice key)
{
    return slice_ends_with(key, ".json") &&
           slice_ends_with(slice_before_last(key, '/'), "/" LAYOUT_RELEASES);
}

/* A file of a release may have the name of a pointer. Below "/releases/", only the value
 * tells them apart, and a deleted key is judged as a file. */
static bool is_pointer(const struct exact_change *change)
{
    return guard_is_pointer(change->key) &&
           (find_releases(change->key, 0) == change->key.len ||
            layout_like_pointer(change->value));
}

int exact_order_stage(struct exact_order *order, const struct exact_change *change,
                      enum exact_stage *stage, struct err *err)
{
    struct slice key = change->key;
    bool used = false;
    int rc = 0;

    if (is_pointer(change)) {
        *stage = EXACT_POINTERS;
    } else if (change->action != EXACT_DELETE) {
        bool frees = preflight_stage(order->check, key, change->old_size,
                                     change->value.len) == PREFLIGHT_FREES;

        *stage = frees && !exact_order_in_layout(key) ? EXACT_SHRINKS : EXACT_PUTS;
    } else if (is_manifest(key)) {
        *stage = EXACT_MANIFESTS;
    } else {
        rc = check_use(order, key, &used, err);
        *stage = used ? EXACT_RETIRED : EXACT_DELETES;
    }
    return rc;
}
