/* The names of a prefix, and the reading of its pointer. */
#include "cli/files/layout.h"

#include <string.h>

#include "cli/print/key_range.h"

struct slice slice_join(struct slice a, struct slice b, struct arena *arena)
{
    uint8_t *bytes = arena_alloc(arena, a.len + b.len);

    if (a.len > 0) {
        memcpy(bytes, a.ptr, a.len);
    }
    if (b.len > 0) {
        memcpy(bytes + a.len, b.ptr, b.len);
    }
    return slice_of(bytes, a.len + b.len);
}

bool slice_ends_with(struct slice s, const char *suffix)
{
    size_t len = strlen(suffix);

    return s.len >= len &&
           slice_eq(slice_of(s.ptr + s.len - len, len), slice_str(suffix));
}

const char *slice_text(struct slice s, struct arena *arena)
{
    return (const char *)slice_join(s, slice_of("", 1), arena).ptr;
}

void layout_name(struct layout *layout, const char *prefix, struct arena *arena)
{
    struct slice trimmed = slice_str(prefix);

    while (trimmed.len > 0 && trimmed.ptr[trimmed.len - 1] == '/') {
        trimmed.len--;
    }
    *layout = (struct layout){.base = slice_join(trimmed, slice_str("/"), arena)};
    layout->current = slice_join(layout->base, slice_str(LAYOUT_CURRENT), arena);
    layout->releases = slice_join(layout->base, slice_str(LAYOUT_RELEASES "/"), arena);
}

/* Without what typing and echo leave at its end: a line break, and any slashes. */
static struct slice trim_end(struct slice value)
{
    while (value.len > 0 && memchr(" \t\r\n", value.ptr[value.len - 1], 4) != NULL) {
        value.len--;
    }
    while (value.len > 0 && value.ptr[value.len - 1] == '/') {
        value.len--;
    }
    return value;
}

struct slice layout_pointer(const struct layout *layout, struct slice value,
                            struct arena *arena)
{
    struct slice release = trim_end(value);
    struct slice id;

    if (!slice_starts_with(release, layout->releases)) {
        return slice_of(NULL, 0);
    }
    id = slice_of(release.ptr + layout->releases.len, release.len - layout->releases.len);
    if (id.len == 0 || memchr(id.ptr, '/', id.len) != NULL) {
        return slice_of(NULL, 0);
    }
    return slice_join(release, slice_str("/"), arena);
}

bool layout_like_pointer(struct slice value)
{
    return slice_ends_with(value, "/") &&
           slice_ends_with(slice_before_last(trim_end(value), '/'), "/" LAYOUT_RELEASES);
}

int layout_read(struct layout *layout, const char *prefix, int64_t rev,
                struct client *client, struct arena *arena, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RangeResponse *res;
    int rc;

    layout_name(layout, prefix, arena);
    request.key = api_bytes(layout->current);
    request.revision = rev;
    rc = client_call(client, &client_range, &request.base, arena, &res, err);
    if (rc != 0) {
        return rc;
    }
    layout->revision = rev > 0 ? rev : res->header != NULL ? res->header->revision : 0;
    if (res->n_kvs == 1) {
        const Mvccpb__KeyValue *kv = res->kvs[0];

        layout->pointer_rev = kv->mod_revision;
        layout->value = slice_of(kv->value.data, kv->value.len);
        layout->pointer = layout_pointer(layout, layout->value, arena);
    }
    return 0;
}

struct slice layout_release(const struct layout *layout, struct slice id,
                            struct arena *arena)
{
    return slice_join(slice_join(layout->releases, id, arena), slice_str("/"), arena);
}

/* Length of "id/" at the start of what follows "releases/"; 0: it is not of a release. */
static size_t id_len(const uint8_t *rest, size_t len)
{
    const uint8_t *slash = len > 0 ? memchr(rest, '/', len) : NULL;

    return slash != NULL && slash > rest ? (size_t)(slash - rest) + 1 : 0;
}

struct slice layout_release_of(const struct layout *layout, struct slice key)
{
    size_t from = layout->releases.len;
    size_t len = slice_starts_with(key, layout->releases)
                     ? id_len(key.ptr + from, key.len - from)
                     : 0;

    return slice_of(key.ptr, len > 0 ? from + len : 0);
}

struct slice layout_nested(const struct layout *layout, struct slice key)
{
    static const char between[] = "/" LAYOUT_RELEASES "/";
    size_t at = layout->base.len;

    while (slice_starts_with(key, layout->base)) {
        const uint8_t *found =
            memmem(key.ptr + at, key.len - at, between, strlen(between));

        if (found == NULL) {
            break;
        }
        at = (size_t)(found - key.ptr) + 1;
        if (id_len(found + strlen(between), key.len - at + 1 - strlen(between)) > 0) {
            return slice_of(key.ptr, at);
        }
    }
    return slice_of(key.ptr, 0);
}

static bool path_steers(struct slice path)
{
    return slice_eq(path, slice_str(LAYOUT_CURRENT)) ||
           slice_starts_with(path, slice_str(LAYOUT_SOME)) ||
           slice_starts_with(path, slice_str(LAYOUT_LOG));
}

bool layout_is_pointer(const struct layout *layout, struct slice key)
{
    size_t base = layout->base.len;

    return slice_starts_with(key, layout->base) &&
           path_steers(slice_of(key.ptr + base, key.len - base));
}

bool layout_id_valid(const char *id)
{
    return *id != '\0' && strchr(id, '/') == NULL && strcmp(id, ".") != 0 &&
           strcmp(id, "..") != 0 && strlen(id) <= 200;
}

bool layout_reserved(const char *path)
{
    return path_steers(slice_str(path)) ||
           slice_starts_with(slice_str(path), slice_str(LAYOUT_RELEASES "/"));
}
