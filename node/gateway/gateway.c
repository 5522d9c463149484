#include "node/gateway/gateway.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/decode.h"
#include "api/status.h"
#include "base/arena.h"
#include "base/buf_printf.h"
#include "base/check.h"
#include "base/mem.h"
#include "node/gateway/read_json.h"
#include "node/gateway/write_json.h"

#define JSON_GROWTH   8    /* times the size of a message, at most */
#define JSON_KEEP     4096 /* bytes of memory kept for the next reply */
#define BODY_OVERHEAD 4096 /* of names and white space; base64 adds a third */
#define HTTP_INTERNAL 500

struct gateway {
    struct wire *wire;
    struct wire_limits limits;
    struct buf body;
    struct buf json;
    size_t received; /* of limits.memory, as unsent */
    size_t unsent;

    /* the request under way */
    const struct gateway_path *path;
    struct wire_call *call; /* NULL: refused before there was one, or over */
    struct err refused;
    bool streaming; /* a part of the answer was given out */
};

/* As grpc-gateway maps them. */
static const int http_status[GRPC_NCODES] = {
    [GRPC_OK] = 200,
    [GRPC_CANCELLED] = 499,
    [GRPC_UNKNOWN] = HTTP_INTERNAL,
    [GRPC_INVALID_ARGUMENT] = 400,
    [GRPC_DEADLINE_EXCEEDED] = 504,
    [GRPC_NOT_FOUND] = 404,
    [GRPC_ALREADY_EXISTS] = 409,
    [GRPC_PERMISSION_DENIED] = 403,
    [GRPC_RESOURCE_EXHAUSTED] = 429,
    [GRPC_FAILED_PRECONDITION] = 400,
    [GRPC_ABORTED] = 409,
    [GRPC_OUT_OF_RANGE] = 400,
    [GRPC_UNIMPLEMENTED] = 501,
    [GRPC_INTERNAL] = HTTP_INTERNAL,
    [GRPC_UNAVAILABLE] = 503,
    [GRPC_DATA_LOSS] = HTTP_INTERNAL,
    [GRPC_UNAUTHENTICATED] = 401,
};

/* ---- memory that clients share ---- */

static bool count_body(struct gateway *g, size_t bytes)
{
    struct wire_memory *memory = g->limits.memory;

    if (memory == NULL) {
        return true;
    }
    if (bytes > g->received && !pool_allows(&memory->received, bytes)) {
        memory->refused++;
        return false;
    }
    pool_set(&memory->received, &g->received, bytes);
    return true;
}

void gateway_hold(struct gateway *g, size_t bytes)
{
    if (g->limits.memory != NULL) {
        pool_set(&g->limits.memory->unsent, &g->unsent, bytes);
    }
}

/* ---- the request ---- */

static void drop_body(struct gateway *g)
{
    buf_wipe(&g->body); /* it may be a password */
    buf_clear(&g->body);
    buf_trim(&g->body, 0);
    count_body(g, 0);
}

void gateway_begin(struct gateway *g, const struct gateway_path *path, uint64_t body_len)
{
    CHECK(g->call == NULL);
    drop_body(g);
    if (body_len > 0 && body_len <= LIMIT_CLIENT_SMALL) {
        buf_reserve(&g->body, body_len); /* growing would leave copies of passwords */
    }
    g->path = path;
    g->refused = (struct err){0};
    g->streaming = false;
    buf_clear(&g->json);
    buf_trim(&g->json, JSON_KEEP);
}

int gateway_body(struct gateway *g, struct slice bytes)
{
    if (!count_body(g, buf_len(&g->body) + bytes.len)) {
        return ERR_FULL;
    }
    if (buf_append(&g->body, bytes.ptr, bytes.len) == 0) {
        return 0;
    }
    if (g->limits.memory != NULL) {
        g->limits.memory->large_messages++;
    }
    return ERR_TOO_BIG;
}

/* Packs the next message of the body and hands it over. */
static int send_message(struct gateway *g, struct slice *text)
{
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    const ProtobufCMessage *message =
        json_read_message(gateway_method(g->path)->input, text, &arena, &g->refused);

    if (message != NULL) {
        struct buf packed = BUF_INIT(protobuf_c_message_get_packed_size(message) + 1);

        protobuf_c_message_pack(message, buf_reserve(&packed, packed.max));
        buf_commit(&packed, packed.max - 1);
        wire_take(g->call, buf_slice(&packed));
        buf_wipe(&packed);
        buf_close(&packed);
    }
    arena_wipe(&arena);
    arena_close(&arena);
    return message != NULL ? 0 : g->refused.code;
}

/* Without a body a message is empty, and a stream of them too. */
static int send_body(struct gateway *g)
{
    struct slice text = buf_slice(&g->body);
    bool more = json_skip_space(&text);
    int rc = 0;

    if (g->path->kind != GATEWAY_BIDI) {
        struct slice empty = slice_str("{}");

        return send_message(g, more ? &text : &empty);
    }
    while (rc == 0 && more) {
        rc = send_message(g, &text);
        more = json_skip_space(&text);
    }
    return rc;
}

