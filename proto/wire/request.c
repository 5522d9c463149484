/* The headers of one request.
 *
 * Happy path: request_add per field, looked up in the table below; then request_malformed
 * and request_refused say no. What can fail: a header list far over its limit
 * (ERR_TOO_BIG). One that is a little over is counted to its end and refused with a gRPC
 * status, so that the caller learns why.
 *
 * HTTP/2's rules about headers are kept here and not by nghttp2, which would refuse the
 * :authority of etcd's own client ("#initially=[...]"). Only those that matter to a
 * server that neither forwards nor caches are checked (RFC 9113, section 8.3). */
#include "wire/request.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "wire/timeout.h"
#include "wire/traceparent.h"

#define FIELD_OVERHEAD 32 /* RFC 9113, section 6.5.2 */
#define HOPELESS       4  /* times the limit: not worth the work of reading on */
#define TEXT_KEEP      512

enum request_seen {
    SEEN_METHOD = 1 << 0,
    SEEN_PATH = 1 << 1,
    SEEN_SCHEME = 1 << 2,
    SEEN_AUTHORITY = 1 << 3,
    SEEN_REGULAR = 1 << 4, /* a field that is not a pseudo-header */
    SEEN_TOKEN = 1 << 5,   /* token, which outranks authorization */
    SEEN_MALFORMED = 1 << 6,
    SEEN_OTHER_METHOD = 1 << 7,
    SEEN_GRPC = 1 << 8, /* a content type of gRPC */
    SEEN_BAD_TIMEOUT = 1 << 9,
    SEEN_COMPRESSION = 1 << 10,
    SEEN_FENCE = 1 << 11,
    SEEN_AUTHORIZATION = 1 << 12,
    SEEN_WEB = 1 << 13, /* a path that is no method's */
    SEEN_LIBKVD = 1 << 14,
};

/* Values that are kept as C strings must not hold control characters. */
static bool is_text(struct slice value)
{
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] < 0x20 || value.ptr[i] == 0x7f) {
            return false;
        }
    }
    return true;
}

static bool starts_with(struct slice value, const char *prefix)
{
    size_t len = strlen(prefix);

    return value.len >= len && memcmp(value.ptr, prefix, len) == 0;
}

/* ---- one function per field ---- */

static void take_method(struct request *request, struct slice value)
{
    if (!slice_eq(value, slice_str("POST"))) {
        request->seen |= SEEN_OTHER_METHOD;
        web_take_method(&request->web, value);
    }
}

static void take_path(struct request *request, struct slice value)
{
    size_t len = value.len < WIRE_PATH_MAX ? value.len : WIRE_PATH_MAX - 1;

    if (!is_text(value)) {
        request->seen |= SEEN_MALFORMED;
    }
    if (web_is_target(value)) {
        request->seen |= SEEN_WEB;
        web_take_target(&request->web, value);
    }
    memcpy(request->md.path, value.ptr, len);
    request->md.path[len] = '\0';
}

static void take_scheme(struct request *request, struct slice value)
{
    (void)request;
    (void)value;
}

/* Pages want it. It may come before the path, which says whether this is one. */
static void take_authority(struct request *request, struct slice value)
{
    if ((request->seen & (SEEN_PATH | SEEN_WEB)) != SEEN_PATH) {
        web_take_field(&request->web, slice_str("host"), value);
    }
}

static void take_content_type(struct request *request, struct slice value)
{
    static const char grpc[] = "application/grpc";
    size_t len = sizeof(grpc) - 1;

    if (starts_with(value, grpc) &&
        (value.len == len || value.ptr[len] == '+' || value.ptr[len] == ';')) {
        request->seen |= SEEN_GRPC;
    }
}

static void take_timeout(struct request *request, struct slice value)
{
    if (!timeout_parse(value, &request->md.timeout_ns)) {
        request->seen |= SEEN_BAD_TIMEOUT;
    }
}

static void take_encoding(struct request *request, struct slice value)
{
    if (!slice_eq(value, slice_str("identity"))) {
        request->seen |= SEEN_COMPRESSION;
    }
}

static void take_has_leader(struct request *request, struct slice value)
{
    request->md.has_leader = slice_eq(value, slice_str("true"));
}

static void take_background(struct request *request, struct slice value)
{
    request->md.background = slice_eq(value, slice_str("true"));
}

/* An invalid or repeated field is ignored, as the specification requires. */
static void take_traceparent(struct request *request, struct slice value)
{
    size_t len = !request->traced && traceparent_valid(value) ? WIRE_TRACEPARENT_LEN : 0;

    if (len > 0) {
        memcpy(request->md.traceparent, value.ptr, len);
    }
    request->md.traceparent[len] = '\0';
    request->traced = true;
}

static void take_version(struct request *request, struct slice value)
{
    request->md.bad_version = !utf8_valid(value);
}

