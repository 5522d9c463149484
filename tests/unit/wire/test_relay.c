/* A client, a framer and a relayed wire, with four queues between them that the tests
 * move one at a time. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "api/status.h"
#include "base/mem.h"
#include "wire/framer.h"

#define CALLS 40

struct exchange {
    struct wire_call *call; /* the client's; NULL once closed */
    uint64_t sent;          /* hashes of all bytes */
    uint64_t echoed;
    unsigned n_left; /* messages to send */
    int code;        /* -1: none */
    bool was_reset;
};

struct run {
    struct piece piece; /* holds its bytes */
    bool is_shared;
};

static struct wire *client, *server;
static struct framer *framer;
static struct framer_sink sink;
static struct wire_memory memory;
static struct buf events; /* records on their way to the server */
static struct run commands[1 << 16];
static size_t n_commands;
static struct exchange exchanges[CALLS];
static struct wire_call *latest; /* the server's */
static const struct wire_metadata *latest_md;
static size_t n_called, n_closed, n_messages;
static bool echoes;
static struct err failure;

static uint64_t hash(uint64_t sum, struct slice bytes)
{
    for (size_t i = 0; i < bytes.len; i += 1 + bytes.len / 512) {
        sum = sum * 31 + bytes.ptr[i];
    }
    return sum * 31 + bytes.len;
}

static struct piece share(struct slice bytes)
{
    struct shared *shared = mem_alloc(sizeof(*shared) + bytes.len);

    shared->holds = 1;
    return (struct piece){slice_of(memcpy(shared + 1, bytes.ptr, bytes.len), bytes.len),
                          shared};
}

/* ---- the two ends ---- */

static void on_called(void *owner, struct wire_call *call, const struct wire_metadata *md)
{
    latest = call;
    latest_md = md;
    n_called++;
}

static void on_request(void *owner, struct wire_call *call, struct slice bytes)
{
    n_messages++;
    if (echoes && bytes.len > 0 && rand() % 2 == 0) {
        struct piece piece = share(bytes);

        cr_assert(wire_message_open(call, bytes.len) && wire_message_piece(call, piece));
        shared_drop(piece.shared);
    } else if (echoes) {
        cr_assert_eq(wire_send(call, bytes), 0);
    }
}

static void on_half_closed(void *owner, struct wire_call *call)
{
    wire_finish(call, GRPC_OK, NULL);
}

static void on_server_closed(void *owner, struct wire_call *call, bool reset)
{
    n_closed++;
}

static void on_reply(void *owner, struct wire_call *call, struct slice bytes)
{
    struct exchange *exchange = wire_get_owner(call);

    exchange->echoed = hash(exchange->echoed, bytes);
}

static void on_finished(void *owner, struct wire_call *call, int code, const char *text)
{
    ((struct exchange *)wire_get_owner(call))->code = code;
}

static void on_client_closed(void *owner, struct wire_call *call, bool reset)
{
    ((struct exchange *)wire_get_owner(call))->call = NULL;
}

static void empty_sink(void *owner)
{
    struct slice records = buf_slice(&sink.records);

    cr_assert_eq(buf_append(&events, records.ptr, records.len), 0);
    buf_clear(&sink.records);
}

static void open_all(void)
{
    static const struct wire_events server_events = {.called = on_called,
                                                     .message = on_request,
                                                     .half_closed = on_half_closed,
                                                     .closed = on_server_closed};
    static const struct wire_events client_events = {
        .message = on_reply, .finished = on_finished, .closed = on_client_closed};
    struct wire_limits limits = {MIB, LIMIT_HEADER_BYTES, CALLS, 64 * MIB};

    memory = (struct wire_memory){.received.max = 64 * MIB, .unsent.max = 64 * MIB};
    n_called = n_closed = n_messages = 0;
    buf_init(&events, GIB);
    client = wire_open(WIRE_CLIENT, &limits, &client_events, NULL);
    limits.memory = &memory;
    server = wire_open_relayed(&limits, &server_events, NULL);
    framer_sink_init(&sink, empty_sink);
    framer = framer_open(&limits, &sink, NULL);
}

static void close_all(void)
{
    wire_close(client);
    wire_close(server);
    framer_close(framer);
    buf_close(&events);
    buf_close(&sink.records);
    cr_assert_eq(n_closed, n_called);
    cr_assert_eq(memory.received.held + memory.unsent.held, 0);
}