void gateway_call(struct gateway *g, const char *const *metadata)
{
    char path[WIRE_PATH_MAX];
    const char *text;
    int code;

    snprintf(path, sizeof(path), "/%s/%s", g->path->service->name, g->path->method);
    g->call = wire_accept(g->wire, path, metadata);
    if (wire_outcome(g->call, &code, &text)) {
        drop_body(g); /* refused, before the work of reading it */
        return;
    }
    if (send_body(g) == 0) {
        wire_take_end(g->call);
    } else {
        gateway_cancel(g);
    }
    drop_body(g);
}

void gateway_cancel(struct gateway *g)
{
    struct wire_call *call = g->call;

    if (call != NULL) {
        g->call = NULL;
        wire_forget(call);
    }
}

/* ---- the reply ---- */

static enum gateway_step give(const struct gateway *g, enum gateway_step step, int status,
                              struct gateway_reply *out)
{
    *out = (struct gateway_reply){.status = status, .json = buf_slice(&g->json)};
    return step;
}

/* Streams nest their errors. Old and new versions of grpc-gateway call the code
 * differently.
 */
static enum gateway_step give_error(struct gateway *g, int code, const char *text,
                                    struct gateway_reply *out)
{
    bool nested = g->path->kind != GATEWAY_UNARY;
    int status = code >= 0 && code < GRPC_NCODES ? http_status[code] : HTTP_INTERNAL;
    enum gateway_step step = g->streaming ? GATEWAY_PIECE : GATEWAY_ANSWER;

    buf_clear(&g->json);
    buf_printf(&g->json, "{\"error\":");
    if (nested) {
        buf_printf(&g->json, "{\"grpc_code\":%d,\"http_code\":%d", code, status);
    } else {
        json_write_text(text, &g->json);
    }
    buf_printf(&g->json, ",\"code\":%d,\"message\":", code);
    json_write_text(text, &g->json);
    buf_printf(&g->json, nested ? "}}\n" : "}");
    gateway_cancel(g); /* text was the call's */
    return give(g, step, status, out);
}

/* Writes a reply to json. */
static int convert(struct gateway *g, struct slice message, struct err *err)
{
    struct arena arena = {.max = JSON_GROWTH * LIMIT_JSON_REPLY};
    const ProtobufCMessage *reply = NULL;
    bool in_result = g->path->kind != GATEWAY_UNARY;
    int rc = ERR_TOO_BIG;

    buf_clear(&g->json);
    if (message.len <= LIMIT_JSON_REPLY) {
        reply = api_decode_own(gateway_method(g->path)->output, message, &arena, err);
    }
    if (reply != NULL) {
        buf_printf(&g->json, in_result ? "{\"result\":" : "");
        rc = json_write_message(reply, &g->json);
    }
    if (rc == 0) {
        rc = buf_append(&g->json, "}\n", in_result ? 2 : 0);
    }
    arena_wipe(&arena);
    arena_close(&arena);
    return rc == 0 ? 0
                   : err_set(err, rc,
                             "kvd: a reply of %zu bytes is too large for JSON; request "
                             "fewer keys with limit",
                             message.len);
}

enum gateway_step gateway_next(struct gateway *g, struct gateway_reply *out)
{
    struct err err = g->refused;
    struct slice message;
    const char *text;
    int code;

    g->refused.code = 0;
    if (err.code != 0) {
        return give_error(g, GRPC_INVALID_ARGUMENT, err.text, out);
    }
    if (g->call == NULL) {
        return GATEWAY_END; /* behind an error */
    }
    if (wire_next(g->call, &message)) {
        if (convert(g, message, &err) != 0) {
            return give_error(g, GRPC_RESOURCE_EXHAUSTED, err.text, out);
        }
        wire_drop(g->call);
        if (g->path->kind != GATEWAY_UNARY) {
            g->streaming = true;
            return give(g, GATEWAY_PIECE, 200, out);
        }
    }
    /* The one message of a unary call counts once the call has ended well. */
    if (!wire_outcome(g->call, &code, &text)) {
        return GATEWAY_WAITS;
    }
    if (code != GRPC_OK) {
        return give_error(g, code, text, out);
    }
    gateway_cancel(g);
    return give(g, g->streaming ? GATEWAY_END : GATEWAY_ANSWER, 200, out);
}

/* ---- public ---- */

struct gateway *gateway_open(const struct wire_limits *limits,
                             const struct wire_events *events, void *owner)
{
    struct gateway *g = mem_zero(sizeof(*g));

    g->limits = *limits;
    g->wire = wire_open_inside(limits, events, owner);
    buf_init(&g->body, limits->message_bytes / 3 * 4 + BODY_OVERHEAD);
    buf_init(&g->json, JSON_GROWTH * LIMIT_JSON_REPLY);
    return g;
}

void gateway_close(struct gateway *g)
{
    if (g == NULL) {
        return;
    }
    gateway_cancel(g);
    drop_body(g);
    gateway_hold(g, 0);
    wire_close(g->wire);
    buf_close(&g->body);
    buf_close(&g->json);
    free(g);
}
