/* The stream of the Go package, between two wires in memory. The test plays the member's
 * handlers, and decides when the client reads. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "api/decode.h"
#include "api/status.h"
#include "base/limits.h"
#include "base/mem.h"
#include "node/http/pipeline.h"
#include "pipeline.pb-c.h"

#define MAX_CALLS 200

/* What both sides know of the call with an ID. The request is that ID. */
struct slot {
    struct wire_call *call; /* on the member, or NULL */
    bool was_reset;
    bool is_open; /* for the client */
    struct buf response;
    int code;
};

static struct pipeline pipeline;
static struct wire_memory memory;
static struct wire_client budget;
static struct wire_limits limits;
static struct wire *server, *client;
static struct wire_call *stream;
static struct slot slots[MAX_CALLS];
static struct wire_metadata last_metadata;
static uint32_t announced;
static int stream_code;
static size_t unary_bytes; /* that the member has received */

/* ---- the member ---- */

static const struct wire_events member_events;

static void on_called(void *owner, struct wire_call *call, const struct wire_metadata *md)
{
    if (wire_is_local(call)) {
        last_metadata = *md;
    } else if (pipeline_accepts(&pipeline, md)) {
        pipeline_open(&pipeline, call, &limits, &member_events, NULL);
    } else if (strcmp(md->path, PIPELINE_PATH) == 0) {
        wire_finish(call, GRPC_UNIMPLEMENTED, NULL);
    }
}

static void on_request(void *owner, struct wire_call *call, struct slice bytes)
{
    if (call == pipeline.stream) {
        pipeline_take(&pipeline, bytes);
    } else if (wire_is_local(call)) {
        slots[bytes.ptr[0]].call = call;
        wire_set_owner(call, &slots[bytes.ptr[0]]);
    } else {
        unary_bytes += bytes.len;
    }
}

static void on_closed(void *owner, struct wire_call *call, bool reset)
{
    struct slot *slot = wire_get_owner(call);

    if (call == pipeline.stream) {
        pipeline_close(&pipeline);
    } else if (slot != NULL) {
        slot->call = NULL;
        slot->was_reset = reset;
    }
}

static const struct wire_events member_events = {
    .called = on_called, .message = on_request, .closed = on_closed};

static void answer(uint32_t id, size_t size)
{
    memset(wire_message_begin(slots[id].call, size), (int)id, size);
    wire_finish(slots[id].call, GRPC_OK, NULL);
}

/* ---- the client ---- */

static void on_response(void *owner, struct wire_call *call, struct slice bytes)
{
    struct arena arena = {.max = MIB};
    const Kvd__Pipeline__Response *response = (const void *)api_decode(
        &kvd__pipeline__response__descriptor, bytes, &arena, NULL);

    announced += response->max_calls;
    for (size_t i = 0; i < response->n_replies; i++) {
        const Kvd__Pipeline__Reply *reply = response->replies[i];
        struct slot *slot = &slots[reply->id];

        cr_assert(slot->is_open);
        cr_assert_eq(buf_append(&slot->response, reply->part.data, reply->part.len), 0);
        slot->is_open = !reply->last;
        slot->code = (int)reply->code;
    }
    arena_close(&arena);
}

static void on_finished(void *owner, struct wire_call *call, int code, const char *text)
{
    stream_code = code;
}

/* Returns the number of bytes. */
static size_t pass(struct wire *from, struct wire *to)
{
    struct buf out = BUF_INIT(64 * MIB);
    size_t len;

    if (from == server) {
        pipeline_collect(&pipeline);
    }
    while (wire_collect(from, &out, MIB)) {
    }
    len = buf_len(&out);
    cr_assert_eq(wire_feed(to, buf_slice(&out), 0, NULL), 0);
    buf_close(&out);
    return len;
}

static void settle(void)
{
    while (pass(client, server) + pass(server, client) > 0) {
    }
}

static void send_call(Kvd__Pipeline__Call *call)
{
    Kvd__Pipeline__Request request = KVD__PIPELINE__REQUEST__INIT;

    request.n_calls = 1;
    request.calls = &call;
    protobuf_c_message_pack(
        &request.base,
        wire_message_begin(stream, protobuf_c_message_get_packed_size(&request.base)));
}

static void send_item(uint32_t id, int method, size_t size)
{
    static uint8_t request[128 * KIB];
    Kvd__Pipeline__Call call = KVD__PIPELINE__CALL__INIT;

    request[0] = (uint8_t)id;
    call.id = id;
    call.method = method;
    call.request = (ProtobufCBinaryData){size, request};
    send_call(&call);
}

static void begin(uint32_t id, size_t size)
{
    buf_clear(&slots[id].response);
    slots[id].is_open = true;
    send_item(id, KVD__PIPELINE__CALL__METHOD__PUT, size);
}