static struct wire_call *begin(struct exchange *exchange, const char *const *metadata)
{
    *exchange = (struct exchange){.code = -1};
    exchange->call = wire_call(client, "/test.Echo/Echo", "test", 5000000000, metadata);
    wire_set_owner(exchange->call, exchange);
    return exchange->call;
}

static void send_bytes(struct exchange *exchange, size_t len)
{
    uint8_t *room = wire_message_begin(exchange->call, len);
    unsigned salt = (unsigned)rand();

    for (size_t i = 0; i < len; i++) {
        room[i] = (uint8_t)(salt + i + i / 251);
    }
    exchange->sent = hash(exchange->sent, slice_of(room, len));
}

/* ---- the moves; each returns false if there was nothing ---- */

static bool client_to_framer(void)
{
    struct buf out = BUF_INIT(MIB);
    bool moved;

    wire_collect(client, &out, 1 + (size_t)rand() % (128 * KIB));
    moved = buf_len(&out) > 0;
    if (moved) {
        framer_feed(framer, buf_slice(&out), 0);
    }
    empty_sink(NULL);
    buf_close(&out);
    return moved;
}

static bool framer_to_server(void)
{
    bool moved = buf_len(&events) > 0;

    if (moved) {
        wire_feed(server, buf_slice(&events), 0, &failure);
    }
    buf_clear(&events);
    wire_memory_grant(&memory);
    return moved;
}

static bool server_collects(void)
{
    struct buf out = BUF_INIT(MIB);
    struct splices splices = {0};
    struct piece *runs;
    size_t n;

    wire_collect_spliced(server, &out, &splices, 1 + (size_t)rand() % (256 * KIB));
    runs = splices_list(&splices, &out, &n);
    for (size_t i = 0; i < n; i++) {
        cr_assert_lt(n_commands, ARRAY_LEN(commands));
        commands[n_commands++] =
            (struct run){share(runs[i].bytes), runs[i].shared != NULL};
    }
    free(runs);
    splices_close(&splices);
    buf_close(&out);
    return n > 0 || wire_has_records(server);
}

static bool framer_obeys(void)
{
    bool moved = n_commands > 0;

    for (size_t i = 0; i < n_commands; i++) {
        struct piece piece = commands[i].piece;

        framer_obey(framer, commands[i].is_shared ? piece : (struct piece){piece.bytes});
        shared_drop(piece.shared);
    }
    n_commands = 0;
    return moved;
}

static bool framer_to_client(void)
{
    struct buf out = BUF_INIT(MIB);
    bool moved;

    framer_collect(framer, &out, NULL, 1 + (size_t)rand() % (128 * KIB));
    moved = buf_len(&out) + buf_len(&sink.records) > 0;
    empty_sink(NULL);
    if (buf_len(&out) > 0) {
        cr_assert_eq(wire_feed(client, buf_slice(&out), 0, NULL), 0);
    }
    buf_close(&out);
    return moved;
}

static bool (*const moves[])(void) = {client_to_framer, framer_to_server, server_collects,
                                      framer_obeys, framer_to_client};

static void settle(void)
{
    for (bool moved = true; moved;) {
        moved = false;
        for (size_t i = 0; i < ARRAY_LEN(moves); i++) {
            moved |= moves[i]();
        }
    }
}

/* ---- tests ---- */

TestSuite(relay, .init = open_all, .fini = close_all, .timeout = 120);

Test(relay, metadata_arrives_whole)
{
    static const char *const metadata[] = {
        "token", "secret", "kvd-request-id", "id", "hasleader", "true", NULL};

    begin(&exchanges[0], metadata);
    settle();
    cr_assert_str_eq(latest_md->path, "/test.Echo/Echo");
    cr_assert_str_eq(latest_md->token, "secret");
    cr_assert_str_eq(latest_md->request_id, "id");
    cr_assert(latest_md->fence == NULL && latest_md->has_leader);
    cr_assert_eq(latest_md->timeout_ns, 5000000000);

    wire_half_close(exchanges[0].call);
    settle();
    begin(&exchanges[1], NULL); /* reuses the first call's memory */
    settle();
    cr_assert_str_eq(latest_md->token, "");
    cr_assert_null(latest_md->request_id);
}

