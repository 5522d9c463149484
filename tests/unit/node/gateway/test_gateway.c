/* The gateway converts JSON requests to calls, and their replies to JSON. */
#include "node/gateway/gateway.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "api/status.h"
#include "base/mem.h"
#include "rpc.pb-c.h"

static struct gateway *gateway;
static struct wire_memory memory;
static struct wire_call *call; /* as the server sees it */
static int n_messages, n_ends, n_closed, n_reset;
static char token[64];

static void on_called(void *owner, struct wire_call *began,
                      const struct wire_metadata *md)
{
    (void)owner;
    cr_assert(md->from_gateway);
    snprintf(token, sizeof(token), "%s %s", md->path, md->token);
    call = began;
}

static void on_message(void *owner, struct wire_call *of, struct slice bytes)
{
    (void)owner;
    (void)bytes;
    cr_assert_eq(of, call);
    n_messages++;
}

static void on_half_closed(void *owner, struct wire_call *of)
{
    (void)owner;
    (void)of;
    n_ends++;
}

static void on_closed(void *owner, struct wire_call *of, bool reset)
{
    (void)owner;
    cr_assert_eq(of, call);
    call = NULL;
    n_closed++;
    n_reset += reset;
}

static const struct wire_events events = {.called = on_called,
                                          .message = on_message,
                                          .half_closed = on_half_closed,
                                          .closed = on_closed};

static void open_all(void)
{
    const struct wire_limits limits = {.message_bytes = 30000,
                                       .header_bytes = LIMIT_HEADER_BYTES,
                                       .streams = 1,
                                       .queued_bytes = 64 * MIB,
                                       .memory = &memory};

    memory = (struct wire_memory){.received.max = MIB, .unsent.max = MIB};
    gateway = gateway_open(&limits, &events, NULL);
}

static void close_all(void)
{
    gateway_close(gateway);
    cr_assert_null(call);
    cr_assert_eq(memory.received.held, 0);
    cr_assert_eq(memory.unsent.held, 0);
}

TestSuite(gateway, .init = open_all, .fini = close_all);

static void ask(const char *path, const char *body)
{
    static const char *const metadata[] = {"grpcgateway-accept", "*/*", "authorization",
                                           "Bearer me", NULL};

    gateway_begin(gateway, gateway_find(slice_str(path)), strlen(body));
    cr_assert_eq(gateway_body(gateway, slice_str(body)), 0);
    gateway_call(gateway, metadata);
}

static void expect(enum gateway_step step, int status, const char *json)
{
    struct gateway_reply reply = {0};

    cr_assert_eq(gateway_next(gateway, &reply), step);
    if (json != NULL) {
        cr_assert_eq(reply.status, status);
        cr_assert(slice_eq(buf_slice(&reply.json), slice_str(json)), "%.*s",
                  (int)buf_len(&reply.json), (const char *)buf_slice(&reply.json).ptr);
    }
    buf_close(&reply.json);
}

/* A message whose field 1 is an empty object. */
static const char header[] = "\x0a\x00";

Test(gateway, a_unary_reply_is_valid_once_the_call_has_ended)
{
    ask("/v3/kv/put", "{\"key\":\"YQ==\"}");
    cr_assert_str_eq(token, "/etcdserverpb.KV/Put me");
    cr_assert_eq(n_messages, 1);
    cr_assert_eq(n_ends, 1);
    expect(GATEWAY_WAITS, 0, NULL);
    wire_send(call, slice_of(header, 2));
    expect(GATEWAY_WAITS, 0, NULL);
    wire_finish(call, GRPC_OK, NULL);
    expect(GATEWAY_ANSWER, 200, "{\"header\":{}}");
    cr_assert_eq(n_closed, 1);
    cr_assert_eq(n_reset, 0);
}

static void send_part(const char *bytes)
{
    memcpy(wire_message_part(call, strlen(bytes)), bytes, strlen(bytes));
}

Test(gateway, a_reply_in_parts_is_converted_and_released_as_it_comes)
{
    ask("/v3/kv/range", "{}");
    cr_assert(wire_message_open(call, 10));
    send_part("\x12\x06\x0a\x04keys");
    cr_assert_eq(memory.unsent.held, 5 + 8);
    expect(GATEWAY_PIECE, 200, "{\"kvs\":[{\"key\":\"a2V5cw==\"}");
    cr_assert_eq(memory.unsent.held, 0);
    send_part("\x20");
    expect(GATEWAY_WAITS, 0, NULL);
    send_part("\x01");
    wire_finish(call, GRPC_OK, NULL);
    expect(GATEWAY_PIECE, 200, "],\"count\":\"1\"}");
    expect(GATEWAY_END, 0, NULL);
    cr_assert_eq(n_reset, 0);
}

/* A watch response with n events in shared pieces, each with a key of 99,999 zeros. */
static void send_events(size_t n)
{
    static const uint8_t head[] = {0x5a, 0xa7, 0x8d, 0x06, 0x12, 0xa3,
                                   0x8d, 0x06, 0x0a, 0x9f, 0x8d, 0x06};
    size_t len = sizeof(head) + 99999;
    struct shared *event = mem_zero(sizeof(*event) + len);
    struct piece piece = {slice_of(memcpy(event + 1, head, sizeof(head)), len), event};

    event->holds = 1;
    cr_assert(wire_message_open(call, n * len));
    for (size_t i = 0; i < n; i++) {
        cr_assert(wire_message_piece(call, piece));
    }
    shared_drop(event);
}

