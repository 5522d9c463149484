/* DATA frames to messages.
 *
 * Happy path: a message whose bytes lie whole in a chunk goes to the owner from there,
 * without a copy; one that is split is gathered in call->in. What can fail: a compressed
 * message (UNIMPLEMENTED), one larger than the limit (RESOURCE_EXHAUSTED): the call ends
 * with that status, the connection lives on.
 *
 * Memory of a server: the connection's window is given back at once. A stream's window is
 * small, and enough for small messages. A call that announces a larger one gets a grant,
 * a window for all of it, while the grants of the connection stay below
 * LIMIT_CONNECTION_INPUT and there is memory (pool.h); otherwise it waits, its bytes not
 * given back, until an earlier one has ended. One grant is always possible, so nobody
 * waits forever. Without memory, and with nothing to wait for, a call is refused. */
#include <stdio.h>

#include "api/status.h"
#include "base/check.h"
#include "base/limits.h"
#include "wire/session.h"

#define STREAM_WINDOW NGHTTP2_INITIAL_WINDOW_SIZE
#define IN_KEEP       4096 /* bytes of memory kept for the next message */

size_t message_size(const uint8_t *prefix)
{
    return (size_t)prefix[1] << 24 | (size_t)prefix[2] << 16 | (size_t)prefix[3] << 8 |
           prefix[4];
}

/* False: the call has failed. */
static bool is_allowed(struct wire_call *call, size_t size)
{
    char text[128];

    if (size <= call->wire->limits.message_bytes) {
        return true;
    }
    snprintf(text, sizeof(text), "grpc: received message larger than max (%zu vs. %zu)",
             size, call->wire->limits.message_bytes);
    call->wire->memory->large_messages++;
    call_refuse(call, GRPC_RESOURCE_EXHAUSTED, text);
    return false;
}

/* Reads a prefix. False when no message can follow; then the call has failed. */
static bool read_prefix(struct wire_call *call, const uint8_t *prefix, size_t *size)
{
    if (prefix[0] > 1) {
        call_refuse(call, GRPC_INTERNAL, "grpc: received unexpected payload format");
        return false;
    }
    if (prefix[0] == 1) {
        call_refuse(call, GRPC_UNIMPLEMENTED,
                    "grpc: compressed messages are not supported");
        return false;
    }
    *size = message_size(prefix);
    return is_allowed(call, *size);
}

static void deliver(struct wire_call *call, struct slice message)
{
    struct wire *wire = call->wire;

    if (wire->events.message != NULL) {
        wire->events.message(wire->owner, call, message);
    }
}

/* ---- memory ---- */

void input_count(struct wire *wire, size_t *part, size_t bytes)
{
    wire->client->partial += bytes - *part;
    pool_set(&wire->memory->received, &wire->client->received, part, bytes);
}

bool input_allows(const struct wire *wire, size_t own)
{
    return pool_allows(&wire->memory->received, own,
                       pool_user_held(&wire->client->received));
}

/* ---- grants ---- */

static bool is_large(size_t size)
{
    return size + GRPC_PREFIX > STREAM_WINDOW;
}

static size_t size_begun(const struct wire_call *call)
{
    return message_size(buf_slice(&call->in).ptr);
}

static void grant(struct wire_call *call, size_t size)
{
    struct wire *wire = call->wire;
    int window = (int)(size + STREAM_WINDOW);

    wire->granted += size;
    call->grant = size;
    input_count(wire, &call->partial, size);
    nghttp2_session_set_local_window_size(wire->ng, NGHTTP2_FLAG_NONE, call->id, window);
    nghttp2_session_consume_stream(wire->ng, call->id, call->held);
    call->held = 0;
    buf_reserve(&call->in, GRPC_PREFIX + size - buf_len(&call->in));
}

/* Something of the connection's will end, and others can be granted then. */
static bool is_busy(const struct wire *wire)
{
    return wire->granted > 0 || wire->held > 0;
}

static bool can_grant(const struct wire *wire, size_t size)
{
    return !is_busy(wire) || (size <= LIMIT_CONNECTION_INPUT &&
                              wire->granted <= LIMIT_CONNECTION_INPUT - size &&
                              input_allows(wire, wire->client->received.own + size));
}

/* A message of this size has begun. A large one may wait for others of its connection to
 * end, if not too many do. False: there is no memory; the call was refused. */
static bool make_room(struct wire_call *call, size_t size)
{
    struct wire *wire = call->wire;
    size_t begun = is_large(size) ? STREAM_WINDOW : size;
    size_t own = wire->client->received.own;
    bool waits = is_large(size) && is_busy(wire);

    if (!input_allows(wire, waits ? (own + begun) / 2 : own + size)) {
        wire->memory->refused++;
        wire_retry_after(call, MEMORY_RETRY_MS);
        call_refuse(call, api_status_code(API_TOO_MANY_REQUESTS),
                    api_status_text(API_TOO_MANY_REQUESTS));
        return false;
    }
    input_count(wire, &call->partial, begun);
    return true;
}

