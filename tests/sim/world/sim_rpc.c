#include "tests/sim/world/sim_rpc.h"

#include <stdio.h>
#include <string.h>

#include "api/decode.h"
#include "api/status.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "rpc.pb-c.h"
#include "wire/wire.h"

#define REPLY_MAX  (4 * MIB)
#define SIGN_IN_MS 2000

static bool expects_corruption;

static const struct wire_limits limits = {
    .message_bytes = REPLY_MAX,
    .header_bytes = LIMIT_HEADER_BYTES,
    .streams = 8,
    .queued_bytes = REPLY_MAX,
};

static void flush(struct sim_rpc *rpc)
{
    bool more = rpc->wire != NULL;

    while (more) {
        more = wire_collect(rpc->wire, &rpc->out, 64 * KIB);
        rpc->env->net->ops->write(rpc->stream, buf_slice(&rpc->out));
        buf_clear(&rpc->out);
    }
}

static void begin(struct sim_rpc *rpc, const char *path, int64_t timeout_ns, bool leader)
{
    const char *metadata[7] = {NULL};
    size_t n = 0;

    CHECK(rpc->call == NULL);
    if (rpc->token[0] != '\0') {
        metadata[n++] = "token";
        metadata[n++] = rpc->token;
    }
    if (leader) {
        metadata[n++] = "hasleader";
        metadata[n++] = "true";
    }
    if (rpc->request_id != NULL) {
        metadata[n++] = "kvd-request-id";
        metadata[n++] = rpc->request_id;
        rpc->request_id = NULL;
    }
    rpc->heard = false;
    buf_clear(&rpc->reply);
    rpc->call = wire_call(rpc->wire, path, "sim", timeout_ns, metadata);
    CHECK(rpc->call != NULL);
}

static bool queue(struct sim_rpc *rpc, const ProtobufCMessage *message)
{
    uint8_t *room =
        wire_message_begin(rpc->call, protobuf_c_message_get_packed_size(message));

    if (room != NULL) {
        protobuf_c_message_pack(message, room);
    }
    return room != NULL;
}

static void call(struct sim_rpc *rpc, const char *path, const ProtobufCMessage *message,
                 uint64_t timeout_ms)
{
    rpc->streaming = false;
    begin(rpc, path, (int64_t)timeout_ms * 1000000, false);
    CHECK(queue(rpc, message));
    wire_half_close(rpc->call);
    flush(rpc);
}

/* ---- signing in ---- */

/* The first ones say that the caller is not known (any more). */
static const enum api_status refusals[] = {
    API_USER_EMPTY,        API_INVALID_AUTH_TOKEN, API_AUTH_OLD_REVISION, API_NO_LEADER,
    API_TOO_MANY_REQUESTS, API_DISK_FULL,          API_NOT_FOR_LEARNER};

#define REFUSALS_UNKNOWN 3

static bool says_one_of(const char *text, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (strstr(text, api_status_text(refusals[i])) != NULL) {
            return true;
        }
    }
    return false;
}

bool sim_rpc_says_refused(const char *text)
{
    return says_one_of(text, ARRAY_LEN(refusals));
}

bool sim_rpc_disowned(struct sim_rpc *rpc, const char *text)
{
    bool disowned = says_one_of(text, REFUSALS_UNKNOWN);

    rpc->is_unknown |= disowned;
    return disowned;
}

static bool is_learner(const char *text)
{
    return strcmp(text, api_status_text(API_NOT_FOR_LEARNER)) == 0;
}

static void sign_in(struct sim_rpc *rpc)
{
    Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;

    request.name = (char *)rpc->user;
    request.password = (char *)SIM_PASSWORD;
    rpc->token[0] = '\0';
    rpc->signed_in = (struct sim_sign_in){.sent = env_mono_ns(rpc->env)};
    rpc->is_signing_in = true;
    call(rpc, "/etcdserverpb.Auth/Authenticate", &request.base, SIGN_IN_MS);
}

static void take_token(struct sim_rpc *rpc)
{
    const Etcdserverpb__AuthenticateResponse *told;
    struct arena arena;
    struct err err;

    arena_init(&arena, 64 * KIB);
    told = (const void *)api_decode(&etcdserverpb__authenticate_response__descriptor,
                                    buf_slice(&rpc->reply), &arena, &err);
    CHECK(told != NULL);
    CHECK(strlen(told->token) < sizeof(rpc->token));
    strcpy(rpc->token, told->token);
    rpc->signed_in.answered = env_mono_ns(rpc->env);
    rpc->signed_in.revision = told->header->revision;
    arena_close(&arena);
}

static void come_up(struct sim_rpc *rpc)
{
    rpc->state = SIM_RPC_UP;
    rpc->events->changed(rpc->owner, true);
}

/* Where nobody is asked who he is, and as somebody who is not there, it goes on without a
 * token. */
static void signed_in(struct sim_rpc *rpc, int code, const char *text)
{
    rpc->is_signing_in = false;
    if (code == GRPC_OK) {
        take_token(rpc);
    } else if (strcmp(text, api_status_text(API_AUTH_NOT_ENABLED)) != 0 &&
               strcmp(text, api_status_text(API_AUTH_FAILED)) != 0) {
        rpc->leaving = true;
        return;
    }
    rpc->is_unknown = false;
    come_up(rpc);
}

/* ---- events of wire ---- */

static void on_message(void *owner, struct wire_call *call, struct slice bytes)
{
    struct sim_rpc *rpc = owner;

    if (call == rpc->call && rpc->streaming) {
        rpc->events->heard(rpc->owner, bytes);
    } else if (call == rpc->call) {
        buf_clear(&rpc->reply);
        CHECK(buf_append(&rpc->reply, bytes.ptr, bytes.len) == 0);
        rpc->heard = true;
    }
}