static void expect_response(uint32_t id, size_t size)
{
    struct slice got = buf_slice(&slots[id].response);

    cr_assert_not(slots[id].is_open);
    cr_assert_eq(slots[id].code, GRPC_OK);
    cr_assert_eq(got.len, 5 + size);
    cr_assert(size == 0 ||
              (got.ptr[5] == id && memcmp(got.ptr + 5, got.ptr + 6, size - 1) == 0));
}

static void open_stream(const char *const *metadata)
{
    stream_code = -1;
    stream = wire_call(client, PIPELINE_PATH, "test", -1, metadata);
    settle();
}

static void set_up(void)
{
    static const struct wire_events events = {.message = on_response,
                                              .finished = on_finished};

    limits = (struct wire_limits){.message_bytes = 2 * MIB,
                                  .header_bytes = LIMIT_HEADER_BYTES,
                                  .streams = MAX_CALLS,
                                  .queued_bytes = 64 * MIB};
    client = wire_open(WIRE_CLIENT, &limits, &events, NULL);
    memory = (struct wire_memory){.received.max = 16 * MIB, .unsent.max = 64 * MIB};
    limits.memory = &memory;
    limits.client = &budget;
    server = wire_open(WIRE_SERVER, &limits, &member_events, NULL);
    for (size_t i = 0; i < MAX_CALLS; i++) {
        slots[i].response = BUF_INIT(4 * MIB);
    }
    open_stream(NULL);
    cr_assert_eq(announced, MAX_CALLS);
}

static void tear_down(void)
{
    wire_close(client);
    wire_close(server);
    for (size_t i = 0; i < MAX_CALLS; i++) {
        cr_assert_null(slots[i].call);
        buf_close(&slots[i].response);
    }
    cr_assert_eq(memory.received.held + memory.unsent.held, 0);
}

TestSuite(pipeline, .init = set_up, .fini = tear_down, .timeout = 60);

/* ---- tests ---- */

Test(pipeline, an_item_has_the_metadata_of_a_unary_call)
{
    Kvd__Pipeline__Call call = KVD__PIPELINE__CALL__INIT;

    call.method = KVD__PIPELINE__CALL__METHOD__TXN;
    call.request = (ProtobufCBinaryData){1, (uint8_t[]){0}};
    call.timeout_ms = 1500;
    call.token = (char *)"secret";
    call.request_id = (char *)"id";
    call.fence = (char *)"lock:7";
    send_call(&call);
    settle();
    cr_assert_str_eq(last_metadata.path, "/etcdserverpb.KV/Txn");
    cr_assert(last_metadata.has_leader);
    cr_assert_eq(last_metadata.timeout_ns, 1500000000);
    cr_assert_str_eq(last_metadata.token, "secret");
    cr_assert_str_eq(last_metadata.request_id, "id");
    cr_assert_str_eq(last_metadata.fence, "lock:7");

    begin(1, 1); /* inherits nothing */
    settle();
    cr_assert_eq(last_metadata.timeout_ns, -1);
    cr_assert_str_empty(last_metadata.token);
    cr_assert(last_metadata.request_id == NULL && last_metadata.fence == NULL);
}

Test(pipeline, a_second_stream_and_one_with_headers_of_a_proxy_are_not_opened)
{
    static const char *const headers[] = {"authorization", "token", "kvd-fence",
                                          "kvd-request-id", "grpcgateway-accept"};
    struct wire_call *first = stream;

    open_stream(NULL);
    cr_assert_eq(stream_code, GRPC_UNIMPLEMENTED);
    wire_reset(first);
    for (size_t i = 0; i < ARRAY_LEN(headers); i++) {
        open_stream((const char *const[]){headers[i], "x", NULL});
        cr_assert_eq(stream_code, GRPC_UNIMPLEMENTED, "%s", headers[i]);
    }
    open_stream(NULL);
    cr_assert_eq(stream_code, -1);
}

Test(pipeline, a_violation_ends_the_stream_and_its_calls)
{
    for (int violation = 0; violation < 6; violation++) {
        begin(0, 1);
        if (violation < 2) {
            send_item(violation == 0 ? 0 : MAX_CALLS, KVD__PIPELINE__CALL__METHOD__PUT,
                      1);
        } else if (violation < 4) {
            send_item(1, violation == 2 ? 5 : -1, 1);
        } else if (violation == 4) {
            wire_send(stream, slice_str("\x0a\x7f"));
        } else {
            send_item(1, KVD__PIPELINE__CALL__METHOD__PUT, 64 * KIB);
        }
        settle();
        cr_assert_eq(stream_code,
                     violation < 5 ? GRPC_INVALID_ARGUMENT : GRPC_RESOURCE_EXHAUSTED);
        cr_assert(slots[0].call == NULL && slots[0].was_reset && slots[1].call == NULL);
        open_stream(NULL);
    }
}

