/* Real threads and sockets, with calls that echo. */
#include <poll.h>

#include "node/http/conn_private.h"
#include "node/io/io_hub.h"
#include "tests/unit/node/conn_rig.h"

#define CLIENTS 6

static void open_with_threads(void)
{
    n_io_threads = 2;
    open_all();
}

TestSuite(io_threads, .init = open_with_threads, .fini = close_all, .timeout = 60);

Test(io_threads, the_default_is_half_of_the_cores_within_limits)
{
    static const size_t by_cores[] = {0, 0, 0, 1, 2, 2, 3, 3, 4, 4, 4};
    struct config config = {.io_threads = CONFIG_AUTO};

    for (size_t n = 1; n < ARRAY_LEN(by_cores); n++) {
        cr_assert_eq(io_threads_count(&config, n, 100000), by_cores[n]);
    }
    cr_assert_eq(io_threads_count(&config, 8, 200), 0);
    config.io_threads = 7;
    cr_assert_eq(io_threads_count(&config, 1, 200), 7);
}

/* A jump of the clock makes the loop take the workers over for a moment. */
static void echo_during_handovers(void)
{
    struct client *clients[CLIENTS];
    char text[32];

    for (size_t i = 0; i < CLIENTS; i++) {
        clients[i] = client_open();
        client_echo(clients[i], "first");
    }
    for (int round = 0; round < 100; round++) {
        for (size_t i = 0; i < CLIENTS; i++) {
            snprintf(text, sizeof(text), "%d of %zu", round, i);
            buf_clear(&clients[i]->got);
            wire_half_close(client_call(clients[i], text));
            sleep_ms = 1500;
            client_flush(clients[i]);
        }
        for (size_t i = 0; i < CLIENTS; i++) {
            snprintf(text, sizeof(text), "%d of %zu", round, i);
            while (clients[i]->code == -1) {
                cr_assert(client_pump(clients[i]));
            }
            cr_assert(slice_eq(buf_slice(&clients[i]->got), slice_str(text)));
        }
    }
    for (size_t i = 0; i < CLIENTS; i++) {
        client_close(clients[i]);
    }
    wait_until_open(0);
}

Test(io_threads, calls_survive_handovers_between_loop_and_threads)
{
    struct metric_threads threads = {0};

    serve(echo_during_handovers);

    io_threads_measure(io_threads, &threads);
    cr_assert_eq(node.began, 101 * CLIENTS);
    cr_assert_eq(node.ended_by_reset, 0);
    cr_assert(threads.io_busy_ns[0] > 0 && threads.io_busy_ns[1] > 0);
}

static void hang_loop(void)
{
    loop_hangs = true;
    while (!loop_is_hanging) {
        usleep(1000);
    }
}

static bool is_readable(int fd, int within_ms)
{
    struct pollfd readable = {.fd = fd, .events = POLLIN};

    return poll(&readable, 1, within_ms) == 1;
}

static void ping_until_unanswered(struct client *client)
{
    int n_answered = 0;

    do {
        cr_assert_lt(n_answered++, 50, "the pings are still answered");
        usleep(50000);
        while (is_readable(client->fd, 0)) {
            cr_assert(client_hear(client));
        }
        wire_ping(client->wire);
        client_flush(client);
    } while (is_readable(client->fd, 500));
}

static void ping_a_hanging_loop(void)
{
    struct client *client = client_open();

    client_echo(client, "alive");
    hang_loop();
    ping_until_unanswered(client);

    loop_hangs = false;
    client_echo(client, "alive again");
    client_close(client);
}

Test(io_threads, pings_go_unanswered_while_the_loop_hangs)
{
    serve(ping_a_hanging_loop);
}

static void leave_a_hanging_loop(void)
{
    struct client *client = client_open();
    const struct io_queue *events = &io_hub_channel(env->io, 0)->events;
    size_t before;

    client_echo(client, "alive");
    hang_loop();
    ping_until_unanswered(client);
    before = io_queue_waiting(events);

    cr_assert_eq(shutdown(client->fd, SHUT_WR), 0);

    for (int i = 0; i < 4000 && io_queue_waiting(events) == before; i++) {
        usleep(5000);
    }
    cr_expect_gt(io_queue_waiting(events), before);
    loop_hangs = false;
    wait_until_open(0);
    client_close(client);
}