/* Returns the length of the next piece. */
static size_t take_piece_in_parts(void)
{
    struct gateway_reply reply = {0};
    size_t total = 0;

    do {
        size_t announced = reply.more;

        cr_assert_eq(gateway_next(gateway, &reply), GATEWAY_PIECE);
        cr_assert_lt(buf_len(&reply.json), 2 * MIB);
        cr_assert(total == 0 || buf_len(&reply.json) + reply.more == announced);
        cr_assert_geq(memory.unsent.held, reply.more / 2, "the rest is still charged");
        total += buf_len(&reply.json);
        buf_close(&reply.json);
    } while (reply.more > 0);
    return total;
}

Test(gateway, a_large_message_of_a_stream_is_one_piece_that_is_converted_in_parts)
{
    size_t event = strlen("{\"kv\":{\"key\":\"\"}},") + 99999 / 3 * 4;
    size_t around = strlen("{\"result\":{\"events\":[]}}\n") - strlen(",");

    ask("/v3/watch", "{\"create_request\":{}}");
    for (size_t n = 1; n < 35; n++) {
        send_events(n);
        wire_send(call, slice_of(header, 2));
        cr_assert_eq(take_piece_in_parts(), around + n * event);
        expect(GATEWAY_PIECE, 200, "{\"result\":{\"header\":{}}}\n");
    }
}

Test(gateway, a_malformed_reply_is_an_internal_error)
{
    ask("/v3/kv/range", "{}");
    wire_send(call, slice_str("\x12\x7f"));
    wire_finish(call, GRPC_OK, NULL);
    expect(GATEWAY_ANSWER, 500,
           "{\"error\":\"kvd: the response is malformed\",\"code\":13,"
           "\"message\":\"kvd: the response is malformed\"}");
}

Test(gateway, errors_have_an_http_status)
{
    ask("/v3/kv/put", "");
    wire_finish(call, GRPC_NOT_FOUND, "no \"x\"");
    expect(GATEWAY_ANSWER, 404,
           "{\"error\":\"no \\u0022x\\u0022\",\"code\":5,\"message\":\"no "
           "\\u0022x\\u0022\"}");
    ask("/v3/kv/put", "{\"lease\":[]}");
    cr_assert_null(call);
    expect(GATEWAY_ANSWER, 400,
           "{\"error\":\"kvd: lease: not a 64-bit integer\",\"code\":3,"
           "\"message\":\"kvd: lease: not a 64-bit integer\"}");
}

Test(gateway, a_stream_continues_until_it_ends)
{
    ask("/v3/watch", "{\"create_request\":{}} {\"cancel_request\":{}}");
    cr_assert_eq(n_messages, 2);
    wire_send(call, slice_of(header, 2));
    expect(GATEWAY_PIECE, 200, "{\"result\":{\"header\":{}}}\n");
    expect(GATEWAY_WAITS, 0, NULL);
    wire_send(call, slice_of(header, 2));
    wire_finish(call, GRPC_UNAVAILABLE, "gone");
    expect(GATEWAY_PIECE, 200, NULL);
    expect(GATEWAY_PIECE, 503,
           "{\"error\":{\"grpc_code\":14,\"http_code\":503,\"code\":14,\"message\":"
           "\"gone\"}}\n");
    expect(GATEWAY_END, 0, NULL);
}

Test(gateway, a_long_body_takes_several_loop_iterations)
{
    static char body[2 * (3 * LIMIT_HEARD - 1) + 1];

    for (size_t i = 0; i + 1 < sizeof(body); i++) {
        body[i] = "{}"[i % 2];
    }
    ask("/v3/lease/keepalive", body);
    cr_assert_eq(n_messages, LIMIT_HEARD);
    expect(GATEWAY_BUSY, 0, NULL);
    cr_assert_eq(n_ends, 0);
    expect(GATEWAY_BUSY, 0, NULL);
    expect(GATEWAY_WAITS, 0, NULL);
    cr_assert_eq(n_messages, 3 * LIMIT_HEARD - 1);
    cr_assert_eq(n_ends, 1);
    cr_assert_eq(memory.received.held, 0);
}

Test(gateway, a_call_can_be_canceled)
{
    ask("/v3/lock/lock", "{}");
    gateway_cancel(gateway);
    cr_assert_eq(n_reset, 1);
    ask("/v3/lock/lock", "{}");
    cr_assert_not_null(call);
}

Test(gateway, memory_is_limited_and_released)
{
    static char spaces[60000];

    memset(spaces, ' ', sizeof(spaces));
    gateway_begin(gateway, gateway_find(slice_str("/v3/kv/put")), 0);
    cr_assert_eq(gateway_body(gateway, slice_of(spaces, 40000)), 0);
    cr_assert_eq(memory.received.held, 40000);
    cr_assert_eq(gateway_body(gateway, slice_of(spaces, 40000)), ERR_TOO_BIG);
    memory.received.max = 0;
    cr_assert_eq(gateway_body(gateway, slice_of(spaces, 60000)), ERR_FULL);
}
