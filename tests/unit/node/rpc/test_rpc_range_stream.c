/* Streams and lists whose clients stop reading. They give up the memory that only makes
 * them faster, delay no other read, and continue where they were. */
/* STAGE = 3 */
#include "kv/kv_private.h"
#include "tests/unit/node/members.h"

#define RANGE        "/etcdserverpb.KV/Range"
#define RANGE_STREAM "/etcdserverpb.KV/RangeStream"
#define READERS_MAX  64
#define VALUE_BYTES  20000
#define N_KEYS       700 /* far more than a stream's window and its read-ahead */
#define STALL_MS     (LIMIT_AHEAD_MS + 2000)

/* A call whose HTTP/2 window opens only when the test resumes it. */
struct reader {
    struct connection *connection;
    struct wire_call *call;
    int n_keys;
    int64_t count;
    bool more;
    bool is_done;
};

struct connection {
    struct stream *stream;
    struct wire *wire;
};

static struct reader readers[READERS_MAX];
static struct connection connections[READERS_MAX];
static size_t n_readers, n_connections;

static struct net *client_net(void)
{
    return sim_host_env(client_host)->net;
}

static void flush(struct connection *connection)
{
    struct buf out = BUF_INIT(MIB);

    wire_collect(connection->wire, &out, MIB / 2);
    if (buf_len(&out) > 0) {
        client_net()->ops->write(connection->stream, buf_slice(&out));
    }
    buf_close(&out);
}

static void format_key(char key[8], int number)
{
    (void)snprintf(key, 8, "k%04d", number);
}

static void on_chunk(void *owner, struct wire_call *call, struct slice bytes)
{
    struct reader *reader = wire_get_owner(call);
    Etcdserverpb__RangeStreamResponse *chunk =
        etcdserverpb__range_stream_response__unpack(NULL, bytes.len, bytes.ptr);
    const Etcdserverpb__RangeResponse *range = chunk->range_response;
    char key[8];

    for (size_t i = 0; i < range->n_kvs; i++) {
        const Mvccpb__KeyValue *pair = range->kvs[i];

        format_key(key, reader->n_keys++);
        if (!slice_eq(slice_of(pair->key.data, pair->key.len), slice_str(key)) ||
            pair->value.len != VALUE_BYTES) {
            cr_assert_fail("expected %s", key);
        }
    }
    reader->count = range->count;
    reader->more = range->more;
    etcdserverpb__range_stream_response__free_unpacked(chunk, NULL);
}

static void on_finished(void *owner, struct wire_call *call, int code, const char *text)
{
    cr_assert_eq(code, GRPC_OK, "%s", text);
    ((struct reader *)wire_get_owner(call))->is_done = true;
}

static void on_call_closed(void *owner, struct wire_call *call, bool reset)
{
    ((struct reader *)wire_get_owner(call))->call = NULL;
}

static void on_opened(void *owner, int rc, bool refused)
{
    static const struct wire_limits limits = {
        .message_bytes = 64 * MIB, .header_bytes = 16 * KIB, .queued_bytes = MIB};
    static const struct wire_events events = {
        .message = on_chunk, .finished = on_finished, .closed = on_call_closed};

    cr_assert_eq(rc, 0);
    ((struct connection *)owner)->wire = wire_open(WIRE_CLIENT, &limits, &events, owner);
    flush(owner);
}

static void on_received(void *owner, struct slice bytes)
{
    struct connection *connection = owner;
    struct err err;

    cr_assert_eq(wire_feed(connection->wire, bytes, sim_world_now(world) / SIM_MS, &err),
                 0, "%s", err.text);
    flush(connection);
}

static void on_ended(void *owner, bool reset)
{
    cr_assert_fail("the member closed a connection");
}

static Etcdserverpb__RangeRequest first_keys(int64_t limit)
{
    Etcdserverpb__RangeRequest req = ETCDSERVERPB__RANGE_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){1, (uint8_t *)"k"};
    req.range_end = (ProtobufCBinaryData){1, (uint8_t *)"l"};
    req.limit = limit;
    return req;
}

static void open_connections(size_t n)
{
    static const struct stream_events events = {
        .opened = on_opened, .received = on_received, .ended = on_ended};

    for (; n_connections < n; n_connections++) {
        struct connection *connection = &connections[n_connections];

        connection->stream = client_net()->ops->connect(client_net(), "10.0.0.1:2379",
                                                        NET_PLAIN, &events, connection);
    }
    run_ms(20);
}

static void start_readers(size_t n, const char *method, Etcdserverpb__RangeRequest req)
{
    uint8_t packed[64];
    size_t size = etcdserverpb__range_request__pack(&req, packed);

    for (; n_readers < n; n_readers++) {
        struct reader *reader = &readers[n_readers];

        reader->connection = &connections[n_readers % n_connections];
        reader->call = wire_call(reader->connection->wire, method, "test", -1, NULL);
        wire_set_owner(reader->call, reader);
        cr_assert_eq(wire_send(reader->call, slice_of(packed, size)), 0);
        wire_half_close(reader->call);
        wire_pause(reader->call);
        flush(reader->connection);
    }
}

/* Takes at least one more chunk. */
static void read_more(struct reader *reader)
{
    int before = reader->n_keys;

    wire_resume(reader->call);
    flush(reader->connection);
    for (int ms = 0; reader->n_keys == before && !reader->is_done; ms++) {
        cr_assert_lt(ms, 5000, "stream %d is stuck at key %d", (int)(reader - readers),
                     before);
        run_ms(1);
    }
    if (reader->call != NULL) {
        wire_pause(reader->call);
    }
}

