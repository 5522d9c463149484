/* A whole member, and a client that sends any messages on the stream of the Go package,
 * resets or half-closes it, and opens it again. Every response must be well-formed, and
 * afterward a new stream still serves a put. */
#include "api/decode.h"
#include "node/http/pipeline.h"
#include "pipeline.pb-c.h"
#include "tests/fuzz/fuzz_node.h"

#define STEPS_MAX 100

static struct fuzz_node node;
static struct wire *wire;
static struct wire_call *stream;
static size_t n_succeeded;

static void on_message(void *owner, struct wire_call *call, struct slice bytes)
{
    struct arena arena = {.max = MIB};
    const Kvd__Pipeline__Response *response = (const void *)api_decode(
        &kvd__pipeline__response__descriptor, bytes, &arena, NULL);

    (void)owner;
    (void)call;
    CHECK(response != NULL);
    for (size_t i = 0; i < response->n_replies; i++) {
        n_succeeded += response->replies[i]->last && response->replies[i]->code == 0;
    }
    arena_close(&arena);
}

static void on_closed(void *owner, struct wire_call *call, bool reset)
{
    (void)owner;
    (void)reset;
    if (call == stream) {
        stream = NULL;
    }
}

static void flush(void)
{
    struct buf out = BUF_INIT(8 * MIB);

    while (wire_collect(wire, &out, MIB)) {
    }
    fuzz_node_write(&node, buf_slice(&out));
    buf_close(&out);
}

static void on_heard(void *owner, struct slice bytes)
{
    (void)owner;
    CHECK(wire_feed(wire, bytes, sim_world_now(node.world) / SIM_MS, NULL) == 0);
    flush();
}

static void open_client(void)
{
    static const struct wire_events events = {.message = on_message, .closed = on_closed};
    static const struct wire_limits limits = {.message_bytes = MIB,
                                              .header_bytes = LIMIT_HEADER_BYTES,
                                              .streams = 8,
                                              .queued_bytes = MIB};

    wire = wire_open(WIRE_CLIENT, &limits, &events, NULL);
    node.heard = on_heard;
    fuzz_node_connect(&node, "10.0.0.1:2379");
}

static void close_client(void)
{
    fuzz_node_hang_up(&node);
    node.heard = NULL;
    wire_close(wire);
}

static void send(struct slice message)
{
    if (stream == NULL) {
        stream = wire_call(wire, PIPELINE_PATH, "test", -1, NULL);
    }
    if (stream != NULL) {
        wire_send(stream, message);
    }
}

static void step(struct fuzz *in)
{
    uint8_t what = fuzz_byte(in) % 8;

    if (what == 0) {
        flush();
        fuzz_node_run(&node, fuzz_byte(in));
    } else if (what == 1 && stream != NULL) {
        wire_reset(stream);
        stream = NULL;
    } else if (what == 2 && stream != NULL) {
        wire_half_close(stream);
    } else {
        send(fuzz_part(in));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const char put[] = "\x0a\x0a\x10\x02\x1a\x06\x0a\x01k\x12\x01v";
    struct fuzz in = fuzz_of(bytes, len);

    fuzz_node_open(&node, 1);
    fuzz_node_run(&node, 100);
    open_client();
    for (int i = 0; i < STEPS_MAX && fuzz_more(&in) && node.stream != NULL; i++) {
        step(&in);
    }
    flush();
    fuzz_node_run(&node, 20);
    close_client();

    open_client();
    n_succeeded = 0;
    send(slice_of(put, sizeof(put) - 1));
    flush();
    fuzz_node_run(&node, 200);
    CHECK(n_succeeded == 1);
    close_client();
    fuzz_node_close(&node);
    return 0;
}
