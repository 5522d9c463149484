#include "node/gateway/gateway.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/status.h"
#include "base/arena.h"
#include "base/buf_printf.h"
#include "base/check.h"
#include "base/mem.h"
#include "node/gateway/read_json.h"
#include "node/gateway/write_json.h"

#define BODY_OVERHEAD 4096 /* for names and white space; base64 adds a third */
#define HTTP_INTERNAL 500
#define PART_BYTES    MIB /* of JSON at a time; the rest waits in the call's queue */
#define RESULT_END    "}\n"

struct gateway {
    struct wire *wire;
    struct wire_memory *memory; /* may be NULL */
    struct buf body;

    /* of the current request */
    const struct gateway_path *path;
    struct wire_call *call; /* NULL if rejected early or finished */
    struct err refused;
    struct json_writer *writer; /* for the current message, or NULL */
    size_t size;                /* bytes of that message not yet converted */
    size_t piece_max;           /* bytes of JSON from that message at a time */
    size_t more;                /* bytes of JSON that the current piece still lacks */
    bool in_message;            /* part of it was returned */
    bool streaming;             /* part of the response was returned */
};

/* The same mapping as grpc-gateway's. */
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

/* ---- the request ---- */

static void drop_body(struct gateway *g)
{
    buf_wipe(&g->body); /* it may contain a password */
    buf_clear(&g->body);
    buf_trim(&g->body, 0);
    wire_gather(g->wire, 0);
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
}

int gateway_body(struct gateway *g, struct slice bytes)
{
    if (!wire_gather(g->wire, buf_len(&g->body) + bytes.len)) {
        return ERR_FULL;
    }
    if (buf_append(&g->body, bytes.ptr, bytes.len) == 0) {
        return 0;
    }
    if (g->memory != NULL) {
        g->memory->large_messages++;
    }
    return ERR_TOO_BIG;
}

/* Packs the body's next message and passes it to the call. */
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

/* Passes on the body's next messages, as many as a call accepts per loop iteration. An
 * empty body is an empty message, or an empty stream of messages. */
static void send_body(struct gateway *g)
{
    struct slice text = buf_slice(&g->body);
    bool more = json_skip_space(&text);
    int rc = 0;

    if (g->path->kind != GATEWAY_BIDI) {
        struct slice empty = slice_str("{}");

        rc = send_message(g, more ? &text : &empty);
        more = false;
    }
    for (int n = 0; n < LIMIT_HEARD && rc == 0 && more; n++) {
        rc = send_message(g, &text);
        more = json_skip_space(&text);
    }
    if (rc != 0) {
        gateway_cancel(g);
    } else if (more) {
        buf_consume(&g->body, buf_len(&g->body) - text.len);
    } else {
        wire_take_end(g->call);
        drop_body(g);
    }
}

void gateway_call(struct gateway *g, const char *const *metadata)
{
    char path[WIRE_PATH_MAX];
    const char *text;
    int code;

    snprintf(path, sizeof(path), "/%s/%s", g->path->service->name, g->path->method);
    g->call = wire_accept(g->wire, path, metadata);
    if (wire_outcome(g->call, &code, &text)) {
        drop_body(g); /* rejected: no need to parse the body */
    } else {
        send_body(g);
    }
}

static void end_message(struct gateway *g)
{
    json_writer_free(g->writer);
    g->writer = NULL;
    g->more = 0;
    g->in_message = false;
}

void gateway_cancel(struct gateway *g)
{
    struct wire_call *call = g->call;

    end_message(g);
    drop_body(g);
    if (call != NULL) {
        g->call = NULL;
        wire_forget(call);
    }
}

/* ---- the reply ---- */

/* Streams nest their errors. Old and new versions of grpc-gateway name the code field
 * differently. */
static enum gateway_step reply_error(struct gateway *g, int code, const char *text,
                                     struct gateway_reply *out)
{
    bool nested = g->path->kind != GATEWAY_UNARY;
    int status = code >= 0 && code < GRPC_NCODES ? http_status[code] : HTTP_INTERNAL;

    buf_printf(&out->json, "{\"error\":");
    if (nested) {
        buf_printf(&out->json, "{\"grpc_code\":%d,\"http_code\":%d", code, status);
    } else {
        json_write_text(text, &out->json);
    }
    buf_printf(&out->json, ",\"code\":%d,\"message\":", code);
    json_write_text(text, &out->json);
    buf_printf(&out->json, nested ? "}}\n" : "}");
    gateway_cancel(g); /* frees text */
    out->status = status;
    return g->streaming ? GATEWAY_PIECE : GATEWAY_ANSWER;
}

