#include "node/gateway/paths.h"

#include "base/check.h"
#include "base/mem.h"

#define PATH(path, service, method, kind)                                                \
    extern const ProtobufCServiceDescriptor service##__descriptor;
#include "node/gateway/paths.def"
#undef PATH

static const struct gateway_path paths[] = {
#define PATH(path, service, method, kind)                                                \
    {path, &service##__descriptor, method, GATEWAY_##kind},
#include "node/gateway/paths.def"
#undef PATH
};

/* The prefixes of etcd 3.4 and later, of 3.3, and of earlier versions. */
static const char *const prefixes[] = {"/v3/", "/v3beta/", "/v3alpha/"};

const struct gateway_path *gateway_path_at(size_t i)
{
    return i < ARRAY_LEN(paths) ? &paths[i] : NULL;
}

/* Returns what follows the prefix, without the query; empty if no prefix matches. */
static struct slice without_prefix(struct slice target)
{
    const uint8_t *query = target.len > 0 ? memchr(target.ptr, '?', target.len) : NULL;

    if (query != NULL) {
        target.len = (size_t)(query - target.ptr);
    }
    for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
        size_t len = strlen(prefixes[i]);

        if (target.len > len && memcmp(target.ptr, prefixes[i], len) == 0) {
            return slice_of(target.ptr + len, target.len - len);
        }
    }
    return slice_of(NULL, 0);
}

const struct gateway_path *gateway_find(struct slice target)
{
    struct slice rest = without_prefix(target);

    for (size_t i = 0; rest.len > 0 && i < ARRAY_LEN(paths); i++) {
        if (slice_eq(rest, slice_str(paths[i].path))) {
            return &paths[i];
        }
    }
    return NULL;
}

const ProtobufCMethodDescriptor *gateway_method(const struct gateway_path *path)
{
    const ProtobufCMethodDescriptor *method =
        protobuf_c_service_descriptor_get_method_by_name(path->service, path->method);

    CHECK(method != NULL);
    return method;
}
