/* request.c records method, target and header fields as they arrive. web_begin renders
 * them as an HTTP/1.0 request for the owner, and the body follows in pieces. The response
 * head arrives as text and is sent as HEADERS, its body as DATA. The stream is reset if a
 * field contains bytes that would change the meaning of the text, or if the body's length
 * differs from the declared one. */
#include "wire/web.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#include "base/buf_printf.h"
#include "base/check.h"
#include "wire/session.h"

#define KEEP         512 /* bytes kept for the next request */
#define LENGTH_MAX   18  /* digits */
#define FIELDS_MAX   24  /* per response */
#define NEARLY_BYTES (16 * MIB)

/* ---- the request ---- */

void web_clear(struct web_request *web, size_t size_max)
{
    web->method[0] = '\0';
    web->target.max = size_max;
    buf_clear(&web->target);
    buf_trim(&web->target, KEEP);
    web->fields.max = 2 * size_max; /* text has more overhead than HTTP/2 counts */
    buf_clear(&web->fields);
    buf_trim(&web->fields, KEEP);
    web->length = -1;
    web->malformed = false;
}

void web_free(struct web_request *web)
{
    buf_close(&web->target);
    buf_close(&web->fields);
}

bool web_is_target(struct slice path)
{
    const uint8_t *end = path.len > 1 ? memchr(path.ptr + 1, '/', path.len - 1) : NULL;

    return end == NULL || memchr(path.ptr, '.', (size_t)(end - path.ptr)) == NULL;
}

/* Contains no byte that would end a token, a line or a field name. */
static bool is_word(struct slice text, const char *forbidden)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] <= ' ' || text.ptr[i] >= 0x7f ||
            strchr(forbidden, text.ptr[i]) != NULL) {
            return false;
        }
    }
    return text.len > 0;
}

void web_take_method(struct web_request *web, struct slice method)
{
    if (method.len >= WEB_METHOD_MAX || !is_word(method, "")) {
        web->malformed = true;
        return;
    }
    memcpy(web->method, method.ptr, method.len);
    web->method[method.len] = '\0';
}

static void add(struct web_request *web, struct buf *to, struct slice text)
{
    web->malformed |= text.len > 0 && buf_append(to, text.ptr, text.len) != 0;
}

void web_take_target(struct web_request *web, struct slice target)
{
    /* As HTTP/1 text, an absolute URL would override :authority (RFC 9113, 8.3.1). */
    web->malformed |= !is_word(target, "") ||
                      (target.ptr[0] != '/' && !slice_eq(target, slice_str("*")));
    add(web, &web->target, target);
}

static void take_length(struct web_request *web, struct slice value)
{
    int64_t length = 0;

    for (size_t i = 0; i < value.len && i < LENGTH_MAX; i++) {
        if (!isdigit(value.ptr[i])) {
            web->malformed = true;
            return;
        }
        length = 10 * length + (value.ptr[i] - '0');
    }
    web->malformed |= value.len == 0 || value.len > LENGTH_MAX ||
                      (web->length >= 0 && web->length != length);
    web->length = length;
}

/* Hop-by-hop and transfer fields, which do not apply to HTTP/2. */
static bool is_hop_by_hop(struct slice name)
{
    static const char *const names[] = {
        "connection",        "expect",  "keep-alive", "te",
        "transfer-encoding", "upgrade", "trailer"};

    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (slice_eq(name, slice_str(names[i]))) {
            return true;
        }
    }
    return false;
}

/* A Host field may repeat :authority, which precedes all other fields. */
static bool repeats_authority(const struct web_request *web, struct slice name,
                              struct slice value)
{
    static const char start[] = "host: ";
    struct slice fields = buf_slice(&web->fields);
    size_t len = sizeof(start) - 1;

    return slice_eq(name, slice_str("host")) && fields.len > len + value.len &&
           memcmp(fields.ptr, start, len) == 0 &&
           slice_eq(slice_of(fields.ptr + len, value.len), value) &&
           fields.ptr[len + value.len] == '\r';
}

void web_take_field(struct web_request *web, struct slice name, struct slice value)
{
    if (slice_eq(name, slice_str("content-length"))) {
        take_length(web, value);
        return;
    }
    if (is_hop_by_hop(name) || repeats_authority(web, name, value)) {
        return;
    }
    for (size_t i = 0; i < value.len; i++) {
        web->malformed |= value.ptr[i] < ' ' || value.ptr[i] == 0x7f;
    }
    web->malformed |= !is_word(name, ":");
    add(web, &web->fields, name);
    add(web, &web->fields, slice_str(": "));
    add(web, &web->fields, value);
    add(web, &web->fields, slice_str("\r\n"));
}

/* ---- delivery to the owner ---- */

void web_begin(struct wire_call *call, bool whole)
{
    struct web_request *web = &call->request.web;
    struct wire *wire = call->wire;
    struct slice target = buf_slice(&web->target);
    struct slice fields = buf_slice(&web->fields);
    struct buf head = BUF_INIT(target.len + fields.len + 64);

    call->web = true;
    call->body_left = whole ? 0 : web->length;
    if (web->malformed || (whole && web->length > 0)) {
        call_reset(call, NGHTTP2_PROTOCOL_ERROR);
        return;
    }
    buf_reserve(&head, head.max); /* growing would leave copies of a token */
    buf_printf(&head, "%s ", web->method[0] != '\0' ? web->method : "POST");
    add(web, &head, target);
    add(web, &head, slice_str(" HTTP/1.0\r\n"));
    add(web, &head, fields);
    CHECK(!web->malformed); /* head has room for all of it */
    call->announced =
        wire->events.web->asked(wire->owner, call, buf_slice(&head), call->body_left);
    if (!call->announced) {
        call_reset(call, NGHTTP2_REFUSED_STREAM);
    }
    buf_wipe(&head); /* it may hold a token */
    buf_close(&head);
    buf_wipe(&web->fields);
}

