/* Reads key names in order and recognizes a prefix by its switch log. The files of a
 * recognized prefix, which sort after its log, are skipped. */
#include "cli/release/search.h"

#include <jansson.h>
#include <string.h>

#include "base/limits.h"
#include "cli/print/key_range.h"

#define PAGE_KEYS 4096

/* Returns "<prefix>/releases/" if the key is below it for a prefix in found. */
static struct slice known_releases(const json_t *found, struct slice key)
{
    static const char name[] = "/" LAYOUT_RELEASES "/";

    for (size_t i = 0; i < key.len; i++) {
        if (slice_starts_with(slice_of(key.ptr + i, key.len - i), slice_str(name)) &&
            json_object_getn(found, (const char *)key.ptr, i) != NULL) {
            return slice_of(key.ptr, i + strlen(name));
        }
    }
    return slice_of(NULL, 0);
}

/* Returns the prefix if the key is the first of its switch log, or else NULL. */
static const char *new_prefix(json_t *found, struct slice key, struct arena *arena)
{
    static const char name[] = "/" LAYOUT_LOG;
    const uint8_t *log = memmem(key.ptr, key.len, name, strlen(name));
    const char *prefix;

    if (log == NULL || known_releases(found, key).len > 0) {
        return NULL;
    }
    prefix = (const char *)slice_join(slice_of(key.ptr, (size_t)(log - key.ptr)),
                                      slice_of("", 1), arena)
                 .ptr;
    if (json_object_get(found, prefix) != NULL) {
        return NULL;
    }
    json_object_set_new_nocheck(found, prefix, json_true());
    return prefix;
}

static ProtobufCBinaryData next_key(const json_t *found, struct slice last,
                                    struct arena *arena)
{
    struct slice releases = known_releases(found, last);

    return releases.len > 0 ? key_range_of_prefix(releases, arena).range_end
                            : api_bytes(slice_join(last, slice_of("", 1), arena));
}

int search_prefixes(struct client *client, struct slice within, search_cb each,
                    void *owner, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct key_range range = key_range_of_prefix(within, &arena);
    json_t *found = json_object();
    bool more = true;
    int rc = 0;

    request.key = range.key;
    request.range_end = range.range_end;
    request.keys_only = true;
    request.limit = PAGE_KEYS;
    for (size_t n = 0; rc == 0 && more; n += PAGE_KEYS) {
        Etcdserverpb__RangeResponse *page = NULL;
        struct slice key = {0};

        if (n >= SEARCH_KEYS_MAX) {
            rc = err_set(err, ERR_TOO_BIG, "only the first %d keys were searched",
                         SEARCH_KEYS_MAX);
            break;
        }
        rc = client_call(client, &client_range, &request.base, &arena, &page, err);
        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            const char *prefix;

            key = slice_of(page->kvs[i]->key.data, page->kvs[i]->key.len);
            prefix = new_prefix(found, key, &arena);
            rc = prefix != NULL ? each(owner, prefix, err) : 0;
        }
        more = rc == 0 && page->more;
        request.key = next_key(found, key, &arena);
    }
    json_decref(found);
    arena_close(&arena);
    return rc;
}