/* Otherwise the next turn could grant a lock to a client that has long left. */
Test(io_threads, the_end_of_a_connection_is_queued_while_the_loop_hangs)
{
    serve(leave_a_hanging_loop);
}

static void call_and_leave_during_a_burst(void)
{
    struct client *client = client_open();
    char *text = memset(mem_zero(4001), 'x', 4000);

    client_echo(client, "alive");
    hang_loop();
    node.conns->n_begun = SIZE_MAX / 2; /* the next turn defers long input */
    wire_half_close(client_call(client, text));
    client_flush(client);
    cr_assert_eq(shutdown(client->fd, SHUT_WR), 0);
    usleep(50000); /* usually the call and the end now arrive in one batch */

    loop_hangs = false;
    wait_until_open(0);
    free(text);
    client_close(client);
}

Test(io_threads, the_end_of_a_connection_does_not_overtake_deferred_input)
{
    serve(call_and_leave_during_a_burst);

    cr_assert_eq(node.began, 2);
}

/* Never blocks, since the server may not be reading. False: nothing was sent. */
static bool exchange_some(struct client *client, struct buf *out)
{
    ssize_t n = 0;

    wire_collect(client->wire, out, MIB);
    if (buf_len(out) > 0) {
        n = send(client->fd, buf_slice(out).ptr, buf_len(out),
                 MSG_NOSIGNAL | MSG_DONTWAIT);
        buf_consume(out, n > 0 ? (size_t)n : 0);
    }
    if (is_readable(client->fd, 5)) {
        cr_assert(client_hear(client));
    }
    return n > 0;
}

/* The windows of 100 new streams allow six megabytes without a word from the loop. */
static void flood_a_hanging_loop(void)
{
    struct client *client = client_open();
    struct buf out = BUF_INIT(64 * MIB);
    char *text = memset(mem_zero(60001), 'x', 60000);
    size_t waiting = 0;

    client_echo(client, "alive");
    hang_loop();
    for (int i = 0; i < 100; i++) {
        wire_half_close(client_call(client, text));
    }
    for (int n_quiet = 0; waiting == 0 || n_quiet < 20; n_quiet++) {
        n_quiet = exchange_some(client, &out) ? 0 : n_quiet;
        waiting = io_queue_waiting(&io_hub_channel(env->io, 0)->events);
        cr_assert_lt(waiting, 2 * IO_QUEUE_BYTES);
    }

    loop_hangs = false;
    while (wire_n_calls(client->wire) > 0) {
        exchange_some(client, &out);
    }
    cr_assert_eq(buf_len(&client->got), strlen("alive") + 100 * 60000);
    free(text);
    buf_close(&out);
    client_close(client);
}

Test(io_threads, a_full_queue_stops_the_reading_and_loses_nothing)
{
    memory.received.max = 64 * MIB;
    serve(flood_a_hanging_loop);
}

static void leave_behind_a_full_queue(void)
{
    struct client *clients[3];
    struct client *busy, *leaving;
    const struct io_queue *events = &io_hub_channel(env->io, 0)->events;
    struct buf out = BUF_INIT(64 * MIB);
    char *text = memset(mem_zero(60001), 'x', 60000);

    for (size_t i = 0; i < ARRAY_LEN(clients); i++) {
        clients[i] = client_open();
        client_echo(clients[i], "alive");
    }
    busy = clients[0];
    leaving = clients[2]; /* on the same thread */
    buf_clear(&leaving->got);
    client_call(leaving, "waits");
    while (buf_len(&leaving->got) == 0) {
        cr_assert(client_pump(leaving));
    }
    hang_loop();
    for (int i = 0; i < 20; i++) {
        wire_half_close(client_call(busy, text));
    }
    while (io_queue_waiting(events) < IO_QUEUE_BYTES) {
        exchange_some(busy, &out);
    }
    cr_assert_eq(shutdown(leaving->fd, SHUT_WR), 0);
    pretend_ms += 200;

    loop_hangs = false;
    while (wire_n_calls(busy->wire) > 0) {
        exchange_some(busy, &out);
    }
    for (size_t i = 0; i < ARRAY_LEN(clients); i++) {
        client_close(clients[i]);
    }
    free(text);
    buf_close(&out);
}

Test(io_threads, a_full_queue_hides_no_cancellation_from_the_turn_after_a_stall)
{
    memory.received.max = 64 * MIB;
    serve(leave_behind_a_full_queue);

    cr_assert_eq(n_reset_after_hang, 1);
}