void web_take_body(struct wire_call *call, struct slice bytes)
{
    struct wire *wire = call->wire;

    if (call->deaf || bytes.len == 0) {
        return;
    }
    if (call->body_left >= 0) {
        if ((uint64_t)call->body_left < bytes.len) {
            call_reset(call, NGHTTP2_PROTOCOL_ERROR);
            return;
        }
        call->body_left -= (int64_t)bytes.len;
    }
    wire->events.web->body(wire->owner, call, bytes);
}

void web_end_body(struct wire_call *call)
{
    struct wire *wire = call->wire;

    if (call->deaf) {
        return;
    }
    if (call->body_left > 0) {
        call_reset(call, NGHTTP2_PROTOCOL_ERROR);
    } else {
        wire->events.web->whole(wire->owner, call);
    }
}

bool web_is_nearly_read(const struct wire_call *call)
{
    return call->web && call->body_left >= 0 && call->body_left <= NEARLY_BYTES;
}

/* ---- the response ---- */

/* Removes and returns the next line, without its CRLF. */
static struct slice next_line(struct slice *text)
{
    const uint8_t *end = memmem(text->ptr, text->len, "\r\n", 2);
    struct slice line = slice_of(text->ptr, end != NULL ? (size_t)(end - text->ptr) : 0);

    CHECK(end != NULL);
    *text = slice_of(end + 2, text->len - line.len - 2);
    return line;
}

/* "Name: value", with the name in lower case. */
static nghttp2_nv field_of(struct slice line)
{
    uint8_t *colon = memchr(line.ptr, ':', line.len);
    uint8_t *name = (uint8_t *)line.ptr;

    CHECK(colon != NULL && colon[1] == ' ');
    for (uint8_t *c = name; c < colon; c++) {
        *c = (uint8_t)tolower(*c);
    }
    return (nghttp2_nv){.name = name,
                        .namelen = (size_t)(colon - name),
                        .value = colon + 2,
                        .valuelen = line.len - (size_t)(colon + 2 - name)};
}

void wire_web_answer(struct wire_call *call, struct slice head)
{
    struct buf copy = BUF_INIT(head.len);
    struct slice text;
    struct slice line;
    nghttp2_nv nv[FIELDS_MAX];
    size_t n = 1;

    if (call->wire->relay != NULL) {
        relay_answer(call, head);
        return;
    }
    CHECK(buf_append(&copy, head.ptr, head.len) == 0);
    text = buf_slice(&copy);
    line = next_line(&text);
    CHECK(line.len >= sizeof("HTTP/1.1 200") - 1);
    nv[0] = (nghttp2_nv){.name = (uint8_t *)":status",
                         .namelen = sizeof(":status") - 1,
                         .value = (uint8_t *)line.ptr + sizeof("HTTP/1.1 ") - 1,
                         .valuelen = 3};
    for (line = next_line(&text); line.len > 0; line = next_line(&text)) {
        CHECK(n < FIELDS_MAX);
        nv[n] = field_of(line);
        n += !is_hop_by_hop(slice_of(nv[n].name, nv[n].namelen));
    }
    output_begin(call, nv, n);
    buf_close(&copy);
}

int wire_web_send(struct wire_call *call, struct slice bytes)
{
    return output_add(call, bytes);
}

void wire_web_end(struct wire_call *call)
{
    if (call->output == OUTPUT_NONE) {
        call_reset(call, NGHTTP2_CANCEL); /* no response was started */
    } else {
        output_close(call);
    }
}

/* ---- protocol detection ---- */

static bool is_web(const uint8_t *block, size_t len)
{
    struct request request = {.size_max = LIMIT_HEADER_BYTES};
    nghttp2_hd_inflater *inflater;
    bool yes = false;
    int flags = 0;
    ssize_t n = 0;

    CHECK(nghttp2_hd_inflate_new(&inflater) == 0);
    request_init(&request, LIMIT_HEADER_BYTES);
    while (n >= 0 && len > 0) {
        nghttp2_nv nv;

        flags = 0;
        n = nghttp2_hd_inflate_hd2(inflater, &nv, &flags, block, len, 1);
        if (n > 0) {
            block += n;
            len -= (size_t)n;
        }
        if (n >= 0 && (flags & NGHTTP2_HD_INFLATE_EMIT) != 0) {
            n = request_add(&request, slice_of(nv.name, nv.namelen),
                            slice_of(nv.value, nv.valuelen));
        }
        yes = n >= 0 && request_is_web(&request);
    }
    request_close(&request);
    nghttp2_hd_inflate_del(inflater);
    return yes;
}

#define HEAD_LEN 9 /* of a frame */

bool wire_is_web_request(struct slice frames)
{
    while (frames.len >= HEAD_LEN) {
        const uint8_t *at = frames.ptr;
        size_t len = (size_t)at[0] << 16 | (size_t)at[1] << 8 | at[2];
        size_t pad = (at[4] & NGHTTP2_FLAG_PADDED) != 0;
        size_t front = pad + ((at[4] & NGHTTP2_FLAG_PRIORITY) != 0 ? 5 : 0);

        if (frames.len - HEAD_LEN < len) {
            return false;
        }
        if (at[3] == NGHTTP2_HEADERS) {
            pad = pad > 0 && len > 0 ? at[HEAD_LEN] : 0;
            return (at[4] & NGHTTP2_FLAG_END_HEADERS) != 0 && front + pad < len &&
                   is_web(at + HEAD_LEN + front, len - front - pad);
        }
        frames = slice_of(at + HEAD_LEN + len, frames.len - HEAD_LEN - len);
    }
    return false;
}