static void on_finished(void *owner, struct wire_call *call, int code, const char *text)
{
    struct sim_rpc *rpc = owner;

    if (call != rpc->call) {
        return;
    }
    rpc->call = NULL;
    CHECK(code != GRPC_OK || rpc->heard || rpc->streaming);
    if (rpc->is_signing_in) {
        signed_in(rpc, code, text);
        return;
    }
    if (code != GRPC_OK && rpc->user != NULL &&
        (sim_rpc_disowned(rpc, text) || is_learner(text))) {
        rpc->leaving = true;
        code = GRPC_UNAVAILABLE;
    }
    if (code == GRPC_DATA_LOSS && expects_corruption) {
        rpc->leaving = true;
        code = GRPC_UNAVAILABLE;
    }
    rpc->events->answered(rpc->owner, code, text, buf_slice(&rpc->reply));
}

static void on_closed(void *owner, struct wire_call *call, bool reset)
{
    struct sim_rpc *rpc = owner;

    (void)reset;
    if (call != rpc->call) {
        return;
    }
    rpc->call = NULL;
    if (rpc->is_signing_in) {
        rpc->is_signing_in = false;
        rpc->leaving = true;
    } else {
        rpc->events->lost(rpc->owner);
    }
}

static void on_going_away(void *owner)
{
    ((struct sim_rpc *)owner)->leaving = true;
}

static const struct wire_events wire_events = {
    .message = on_message,
    .finished = on_finished,
    .closed = on_closed,
    .going_away = on_going_away,
};

/* ---- events of the stream ---- */

static void broke(struct sim_rpc *rpc)
{
    sim_rpc_drop(rpc);
    rpc->events->changed(rpc->owner, false);
}

static void on_opened(void *owner, int rc, bool refused)
{
    struct sim_rpc *rpc = owner;

    (void)refused;
    if (rc != 0) {
        broke(rpc);
        return;
    }
    rpc->wire = wire_open(WIRE_CLIENT, &limits, &wire_events, rpc);
    if (rpc->is_unknown) {
        sign_in(rpc);
    } else {
        come_up(rpc);
    }
}

static void on_received(void *owner, struct slice bytes)
{
    struct sim_rpc *rpc = owner;
    struct err err;

    if (wire_feed(rpc->wire, bytes, env_mono_ms(rpc->env), &err) != 0 ||
        (rpc->leaving && rpc->call == NULL)) {
        broke(rpc);
    } else {
        flush(rpc);
    }
}

static void on_ended(void *owner, bool reset)
{
    (void)reset;
    broke(owner);
}

static const struct stream_events stream_events = {
    .opened = on_opened,
    .received = on_received,
    .ended = on_ended,
};

/* ---- public ---- */

void sim_rpc_open(struct sim_rpc *rpc, struct env *env,
                  const struct sim_rpc_events *events, void *owner)
{
    *rpc = (struct sim_rpc){.env = env, .events = events, .owner = owner};
    buf_init(&rpc->reply, REPLY_MAX);
    buf_init(&rpc->out, 2 * REPLY_MAX);
}

void sim_rpc_connect(struct sim_rpc *rpc, const char *address)
{
    CHECK(rpc->state == SIM_RPC_DOWN);
    rpc->state = SIM_RPC_CONNECTING;
    rpc->leaving = false;
    rpc->stream = rpc->env->net->ops->connect(rpc->env->net, address, NET_PLAIN,
                                              &stream_events, rpc);
}

void sim_rpc_set_user(struct sim_rpc *rpc, const char *user)
{
    rpc->user = user;
    rpc->is_unknown |= rpc->token[0] != '\0';
}

void sim_rpc_set_request_id(struct sim_rpc *rpc, const char *id)
{
    rpc->request_id = id;
}

void sim_rpc_call(struct sim_rpc *rpc, const char *path, const ProtobufCMessage *message,
                  uint64_t timeout_ms)
{
    CHECK(rpc->state == SIM_RPC_UP);
    call(rpc, path, message, timeout_ms);
}

void sim_rpc_begin(struct sim_rpc *rpc, const char *path, bool leader)
{
    CHECK(rpc->state == SIM_RPC_UP);
    rpc->streaming = true;
    begin(rpc, path, -1, leader);
    flush(rpc);
}

void sim_rpc_send(struct sim_rpc *rpc, const ProtobufCMessage *message)
{
    if (rpc->call != NULL && queue(rpc, message)) {
        flush(rpc);
    }
}

void sim_rpc_send_no_more(struct sim_rpc *rpc)
{
    if (rpc->call != NULL) {
        wire_half_close(rpc->call);
        flush(rpc);
    }
}

void sim_rpc_cancel(struct sim_rpc *rpc)
{
    if (rpc->call != NULL) {
        wire_reset(rpc->call);
        flush(rpc);
    }
}

void sim_rpc_pause(struct sim_rpc *rpc, bool paused)
{
    if (rpc->state == SIM_RPC_UP) {
        rpc->env->net->ops->pause(rpc->stream, paused);
    }
}

void sim_rpc_drop(struct sim_rpc *rpc)
{
    struct stream *stream = rpc->stream;
    struct wire *wire = rpc->wire;

    rpc->stream = NULL;
    rpc->wire = NULL;
    rpc->state = SIM_RPC_DOWN;
    if (wire != NULL) {
        wire_close(wire); /* a call under way ends through on_closed */
    }
    if (stream != NULL) {
        rpc->env->net->ops->close(stream, true);
    }
}

void sim_rpc_close(struct sim_rpc *rpc)
{
    sim_rpc_drop(rpc);
    buf_close(&rpc->reply);
    buf_close(&rpc->out);
}

void sim_rpc_expect_corruption(bool expected)
{
    expects_corruption = expected;
}