/* As a C string in the buffer. */
static void keep(struct request *request, struct buf *buf, struct slice value,
                 const char **out)
{
    uint8_t *room;

    if (!is_text(value)) {
        request->seen |= SEEN_MALFORMED;
    }
    buf_clear(buf);
    room = buf_reserve(buf, value.len + 1);
    if (room == NULL) {
        return; /* longer than the whole header list may be: refused anyway */
    }
    memcpy(room, value.ptr, value.len);
    room[value.len] = '\0';
    buf_commit(buf, value.len + 1);
    *out = (const char *)room;
}

/* The scheme is case-insensitive, and one or more spaces follow it (RFC 9110, 11.1). */
static void keep_token(struct request *request, struct slice value)
{
    static const char bearer[] = "Bearer ";
    size_t skip = sizeof(bearer) - 1;

    if (value.len >= skip && strncasecmp((const char *)value.ptr, bearer, skip) == 0) {
        while (skip < value.len && value.ptr[skip] == ' ') {
            skip++;
        }
        value = slice_of(value.ptr + skip, value.len - skip);
    }
    keep(request, &request->token, value, &request->md.token);
}

/* Of several the first counts, as for etcd. */
static void take_token(struct request *request, struct slice value)
{
    if ((request->seen & SEEN_TOKEN) == 0) {
        request->seen |= SEEN_TOKEN;
        keep_token(request, value);
    }
}

static void take_authorization(struct request *request, struct slice value)
{
    if ((request->seen & (SEEN_TOKEN | SEEN_AUTHORIZATION)) == 0) {
        request->seen |= SEEN_AUTHORIZATION;
        keep_token(request, value);
    }
}

static void take_gateway(struct request *request, struct slice value)
{
    (void)value;
    request->md.from_gateway = true;
}

static void take_user_agent(struct request *request, struct slice value)
{
    if (value.len > 4 && memcmp(value.ptr, "kvd/", 4) == 0) {
        request->seen |= SEEN_LIBKVD;
    }
}

static void take_fence(struct request *request, struct slice value)
{
    request->md.two_fences = (request->seen & SEEN_FENCE) != 0;
    request->seen |= SEEN_FENCE;
    keep(request, &request->fence, value, &request->md.fence);
}

static void take_request_id(struct request *request, struct slice value)
{
    if (request->md.request_id != NULL) {
        request->md.request_id = "";
        return;
    }
    request->request_id.max = request->size_max;
    keep(request, &request->request_id, value, &request->md.request_id);
}

static const struct field {
    const char *name;
    size_t len;
    uint32_t once; /* a pseudo-header: must come once, before the others */
    void (*take)(struct request *request, struct slice value);
} fields[] = {
#define FIELD(name, once, take)                                                          \
    {                                                                                    \
        (name), sizeof(name) - 1, (once), (take)                                         \
    }
    FIELD(":method", SEEN_METHOD, take_method),
    FIELD(":path", SEEN_PATH, take_path),
    FIELD(":scheme", SEEN_SCHEME, take_scheme),
    FIELD(":authority", SEEN_AUTHORITY, take_authority),
    FIELD("content-type", 0, take_content_type),
    FIELD("grpc-timeout", 0, take_timeout),
    FIELD("grpc-encoding", 0, take_encoding),
    FIELD("token", 0, take_token),
    FIELD("authorization", 0, take_authorization),
    FIELD("hasleader", 0, take_has_leader),
    FIELD("client-api-version", 0, take_version),
    FIELD("traceparent", 0, take_traceparent),
    FIELD("grpcgateway-accept", 0, take_gateway),
    FIELD("kvd-background", 0, take_background),
    FIELD("kvd-fence", 0, take_fence),
    FIELD("kvd-request-id", 0, take_request_id),
    FIELD("user-agent", 0, take_user_agent),
#undef FIELD
};

static const struct field *find_field(struct slice name)
{
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        if (fields[i].len == name.len &&
            memcmp(fields[i].name, name.ptr, name.len) == 0) {
            return &fields[i];
        }
    }
    return NULL;
}

/* ---- public ---- */

bool wire_is_metadata(struct slice name)
{
    const struct field *field = find_field(name);

    return field != NULL && field->once == 0 && field->take != take_content_type &&
           field->take != take_encoding && field->take != take_user_agent;
}

void request_init(struct request *request, size_t size_max)
{
    request->md.path[0] = '\0';
    request->md.timeout_ns = -1;
    request->md.traceparent[0] = '\0';
    request->traced = false;
    request->md.has_leader = false;
    request->md.background = false;
    request->md.bad_version = false;
    request->md.token = "";
    request->md.from_gateway = false;
    request->md.fence = NULL;
    request->md.two_fences = false;
    request->token.max = size_max;
    buf_clear(&request->token);
    buf_trim(&request->token, TEXT_KEEP);
    request->fence.max = size_max;
    buf_clear(&request->fence);
    buf_trim(&request->fence, TEXT_KEEP);
    if (request->md.request_id != NULL) {
        request->md.request_id = NULL;
        buf_clear(&request->request_id);
        buf_trim(&request->request_id, TEXT_KEEP);
    }
    web_clear(&request->web, size_max);
    request->size = 0;
    request->size_max = size_max;
    request->seen = 0;
}

