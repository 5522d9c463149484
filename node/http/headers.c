#include "node/http/headers.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "wire/wire.h"

#define METADATA_PREFIX "grpc-metadata-"

static const char *const known[NHEADERS] = {
    [HEADER_EXPECT] = "expect",
    [HEADER_ORIGIN] = "origin",
    [HEADER_HOST] = "host",
    [HEADER_IF_NONE_MATCH] = "if-none-match",
    [HEADER_TRANSFER_ENCODING] = "transfer-encoding",
    [HEADER_CONSOLE_SECRET] = "kvd-console-secret",
};

void headers_init(struct headers *headers)
{
    *headers = (struct headers){.current = NHEADERS,
                                .metadata = BUF_SECRET(2 * LIMIT_HEADER_BYTES)};
    for (int i = 0; i < NHEADERS; i++) {
        headers->values[i] = BUF_SECRET(2 * LIMIT_HEADER_BYTES);
    }
}

void headers_clear(struct headers *headers)
{
    for (int i = 0; i < NHEADERS; i++) {
        buf_close(&headers->values[i]);
    }
    buf_close(&headers->metadata);
    free(headers->list);
    headers_init(headers);
}

void headers_add_name(struct headers *headers, struct slice piece)
{
    size_t room = sizeof(headers->name) - 1 - headers->name_len;

    if (!headers->in_name) {
        headers->in_name = true;
        headers->name_len = 0;
        room = sizeof(headers->name) - 1;
    }
    /* A truncated name matches no known header. */
    piece.len = piece.len < room ? piece.len : room;
    for (size_t i = 0; i < piece.len; i++) {
        headers->name[headers->name_len++] = (char)tolower(piece.ptr[i]);
    }
    headers->name[headers->name_len] = '\0';
}

static enum header find(const char *name)
{
    int i = 0;

    while (i < NHEADERS && strcmp(known[i], name) != 0) {
        i++;
    }
    return (enum header)i;
}

/* False: a header of this name is not metadata. */
static bool begin_metadata(struct headers *headers, const char *name)
{
    if (strncmp(name, METADATA_PREFIX, strlen(METADATA_PREFIX)) == 0) {
        name += strlen(METADATA_PREFIX);
    }
    if (!wire_is_metadata(slice_str(name))) {
        return false;
    }
    if (headers->n_metadata++ > 0) {
        CHECK(buf_append(&headers->metadata, "", 1) == 0); /* ends the previous value */
    }
    CHECK(buf_append(&headers->metadata, name, strlen(name) + 1) == 0);
    return true;
}

void headers_add_value(struct headers *headers, struct slice piece)
{
    if (headers->in_name) {
        headers->in_name = false;
        headers->current = find(headers->name);
        headers->in_metadata = begin_metadata(headers, headers->name);
        if (headers->current != NHEADERS && headers->counts[headers->current]++ > 0) {
            CHECK(buf_append(&headers->values[headers->current], ", ", 2) == 0);
        }
    }
    if (headers->current != NHEADERS) {
        /* Cannot fail: the limit on all headers together is lower. */
        CHECK(buf_append(&headers->values[headers->current], piece.ptr, piece.len) == 0);
    } else if (headers->in_metadata) {
        CHECK(buf_append(&headers->metadata, piece.ptr, piece.len) == 0);
    }
}

size_t headers_count(const struct headers *headers, enum header which)
{
    return headers->counts[which];
}

struct slice headers_get(const struct headers *headers, enum header which)
{
    struct slice value = buf_slice(&headers->values[which]);

    while (value.len > 0 && isblank(value.ptr[value.len - 1])) {
        value.len--;
    }
    return value;
}

bool headers_equal(const struct headers *headers, enum header which, const char *token)
{
    struct slice value = headers_get(headers, which);

    return value.len == strlen(token) &&
           strncasecmp((const char *)value.ptr, token, value.len) == 0;
}

const char *const *headers_metadata(struct headers *headers)
{
    size_t n = 0;
    char *text;

    CHECK(headers->list == NULL);
    CHECK(buf_append(&headers->metadata, "", 1) == 0);
    text = (char *)buf_slice(&headers->metadata).ptr;
    headers->list = mem_alloc((2 * headers->n_metadata + 3) * sizeof(*headers->list));
    /* Keeps a proxy's certificate from authenticating the clients behind it. */
    headers->list[n++] = "grpcgateway-accept";
    headers->list[n++] = "*/*";
    for (size_t i = 0; i < 2 * headers->n_metadata; i++) {
        size_t len = strlen(text);

        /* The parser leaves trailing white space on a value. */
        for (size_t end = len; end > 0 && isblank((unsigned char)text[end - 1]); end--) {
            text[end - 1] = '\0';
        }
        headers->list[n++] = text;
        text += len + 1;
    }
    headers->list[n] = NULL;
    return headers->list;
}