Test(pipeline, a_finishing_stream_ends_after_its_last_reply)
{
    begin(0, 1);
    settle();
    pipeline_finish(&pipeline);
    settle();
    cr_assert_eq(stream_code, -1);
    answer(0, 10);
    settle();
    expect_response(0, 10);
    cr_assert_eq(stream_code, GRPC_OK);
}

Test(pipeline, a_large_response_does_not_hold_up_a_small_one)
{
    begin(0, 1);
    begin(1, 1);
    settle();
    answer(0, MIB);
    answer(1, 10);
    pass(server, client);
    expect_response(1, 10);
    cr_assert_lt(buf_len(&slots[0].response), 128 * KIB);
    settle();
    expect_response(0, MIB);
}

Test(pipeline, unread_responses_stay_with_their_calls_and_are_charged)
{
    for (uint32_t id = 0; id < 20; id++) {
        begin(id, 1);
    }
    settle();
    for (uint32_t id = 0; id < 20; id++) {
        answer(id, MIB);
    }
    pipeline_collect(&pipeline);
    cr_assert_lt(wire_queued(pipeline.stream), 2 * LIMIT_STREAM_UNSENT);
    cr_assert_geq(budget.unsent.own, 20 * MIB);
}

/* With the default window of 64 KiB, a long link would limit the rate. */
Test(pipeline, a_megabyte_of_calls_needs_no_round_trip)
{
    for (uint32_t id = 0; id < MAX_CALLS; id++) {
        begin(id, 6 * KIB);
    }
    pass(client, server);
    cr_assert_not_null(slots[MAX_CALLS - 1].call);
}

Test(pipeline, a_large_upload_does_not_use_up_the_memory_for_items)
{
    static uint8_t large[MIB];

    memory.received.max = 4 * MIB;
    wire_send(wire_call(client, "/a.B/C", "test", -1, NULL), slice_of(large, MIB));
    pass(client, server);
    cr_assert_geq(budget.received.own, MIB);
    memory.received.max = MIB; /* as if others held the rest */
    cr_assert(wire_may_hold(pipeline.wire, false));
}

Test(pipeline, a_later_call_does_not_inherit_the_limit_of_the_stream)
{
    static uint8_t large[100 * KIB];

    wire_reset(stream);
    settle();
    stream = wire_call(client, "/a.B/C", "test", -1, NULL);
    wire_send(stream, slice_of(large, sizeof(large)));
    settle();
    cr_assert_eq(unary_bytes, sizeof(large));
}

Test(pipeline, a_shortage_of_memory_does_not_end_the_stream)
{
    begin(0, 1);
    settle();
    wire_hold(slots[0].call, memory.received.max);
    begin(1, 20 * KIB); /* two frames */
    settle();
    cr_assert_eq(stream_code, -1);
    cr_assert_not(wire_may_hold(wire_of(slots[1].call), false));
}

/* A canceled call may have been answered already, and its ID may be used again at once.
 */
Test(pipeline, every_call_gets_its_own_response_or_a_cancellation)
{
    size_t sizes[16] = {0};
    bool canceled[16] = {0}, awaited[16] = {0};
    unsigned seed = 1, n_answered = 0, n_canceled = 0;

    for (int step = 0; step < 20000; step++) {
        uint32_t id = (uint32_t)rand_r(&seed) % 16;
        int dice = rand_r(&seed) % 10, outcome;
        struct slot *slot = &slots[id];
        const char *text;

        if (awaited[id] && !slot->is_open && slot->code == GRPC_CANCELLED) {
            cr_assert(canceled[id]);
            n_canceled++;
        } else if (awaited[id] && !slot->is_open) {
            expect_response(id, sizes[id]);
            n_answered++;
        }
        if (!slot->is_open) {
            begin(id, 1);
            awaited[id] = true;
            canceled[id] = false;
        } else if (dice == 0) {
            send_item(id, KVD__PIPELINE__CALL__METHOD__CANCEL, 0);
            canceled[id] = true;
        } else if (dice < 3) {
            pass(dice == 1 ? client : server, dice == 1 ? server : client);
        } else if (slot->call != NULL && !wire_outcome(slot->call, &outcome, &text)) {
            sizes[id] = (size_t)rand_r(&seed) % (dice == 3 ? 100 * KIB : 100);
            answer(id, sizes[id]);
        }
    }
    cr_assert(n_answered > 500 && n_canceled > 100 && stream_code == -1);
}
