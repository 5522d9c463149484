#include "cli/coverage.h"

#include <string.h>

#include "api/bytes.h"
#include "base/prefix.h"

void coverage_add(struct coverage *coverage, struct arena *arena, const char *role,
                  const Authpb__Permission *permission)
{
    if (coverage->n == coverage->room) {
        size_t room = coverage->room > 0 ? 2 * coverage->room : 16;
        struct grant *grants = arena_alloc(arena, room * sizeof(*grants));

        if (coverage->n > 0) {
            memcpy(grants, coverage->grants, coverage->n * sizeof(*grants));
        }
        coverage->grants = grants;
        coverage->room = room;
    }
    coverage->grants[coverage->n++] =
        (struct grant){.role = role, .permission = permission};
}

static bool is_open(ProtobufCBinaryData end)
{
    return end.len == 1 && end.data[0] == 0;
}

/* A point of the order of keys: a key, the place right behind it, or the end of all. */
struct point {
    struct slice key;
    bool behind;
    bool last;
};

/* A key behind another one is at least that key and a zero byte. */
static int compare_behind(struct slice behind, struct slice key)
{
    bool next = key.len == behind.len + 1 && key.ptr[behind.len] == 0 &&
                slice_eq(slice_of(key.ptr, behind.len), behind);

    return next ? 0 : slice_cmp(behind, key) < 0 ? -1 : 1;
}

static int compare(const struct point *a, const struct point *b)
{
    if (a->last || b->last) {
        return a->last - b->last;
    }
    if (a->behind == b->behind) {
        return slice_cmp(a->key, b->key);
    }
    return a->behind ? compare_behind(a->key, b->key) : -compare_behind(b->key, a->key);
}

static struct point end_of(ProtobufCBinaryData key, ProtobufCBinaryData end)
{
    if (end.len == 0) {
        return (struct point){.key = api_slice(key), .behind = true};
    }
    return (struct point){.key = api_slice(end), .last = is_open(end)};
}

static bool permits(const struct grant *grant, Authpb__Permission__Type type)
{
    return grant->permission->permtype == type ||
           grant->permission->permtype == AUTHPB__PERMISSION__TYPE__READWRITE;
}

/* The grant that begins at or before this point and reaches farthest. */
static struct grant *farthest(struct coverage *coverage, Authpb__Permission__Type type,
                              const struct point *at)
{
    struct grant *best = NULL;
    struct point reach = *at;

    for (size_t i = 0; i < coverage->n; i++) {
        struct grant *grant = &coverage->grants[i];
        struct point begin = {.key = api_slice(grant->permission->key)};
        struct point end = end_of(grant->permission->key, grant->permission->range_end);

        if (permits(grant, type) && compare(&begin, at) <= 0 &&
            compare(&end, &reach) > 0) {
            best = grant;
            reach = end;
        }
    }
    return best;
}

bool coverage_holds(struct coverage *coverage, Authpb__Permission__Type type,
                    const struct key_range *range)
{
    struct point at = {.key = api_slice(range->key)};
    struct point end = end_of(range->key, range->range_end);

    while (compare(&at, &end) < 0) {
        struct grant *grant = farthest(coverage, type, &at);

        if (grant == NULL) {
            return false;
        }
        grant->used = true;
        at = end_of(grant->permission->key, grant->permission->range_end);
    }
    return true;
}

/* Returns the first start of a grant after this point, or the end of all keys. */
static struct point next_start(const struct coverage *coverage, const struct point *at)
{
    struct point next = {.last = true};

    for (size_t i = 0; i < coverage->n; i++) {
        struct point start = {.key = api_slice(coverage->grants[i].permission->key)};

        if (compare(&start, at) > 0 && compare(&start, &next) < 0) {
            next = start;
        }
    }
    return next;
}

static ProtobufCBinaryData key_at(const struct point *point, struct arena *arena)
{
    uint8_t *key = arena_zero(arena, point->key.len + 1);

    memcpy(key, point->key.ptr, point->key.len);
    return api_bytes(slice_of(key, point->key.len + point->behind));
}

struct key_range *coverage_readable_ranges(struct coverage *coverage,
                                           const struct key_range *range,
                                           struct arena *arena, size_t *n)
{
    struct key_range *parts = arena_alloc(arena, (coverage->n + 1) * sizeof(*parts));
    struct point at = {.key = api_slice(range->key)};
    struct point end = end_of(range->key, range->range_end);

    *n = 0;
    while (compare(&at, &end) < 0) {
        const struct grant *grant =
            farthest(coverage, AUTHPB__PERMISSION__TYPE__READ, &at);

        if (grant == NULL) {
            at = next_start(coverage, &at);
            continue;
        }
        parts[*n].key = key_at(&at, arena);
        at = end_of(grant->permission->key, grant->permission->range_end);
        parts[(*n)++].range_end = key_at(compare(&at, &end) < 0 ? &at : &end, arena);
    }
    return parts;
}

bool coverage_is_prefix(const struct key_range *range, struct arena *arena)
{
    struct key_range prefix = key_range_of_prefix(api_slice(range->key), arena);

    return slice_eq(api_slice(prefix.range_end), api_slice(range->range_end));
}

/* Adds a prefix unless another one covers it, and drops those that it covers. Returns the
 * new count. */
static size_t add_prefix(struct slice *prefixes, size_t n, struct slice prefix)
{
    size_t kept = 0;

    for (size_t i = 0; i < n; i++) {
        if (slice_starts_with(prefix, prefixes[i])) {
            return n;
        }
        if (!slice_starts_with(prefixes[i], prefix)) {
            prefixes[kept++] = prefixes[i];
        }
    }
    prefixes[kept] = prefix;
    return kept + 1;
}

struct slice *coverage_readable_prefixes(struct coverage *coverage, struct slice within,
                                         struct arena *arena, size_t *n)
{
    struct slice *prefixes = arena_alloc(arena, (coverage->n + 1) * sizeof(*prefixes));
    struct key_range all = key_range_of_prefix(within, arena);

    *n = 0;
    if (coverage_holds(coverage, AUTHPB__PERMISSION__TYPE__READ, &all)) {
        prefixes[(*n)++] = within;
        return prefixes;
    }
    for (size_t i = 0; i < coverage->n; i++) {
        const struct grant *grant = &coverage->grants[i];
        struct key_range range = {grant->permission->key, grant->permission->range_end};

        if (permits(grant, AUTHPB__PERMISSION__TYPE__READ) &&
            coverage_is_prefix(&range, arena) &&
            slice_starts_with(api_slice(range.key), within)) {
            *n = add_prefix(prefixes, *n, api_slice(range.key));
        }
    }
    return prefixes;
}