static void ask_grant(struct wire_call *call, size_t size)
{
    struct wire *wire = call->wire;

    if (wire->side == WIRE_CLIENT || !is_large(size)) {
        return;
    }
    if (list_empty(&wire->ungranted) && can_grant(wire, size)) {
        grant(call, size);
    } else {
        list_add_tail(&wire->ungranted, &call->ungranted_link);
    }
}

static void grant_next(struct wire *wire)
{
    while (!list_empty(&wire->ungranted)) {
        struct wire_call *next =
            container_of(wire->ungranted.next, struct wire_call, ungranted_link);

        if (!can_grant(wire, size_begun(next))) {
            break;
        }
        list_del(&next->ungranted_link);
        grant(next, size_begun(next));
    }
}

void input_release(struct wire_call *call)
{
    struct wire *wire = call->wire;

    list_del(&call->ungranted_link);
    if (call->grant > 0) {
        CHECK(wire->granted >= call->grant);
        wire->granted -= call->grant;
        call->grant = 0;
        nghttp2_session_set_local_window_size(wire->ng, NGHTTP2_FLAG_NONE, call->id,
                                              STREAM_WINDOW);
    }
    grant_next(wire);
}

/* ---- assembly ---- */

/* Moves bytes to call->in until it holds len; true when it does. */
static bool gather(struct wire_call *call, struct slice *bytes, size_t len)
{
    size_t missing = len - buf_len(&call->in);
    size_t part = missing < bytes->len ? missing : bytes->len;

    CHECK(buf_append(&call->in, bytes->ptr, part) == 0);
    *bytes = slice_of(bytes->ptr + part, bytes->len - part);
    return part == missing;
}

/* The slow way: a message that is split. False when nothing more can be done now. */
static bool take_split(struct wire_call *call, struct slice *bytes)
{
    size_t size;

    if (buf_len(&call->in) < GRPC_PREFIX) {
        if (!gather(call, bytes, GRPC_PREFIX) ||
            !read_prefix(call, buf_slice(&call->in).ptr, &size) ||
            !make_room(call, size)) {
            return false;
        }
        ask_grant(call, size);
        if (call->secret && size <= STREAM_WINDOW) {
            buf_reserve(&call->in, size); /* growing would leave copies behind */
        }
    }
    size = size_begun(call);
    if (!gather(call, bytes, GRPC_PREFIX + size)) {
        return false;
    }
    input_release(call);
    input_count(call->wire, &call->partial, 0);
    deliver(call, slice_of(buf_slice(&call->in).ptr + GRPC_PREFIX, size));
    if (call->secret) {
        buf_wipe(&call->in);
    }
    buf_clear(&call->in);
    buf_trim(&call->in, IN_KEEP);
    return true;
}

void input_take(struct wire_call *call, struct slice bytes)
{
    struct wire *wire = call->wire;
    size_t len = bytes.len;

    nghttp2_session_consume_connection(wire->ng, len);
    if (call->web) {
        web_take_body(call, bytes);
        bytes.len = 0;
    }
    while (bytes.len > 0 && !call->deaf) {
        size_t size;

        if (buf_len(&call->in) == 0 && bytes.len >= GRPC_PREFIX) {
            if (!read_prefix(call, bytes.ptr, &size)) {
                break;
            }
            if (bytes.len - GRPC_PREFIX >= size) {
                struct slice message = slice_of(bytes.ptr + GRPC_PREFIX, size);

                bytes = slice_of(message.ptr + size, bytes.len - GRPC_PREFIX - size);
                deliver(call, message);
                continue;
            }
        }
        if (!take_split(call, &bytes)) {
            break;
        }
    }
    if (!list_empty(&call->ungranted_link) || call->paused) {
        call->held += len;
    } else {
        nghttp2_session_consume_stream(wire->ng, call->id, len);
    }
}

void input_take_whole(struct wire_call *call, struct slice message)
{
    if (is_allowed(call, message.len)) {
        deliver(call, message);
    }
}

/* ---- public ---- */

void wire_hold(struct wire_call *call, size_t bytes)
{
    struct wire *wire = call->wire;

    wire->held += bytes - call->owned;
    pool_set(&wire->memory->received, &wire->client->received, &call->owned, bytes);
    grant_next(wire);
}

void wire_pause(struct wire_call *call)
{
    call->paused = true;
}

void wire_resume(struct wire_call *call)
{
    call->paused = false;
    if (call->held > 0 && list_empty(&call->ungranted_link)) {
        nghttp2_session_consume_stream(call->wire->ng, call->id, call->held);
        call->held = 0;
    }
}