/* As a merge does, always waits for the stream that is furthest behind. */
static void read_in_step(uint64_t pause_ms)
{
    for (;;) {
        struct reader *behind = NULL;

        for (struct reader *reader = readers; reader < readers + n_readers; reader++) {
            if (!reader->is_done && (behind == NULL || reader->n_keys < behind->n_keys)) {
                behind = reader;
            }
        }
        if (behind == NULL) {
            return;
        }
        read_more(behind);
        run_ms(pause_ms);
    }
}

static void open_member(void)
{
    static char value[VALUE_BYTES + 1];
    char key[8];

    open_world(1);
    members[1].node->kv->cache.max = 0;
    run_until_ready();
    connect_to(1);
    memset(value, 'v', VALUE_BYTES);
    for (int i = 0; i < N_KEYS; i++) {
        format_key(key, i);
        cr_assert_eq(put(key, value), GRPC_OK);
    }
    run_ms(1000);
}

static void close_member(void)
{
    for (size_t i = 0; i < n_connections; i++) {
        wire_close(connections[i].wire);
        client_net()->ops->close(connections[i].stream, true);
    }
    close_world();
}

TestSuite(range_stream, .init = open_member, .fini = close_member, .timeout = 300);

static void expect_list_is_not_delayed(void)
{
    enum { LISTED = 200 }; /* the simulated client accepts 4 MiB */
    const Etcdserverpb__RangeRequest req = first_keys(LISTED);
    uint64_t began = sim_world_now(world);

    cr_assert_eq(ask(RANGE, &req, &etcdserverpb__range_response__descriptor), GRPC_OK);
    cr_expect_eq(got()->n_kvs, LISTED);
    cr_expect_lt(sim_world_now(world) - began, 2000 * SIM_MS);
}

static void expect_only_queued_parts(void)
{
    const struct calls *calls = &members[1].node->calls;

    cr_expect_eq(calls->n, n_readers, "all of them are waiting");
    cr_expect_eq(members[1].node->kv->ahead_bytes, 0);
    cr_expect_eq(calls->accounts.oversized, 0);
    cr_expect_leq(calls->memory.unsent.held, n_readers * 3 * MIB / 2);
}

static void stall_and_merge(size_t n_streams, size_t n_conns)
{
    const struct calls *calls = &members[1].node->calls;

    open_connections(n_conns);
    for (size_t n = 1; n <= n_streams; n++) { /* so that each reaches its full speed */
        start_readers(n, RANGE_STREAM, first_keys(0));
        run_ms(STALL_MS);
    }
    run_ms(LIMIT_HOARD_MS);

    expect_only_queued_parts();
    cr_expect_not(pool_is_short(&calls->memory.unsent));
    LIST_FOREACH (pos, &calls->waiting) {
        cr_expect_eq(container_of(pos, struct call, place)->charge.pooled, 0);
    }
    expect_list_is_not_delayed();

    read_in_step(0);
    for (size_t i = 0; i < n_streams; i++) {
        cr_expect_eq(readers[i].n_keys, N_KEYS);
        cr_expect_eq(readers[i].count, N_KEYS);
    }
}

Test(range_stream, one_stream_holds_only_its_chunk)
{
    stall_and_merge(1, 1);
}

Test(range_stream, eight_streams_on_eight_connections_delay_no_list)
{
    stall_and_merge(8, 8);
}

Test(range_stream, sixty_four_streams_on_one_connection_can_be_merged)
{
    members[1].node->calls.memory.unsent.max = 32 * MIB; /* as with a limit of 256 MiB */
    stall_and_merge(64, 1);
}

Test(range_stream, pauses_change_neither_the_limit_nor_the_revision_and_waste_little)
{
    const struct record_cache *cache = &members[1].node->kv->cache;
    uint64_t n_misses;

    open_connections(1);
    start_readers(1, RANGE_STREAM, first_keys(N_KEYS - 1));
    run_ms(STALL_MS);
    cr_assert_eq(put("k0600", "changed"), GRPC_OK);
    cr_assert_eq(put("k9999", "new"), GRPC_OK);
    n_misses = cache->n_misses - (uint64_t)readers[0].n_keys;

    read_in_step(STALL_MS);

    cr_expect_eq(readers[0].n_keys, N_KEYS - 1);
    cr_expect_eq(readers[0].count, N_KEYS);
    cr_expect(readers[0].more);
    cr_expect_lt(cache->n_misses - n_misses, 2 * N_KEYS);
}

Test(range_stream, a_stream_with_a_sort_target_continues_within_its_one_part)
{
    Etcdserverpb__RangeRequest req = first_keys(0);

    req.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD;
    open_connections(1);
    start_readers(1, RANGE_STREAM, req);
    run_ms(STALL_MS);
    expect_only_queued_parts();

    read_in_step(STALL_MS);

    cr_expect_eq(readers[0].n_keys, N_KEYS);
}

Test(range_stream, stalled_lists_hold_no_read_ahead_and_delay_no_other)
{
    open_connections(16);
    start_readers(16, RANGE, first_keys(0));
    run_ms(LIMIT_HOARD_MS + STALL_MS);

    expect_only_queued_parts();
    expect_list_is_not_delayed();
}