void request_close(struct request *request)
{
    buf_close(&request->token);
    buf_close(&request->fence);
    buf_close(&request->request_id);
    web_free(&request->web);
}

int request_add(struct request *request, struct slice name, struct slice value)
{
    const struct field *field;
    bool pseudo = name.len > 0 && name.ptr[0] == ':';

    request->size += name.len + value.len + FIELD_OVERHEAD;
    if (request->size > request->size_max) {
        return request->size / HOPELESS > request->size_max ? ERR_TOO_BIG : 0;
    }
    field = find_field(name);
    if (pseudo &&
        (field == NULL || (request->seen & (SEEN_REGULAR | field->once)) != 0)) {
        request->seen |= SEEN_MALFORMED;
        return 0;
    }
    request->seen |= pseudo ? field->once : SEEN_REGULAR;
    if (!pseudo && (request->seen & SEEN_WEB) != 0) {
        web_take_field(&request->web, name, value);
    }
    if (field == NULL) {
        return 0;
    }
    field->take(request, value);
    return 0;
}

bool request_malformed(const struct request *request)
{
    uint32_t needed = SEEN_METHOD | SEEN_PATH | SEEN_SCHEME;

    if (request->size > request->size_max) {
        return false; /* not all of it was looked at */
    }
    return (request->seen & SEEN_MALFORMED) != 0 || (request->seen & needed) != needed;
}

bool request_is_from_libkvd(const struct request *request)
{
    return (request->seen & SEEN_LIBKVD) != 0;
}

size_t request_reply_max(const struct request *request)
{
    return request_is_from_libkvd(request) ? LIMIT_RESPONSE_BYTES : UINT32_MAX;
}

bool request_is_web(const struct request *request)
{
    return (request->seen & (SEEN_WEB | SEEN_GRPC)) == SEEN_WEB &&
           request->size <= request->size_max;
}

bool request_refused(const struct request *request, struct refusal *out)
{
    if (request->size > request->size_max) {
        *out = (struct refusal){.http_status = 200, .code = GRPC_RESOURCE_EXHAUSTED};
        snprintf(out->text, sizeof(out->text),
                 "kvd: request headers of %zu bytes are larger than max (%zu)",
                 request->size, request->size_max);
        return true;
    }
    if ((request->seen & SEEN_OTHER_METHOD) != 0) {
        *out = (struct refusal){405, GRPC_INTERNAL, "kvd: the method must be POST"};
        return true;
    }
    if ((request->seen & SEEN_GRPC) == 0) {
        *out = (struct refusal){415, GRPC_INVALID_ARGUMENT,
                                "kvd: the content-type must be application/grpc"};
        return true;
    }
    if ((request->seen & SEEN_BAD_TIMEOUT) != 0) {
        *out = (struct refusal){400, GRPC_INTERNAL, "malformed grpc-timeout"};
        return true;
    }
    if ((request->seen & SEEN_COMPRESSION) != 0) {
        *out = (struct refusal){200, GRPC_UNIMPLEMENTED,
                                "grpc: Decompressor is not installed for grpc-encoding"};
        return true;
    }
    return false;
}

/* ---- between threads: the metadata, seen, and the texts that are not NULL ---- */

static size_t text_size(const char *text)
{
    return text != NULL ? strlen(text) + 1 : 0;
}

size_t request_packed_size(const struct request *request)
{
    const struct wire_metadata *md = &request->md;

    return sizeof(*md) + sizeof(request->seen) + text_size(md->token) +
           text_size(md->fence) + text_size(md->request_id);
}

void request_pack(const struct request *request, uint8_t *to)
{
    const struct wire_metadata *md = &request->md;
    const char *const texts[] = {md->token, md->fence, md->request_id};

    to = mempcpy(to, md, sizeof(*md));
    to = mempcpy(to, &request->seen, sizeof(request->seen));
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        if (texts[i] != NULL) {
            to = mempcpy(to, texts[i], text_size(texts[i]));
        }
    }
}

/* *text is the other thread's pointer, which only tells whether there is a text. */
static const char *unpack_text(const char *from, struct buf *buf, const char **text)
{
    size_t size;

    if (*text == NULL) {
        return from;
    }
    size = text_size(from);
    *text = "";
    if (size > 1) {
        CHECK(buf_append(buf, from, size) == 0);
        *text = (const char *)buf_slice(buf).ptr;
    }
    return from + size;
}

void request_unpack(struct request *request, struct slice packed)
{
    struct wire_metadata *md = &request->md;
    const char *from = (const char *)packed.ptr + sizeof(*md) + sizeof(request->seen);

    memcpy(md, packed.ptr, sizeof(*md));
    memcpy(&request->seen, packed.ptr + sizeof(*md), sizeof(request->seen));
    request->request_id.max = request->size_max;
    from = unpack_text(from, &request->token, &md->token);
    from = unpack_text(from, &request->fence, &md->fence);
    from = unpack_text(from, &request->request_id, &md->request_id);
    CHECK(from == (const char *)packed.ptr + packed.len);
}
