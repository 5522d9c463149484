/* DATA frames to messages.
 *
 * Happy path: a message whose bytes lie whole in a chunk goes to the owner from there,
 * without a copy; one that is split is gathered in call->in. What can fail: a compressed
 * message (UNIMPLEMENTED), one larger than the limit (RESOURCE_EXHAUSTED): the call ends
 * with that status, the connection lives on.
 *
 * Memory of a server: the connection's window is given back at once. A stream's window is
 * small, and enough for small messages. A call that announces a larger one needs a grant,
 * a window for all of it, and keeps that until its owner has released the message. Until
 * then it waits, its bytes not given back. Connections with such calls take turns in one
 * line. Grants leave memory (pool.h) to calls that wait, and to small messages.
 *
 * Waiting calls alone may fill the memory, so one grant at a time may overdraw it: every
 * connection in the line gets its turn. No grant outlasts a wait without a time limit
 * (wire_hold_long). A call is refused if there is no memory for what its client may send
 * unasked, or if messages that do not wait have taken all of it. */
#include <stdio.h>

#include "api/status.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "wire/session.h"

#define STREAM_WINDOW NGHTTP2_INITIAL_WINDOW_SIZE
#define IN_KEEP       4096 /* bytes of memory kept for the next message */
#define RESERVE_SHARE 8    /* this part of the memory is never granted */

size_t message_size(const uint8_t *prefix)
{
    return (size_t)prefix[1] << 24 | (size_t)prefix[2] << 16 | (size_t)prefix[3] << 8 |
           prefix[4];
}