Test(relay, output_stays_charged_until_the_framer_has_sent_it)
{
    begin(&exchanges[0], NULL);
    settle();

    memset(wire_message_begin(latest, 100000), 1, 100000);
    while (server_collects() || framer_obeys() || framer_to_server()) {
    }
    cr_assert_eq(wire_queued(latest), 100005);
    cr_assert_eq(memory.unsent.held, 100005);

    settle();
    cr_assert_eq(wire_queued(latest), 0);
    cr_assert_eq(memory.unsent.held, 0);
}

Test(relay, the_framer_gets_a_long_queue_in_parts_and_then_its_end)
{
    struct exchange *exchange = &exchanges[0];
    size_t relayed = 0;

    begin(exchange, NULL);
    settle();
    for (int i = 0; i < 24; i++) {
        uint8_t *room = memset(wire_message_begin(latest, MIB), i, MIB);

        exchange->sent = hash(exchange->sent, slice_of(room, MIB));
    }
    wire_finish(latest, GRPC_OK, NULL);

    while (server_collects()) {
    }
    for (size_t i = 0; i < n_commands; i++) {
        relayed += commands[i].piece.bytes.len;
    }
    cr_assert_lt(relayed, LIMIT_LAST_BYTES + MIB);

    settle();
    cr_assert_eq(exchange->echoed, exchange->sent);
    cr_assert_eq(exchange->code, GRPC_OK);
}

Test(relay, a_paused_call_receives_only_one_window)
{
    begin(&exchanges[0], NULL);
    settle();

    wire_pause(latest);
    for (int i = 0; i < 300; i++) {
        send_bytes(&exchanges[0], 995);
    }
    settle();
    cr_assert_eq(n_messages, 65);

    wire_resume(latest);
    settle();
    cr_assert_eq(n_messages, 300);
}

Test(relay, a_call_that_crosses_the_last_goaway_is_refused_and_never_begins)
{
    begin(&exchanges[0], NULL);
    settle();
    begin(&exchanges[1], NULL);
    while (client_to_framer()) {
    }

    wire_go_away(server);
    wire_go_away_now(server);
    settle();
    cr_assert_eq(n_called, 1);
    cr_assert_eq(exchanges[1].code, GRPC_UNAVAILABLE);
    cr_assert_not(wire_done(server));

    wire_half_close(exchanges[0].call);
    settle();
    cr_assert_eq(exchanges[0].code, GRPC_OK);
    cr_assert(wire_done(server));
}

Test(relay, a_protocol_error_reaches_the_wire)
{
    framer_feed(framer, slice_str("this is not the preface of HTTP/2"), 0);
    empty_sink(NULL);
    framer_to_server();

    cr_assert_eq(failure.code, ERR_NETWORK);
    cr_assert_not_null(strstr(failure.text, "HTTP/2"));
}

static void act(struct exchange *exchange)
{
    static const size_t sizes[] = {1, 300, 70000, 200000};

    if (exchange->call == NULL || exchange->was_reset || exchange->n_left == 0) {
        return;
    }
    if (rand() % 25 == 0) {
        exchange->was_reset = true;
        wire_reset(exchange->call);
        return;
    }
    send_bytes(exchange, (size_t)rand() % sizes[(size_t)rand() % ARRAY_LEN(sizes)]);
    if (--exchange->n_left == 0) {
        wire_half_close(exchange->call);
    }
}

Test(relay, echoes_survive_any_interleaving)
{
    echoes = true;
    for (unsigned seed = 1; seed <= 12; seed++) {
        srand(seed);
        for (size_t i = 0; i < CALLS; i++) {
            begin(&exchanges[i], NULL);
            exchanges[i].n_left = 1 + (unsigned)rand() % 4;
        }

        for (size_t step = 0; step < 4 * CALLS; step++) {
            act(&exchanges[step % CALLS]);
            for (int n = rand() % 8; n > 0; n--) {
                moves[(size_t)rand() % ARRAY_LEN(moves)]();
            }
        }
        settle();

        for (size_t i = 0; i < CALLS; i++) {
            const struct exchange *e = &exchanges[i];

            cr_assert_null(e->call, "seed %u", seed);
            cr_assert(e->was_reset || (e->code == GRPC_OK && e->echoed == e->sent),
                      "seed %u, call %zu: code %d", seed, i, e->code);
        }
        cr_assert_eq(wire_n_calls(server), 0, "seed %u", seed);
        cr_assert_eq(memory.received.held + memory.unsent.held, 0, "seed %u", seed);
    }
}