/* Extends the current piece to the end of the message, which must be queued. */
static int measure_rest(struct gateway *g)
{
    size_t n;
    struct piece *runs = wire_unread_runs(g->call, &n);
    int rc = json_writer_measure(g->writer, runs, n, &g->more);

    free(runs);
    g->more += strlen(RESULT_END);
    return rc;
}

/* Converts the next part of the current message. A stream's message that is queued whole
 * becomes one piece, even if that takes several steps: some clients parse each HTTP chunk
 * as a message. */
static int convert(struct gateway *g, struct buf *json)
{
    bool in_result = g->path->kind != GATEWAY_UNARY;
    bool is_one_piece = in_result && !g->in_message && g->size <= LIMIT_JSON_PIECE &&
                        wire_queued(g->call) >= g->size;
    size_t n_converted;
    int rc;

    if (in_result && !g->in_message) {
        buf_printf(json, "{\"result\":");
    }
    g->in_message = true;
    do {
        struct slice run = wire_unread(g->call);
        struct slice rest = run;

        rc = json_writer_feed(g->writer, &rest, json, g->piece_max);
        n_converted = run.len - rest.len;
        g->size -= n_converted;
        wire_drop(g->call, n_converted);
    } while (rc == 0 && n_converted > 0 && g->size > 0);
    if (json_writer_done(g->writer)) {
        buf_printf(json, in_result ? RESULT_END : "");
        end_message(g);
    } else if (rc == 0 && is_one_piece) {
        rc = measure_rest(g);
    } else if (g->more > 0) {
        CHECK(buf_len(json) < g->more);
        g->more -= buf_len(json);
    }
    return rc;
}

/* The one message of a unary call is valid once the call has succeeded. The exception is
 * a message that is sent in parts, which is converted as they come. */
static bool is_provisional(const struct gateway *g)
{
    return g->path->kind == GATEWAY_UNARY && !g->in_message &&
           wire_queued(g->call) >= g->size;
}

enum gateway_step gateway_next(struct gateway *g, struct gateway_reply *out)
{
    const char *text = NULL;
    int code = GRPC_OK;
    bool ended;

    *out = (struct gateway_reply){.status = 200,
                                  .json = BUF_INIT(LIMIT_JSON_PIECE + JSON_WRITER_SLACK)};
    if (g->refused.code != 0) {
        g->refused.code = 0;
        return reply_error(g, GRPC_INVALID_ARGUMENT, g->refused.text, out);
    }
    if (g->call == NULL) {
        return GATEWAY_END; /* after an error */
    }
    ended = wire_outcome(g->call, &code, &text);
    if (g->writer == NULL && wire_next(g->call, &g->size)) {
        g->writer = json_writer_new(gateway_method(g->path)->output, g->size);
        /* A unary reply that is queued whole is sent with its length. */
        g->piece_max = is_provisional(g) && g->size <= LIMIT_JSON_PIECE ? LIMIT_JSON_PIECE
                                                                        : PART_BYTES;
    }
    if (g->writer != NULL && ended && code != GRPC_OK && wire_queued(g->call) < g->size) {
        if (!g->in_message) {
            return reply_error(g, code, text, out);
        }
        gateway_cancel(g);
        return GATEWAY_BROKEN;
    }
    if (g->writer != NULL && (!is_provisional(g) || (ended && code == GRPC_OK))) {
        if (convert(g, &out->json) != 0) {
            buf_clear(&out->json);
            return reply_error(g, GRPC_INTERNAL, "kvd: the response is malformed", out);
        }
        if (g->streaming || g->writer != NULL || g->path->kind != GATEWAY_UNARY) {
            g->streaming = true;
            out->more = g->more;
            return buf_len(&out->json) > 0 ? GATEWAY_PIECE : GATEWAY_WAITS;
        }
    }
    if (!ended && buf_len(&g->body) > 0) {
        send_body(g);
        return GATEWAY_BUSY;
    }
    if (!ended) {
        return GATEWAY_WAITS;
    }
    if (code != GRPC_OK) {
        return reply_error(g, code, text, out);
    }
    gateway_cancel(g);
    return g->streaming ? GATEWAY_END : GATEWAY_ANSWER;
}

/* ---- public ---- */

struct gateway *gateway_open(const struct wire_limits *limits,
                             const struct wire_events *events, void *owner)
{
    struct gateway *g = mem_zero(sizeof(*g));

    g->memory = limits->memory;
    g->wire = wire_open_in_process(limits, events, owner);
    buf_init(&g->body, limits->message_bytes / 3 * 4 + BODY_OVERHEAD);
    return g;
}

void gateway_close(struct gateway *g)
{
    if (g == NULL) {
        return;
    }
    gateway_cancel(g);
    wire_close(g->wire);
    buf_close(&g->body);
    free(g);
}