/* False: the call has failed. */
static bool is_allowed(struct wire_call *call, size_t size)
{
    size_t max = u64_min(call->wire->limits.message_bytes,
                         call->is_wide ? STREAM_WINDOW - GRPC_PREFIX : SIZE_MAX);
    char text[128];

    if (size <= max) {
        return true;
    }
    snprintf(text, sizeof(text), "grpc: received message larger than max (%zu vs. %zu)",
             size, max);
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

/* ---- the stream's window ---- */

static void set_window(struct wire_call *call, size_t size)
{
    if (call->wire->relay != NULL) {
        relay_set_window(call, size);
    } else {
        nghttp2_session_set_local_window_size(call->wire->ng, NGHTTP2_FLAG_NONE, call->id,
                                              (int)size);
    }
}

/* The client may send so many bytes more. */
static void give_back(struct wire_call *call, size_t len)
{
    if (call->wire->relay != NULL) {
        relay_consume(call, len);
    } else {
        nghttp2_session_consume_stream(call->wire->ng, call->id, len);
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

size_t input_unregulated(const struct wire *wire)
{
    size_t own = wire->client->received.own;

    return own - u64_min(own, wire->client->granted + wire->client->waiting);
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

static struct wire_call *first_waiting(struct wire *wire)
{
    return container_of(wire->ungranted.next, struct wire_call, ungranted_link);
}

static struct list *line_of(struct wire_memory *memory)
{
    if (memory->line.next == NULL) {
        list_init(&memory->line);
    }
    return &memory->line;
}

static void stop_waiting(struct wire_call *call)
{
    struct wire *wire = call->wire;

    if (!list_empty(&call->ungranted_link)) {
        list_del(&call->ungranted_link);
        wire->client->waiting -= STREAM_WINDOW;
    }
    if (list_empty(&wire->ungranted)) {
        list_del(&wire->in_line);
    }
}

/* Anonymous clients count as one user. A connection's only large message is spared the
 * burst of the connection with the overdraft, which may be a slow sender. */
static size_t anonymous_held(const struct wire *wire)
{
    const struct wire_call *overdraft = wire->memory->overdraft;
    bool is_only = wire->client->granted == 0 && wire->client->waiting == STREAM_WINDOW;

    return wire->memory->received.held -
           (is_only && overdraft != NULL ? overdraft->wire->client->received.own : 0);
}

/* As much stays free as the user holds. */
static bool has_memory_for(const struct wire *wire, size_t size)
{
    const struct pool *pool = &wire->memory->received;
    const size_t *user = wire->client->received.user;
    size_t held = user != NULL ? *user : anonymous_held(wire);

    return 2 * size + u64_max(held, pool->max / RESERVE_SHARE) <= pool_left(pool);
}

/* Grants the connection's oldest waiting call, if it may. */
static bool grant_first(struct wire *wire)
{
    struct wire_call *call = first_waiting(wire);
    size_t size = size_begun(call);
    bool fits = has_memory_for(wire, size);

    if (wire->client->granted > 0
            ? !fits || wire->client->granted + size > LIMIT_CONNECTION_INPUT
            : !fits && wire->memory->overdraft != NULL) {
        return false;
    }
    if (!fits) {
        wire->memory->overdraft = call;
        wire->client->overdrawn = true;
    }
    stop_waiting(call);
    wire->client->granted += size;
    call->grant = size;
    input_count(wire, &call->partial, size);
    set_window(call, size + STREAM_WINDOW);
    give_back(call, call->held);
    call->held = 0;
    buf_reserve(&call->in, GRPC_PREFIX + size - buf_len(&call->in));
    return true;
}

/* A connection that was served goes to the end of the line; others keep their places. */
void wire_memory_grant(struct wire_memory *memory)
{
    struct list *line = line_of(memory);
    struct list passed;

    list_init(&passed);
    while (!list_empty(line)) {
        struct wire *wire = container_of(line->next, struct wire, in_line);
        bool granted = grant_first(wire);

        if (!list_empty(&wire->ungranted)) {
            list_del(&wire->in_line);
            list_add_tail(granted ? line : &passed, &wire->in_line);
        }
        if (granted && wire->events.granted != NULL) {
            wire->events.granted(wire->owner);
        }
    }
    list_splice_tail(line, &passed);
}

static void refuse_for_memory(struct wire_call *call)
{
    call->wire->memory->refused++;
    wire_retry_after(call, MEMORY_RETRY_MS);
    call_refuse(call, api_status_code(API_TOO_MANY_REQUESTS),
                api_status_text(API_TOO_MANY_REQUESTS));
}

/* Memory is full even without the calls that wait for a grant. */
static bool is_exhausted(struct wire_memory *memory)
{
    size_t held = memory->received.held;

    LIST_FOREACH (pos, line_of(memory)) {
        held -= container_of(pos, struct wire, in_line)->client->waiting;
    }
    return held >= memory->received.max;
}

/* A message of this size has begun. False: there is no memory; the call was refused. */
static bool make_room(struct wire_call *call, size_t size)
{
    struct wire *wire = call->wire;
    size_t begun = is_large(size) ? STREAM_WINDOW : size;
    size_t own = is_large(size)
                     ? (input_unregulated(wire) + wire->client->waiting + begun) / 2
                     : input_unregulated(wire) + size;

    /* A wide stream has one small message at a time. Its owner refuses the contents. */
    if (!call->is_wide && !input_allows(wire, own)) {
        refuse_for_memory(call);
        return false;
    }
    input_count(wire, &call->partial, begun);
    return true;
}

/* A stream's next message takes the place of the one before. */
static void end_grant(struct wire_call *call)
{
    struct wire *wire = call->wire;

    CHECK(wire->client->granted >= call->grant);
    wire->client->granted -= call->grant;
    call->grant = 0;
    if (wire->memory->overdraft == call) {
        wire->memory->overdraft = NULL;
        wire->client->overdrawn = false;
    }
}

static void ask_grant(struct wire_call *call, size_t size)
{
    struct wire *wire = call->wire;
    struct list *line = line_of(wire->memory);
    bool is_first = list_empty(line);

    if (wire->side == WIRE_CLIENT || !is_large(size)) {
        return;
    }
    end_grant(call);
    if (list_empty(&wire->ungranted)) {
        list_add_tail(line, &wire->in_line);
    }
    list_add_tail(&wire->ungranted, &call->ungranted_link);
    wire->client->waiting += STREAM_WINDOW;
    if (is_first) {
        grant_first(wire);
    }
}

/* The message is complete, so the stream's window is small again. */
static void close_window(struct wire_call *call)
{
    stop_waiting(call);
    if (call->grant > 0) {
        set_window(call, STREAM_WINDOW);
    }
}

/* The grant ends once the message is neither being received nor held. */
static void settle(struct wire_call *call)
{
    if (call->owned == 0) {
        wire_hold_long(call);
    }
}

void input_release(struct wire_call *call)
{
    stop_waiting(call);
    input_count(call->wire, &call->partial, 0);
    wire_hold(call, 0);
}

void input_close(struct wire *wire)
{
    while (!list_empty(&wire->ungranted)) {
        stop_waiting(first_waiting(wire));
    }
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
    close_window(call);
    input_count(call->wire, &call->partial, 0);
    if (call->wire->memory->overdraft == call && is_exhausted(call->wire->memory)) {
        refuse_for_memory(call);
    } else {
        deliver(call, slice_of(buf_slice(&call->in).ptr + GRPC_PREFIX, size));
    }
    settle(call);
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

    if (wire->relay == NULL) {
        nghttp2_session_consume_connection(wire->ng, len);
    }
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
        give_back(call, len);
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

    pool_set(&wire->memory->received, &wire->client->received, &call->owned, bytes);
    settle(call);
}

void wire_hold_long(struct wire_call *call)
{
    if (call->grant > 0 && !is_large(call->partial)) {
        end_grant(call);
        wire_memory_grant(call->wire->memory);
    }
}

void wire_widen(struct wire_call *call)
{
    call->is_wide = true;
    set_window(call, SERVER_CONNECTION_WINDOW);
}

void wire_pause(struct wire_call *call)
{
    call->paused = true;
}

void wire_resume(struct wire_call *call)
{
    call->paused = false;
    if (call->held > 0 && list_empty(&call->ungranted_link)) {
        give_back(call, call->held);
        call->held = 0;
    }
}
