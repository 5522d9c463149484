/* STAGE = 2 */
#include "base/log.h"
#include "tests/unit/node/conn_rig.h"

TestSuite(conn, .init = open_all, .fini = close_all, .timeout = 60);

/* ---- both protocols on one port ---- */

static void echo_twice(void)
{
    struct client *client = client_open();

    client_echo(client, "one");
    client_echo(client, "two");
    client_close(client);
    wait_until_open(0);
}

Test(conn, grpc_calls_are_answered)
{
    serve(echo_twice);
    cr_assert_eq(node.began, 2);
    cr_assert_eq(node.ended_by_reset, 0);
    cr_assert_eq(node.metrics.counters[METRIC_CLIENT_CONNECTIONS], 1);
    cr_assert_gt(node.metrics.counters[METRIC_CLIENT_BYTES_RECEIVED], 24);
    cr_assert_gt(node.metrics.counters[METRIC_CLIENT_BYTES_SENT], 24);
}

static void echo_byte_by_byte(void)
{
    struct client *client = client_open();
    struct buf out = BUF_INIT(MIB);

    wire_half_close(client_call(client, "slow"));
    wire_collect(client->wire, &out, MIB);
    for (size_t i = 0; i < buf_len(&out); i++) {
        cr_assert_eq(send(client->fd, buf_slice(&out).ptr + i, 1, MSG_NOSIGNAL), 1);
        usleep(i < 30 ? 2000 : 0);
    }
    while (client->code == -1) {
        cr_assert(client_pump(client));
    }
    cr_assert(slice_eq(buf_slice(&client->got), slice_str("slow")));
    buf_close(&out);
    client_close(client);
}

Test(conn, preface_may_come_byte_by_byte)
{
    serve(echo_byte_by_byte);
}

static void get_version(void)
{
    char answer[4096];
    int fd = dial();

    say(fd, "GET /version HTTP/1.1\r\nConnection: close\r\n\r\n");
    cr_assert_gt(hear_all(fd, answer, sizeof(answer)), 0);
    cr_assert_not_null(strstr(answer, "HTTP/1.1 200 OK"));
    cr_assert_not_null(strstr(answer, "etcdserver"));
    close(fd);
}

static void call_early(void)
{
    struct client *client = client_open();
    char byte;

    client_call(client, "early");
    client_flush(client);
    get_version();
    pretend_ms = LIMIT_HANDSHAKE_MS + 5000;
    wait_turns(10);
    cr_assert_eq(recv(client->fd, &byte, 1, MSG_DONTWAIT), -1, "answered too soon");
    keeps_grpc_waiting = false;
    while (buf_len(&client->got) == 0) {
        cr_assert(client_pump(client));
    }
    client_close(client);
}

/* Who leaves meanwhile leaves no connection behind. */
static void leave_early(void)
{
    struct client *client = client_open();

    client_call(client, "early");
    client_flush(client);
    wait_until_open(1);
    client_close(client);
    wait_until_open(0);
}

Test(conn, grpc_waits_until_it_is_answered_and_pages_do_not)
{
    keeps_grpc_waiting = true;
    serve(leave_early);
    cr_assert_eq(node.began, 0);
    serve(call_early);
    cr_assert_eq(node.began, 1);
}

Test(conn, http_1_is_served_on_the_same_port)
{
    serve(get_version);
}

static void call_in_json_early(void)
{
    char answer[4096];
    int fd = dial();

    say(fd,
        "POST /v3/kv/put HTTP/1.1\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}");
    wait_turns(10);
    cr_assert_eq(recv(fd, answer, 1, MSG_DONTWAIT), -1, "answered too soon");
    keeps_grpc_waiting = false;
    cr_assert_gt(hear_all(fd, answer, sizeof(answer)), 0);
    cr_assert_not_null(strstr(answer, "HTTP/1.1 200 OK"));
    close(fd);
}

Test(conn, calls_in_json_wait_as_those_of_grpc)
{
    keeps_grpc_waiting = true;
    serve(call_in_json_early);
    cr_assert_eq(node.began, 1);
}

static void almost_http2(void)
{
    char answer[4096];
    int fd = dial();

    for (const char *c = "PRI /version HTTP/1.1\r\n\r\n"; *c != '\0'; c++) {
        cr_assert_eq(send(fd, c, 1, MSG_NOSIGNAL), 1);
        usleep(1000);
    }
    cr_assert_gt(hear_all(fd, answer, sizeof(answer)), 0);
    cr_assert_not_null(strstr(answer, "HTTP/1.1 400 "), "%s", answer);
    close(fd);
}

Test(conn, beginning_of_a_preface_is_replayed_as_http_1)
{
    serve(almost_http2);
}

static void pipeline_and_half_close(void)
{
    char answer[65536];
    int fd = dial();

    say(fd, "GET /version HTTP/1.1\r\n\r\nGET /livez HTTP/1.1\r\n\r\n");
    shutdown(fd, SHUT_WR);
    cr_assert_gt(hear_all(fd, answer, sizeof(answer)), 0);
    cr_assert_eq(count(answer, "HTTP/1.1 200 OK"), 2);
    close(fd);
}

Test(conn, http_1_client_may_end_its_side_early)
{
    serve(pipeline_and_half_close);
}

/* ---- clients that misbehave ---- */

static int n_logged;
static char logged[64][512];

static void keep_line(void *owner, const char *line)
{
    (void)owner;
    cr_assert_lt(n_logged, 64);
    snprintf(logged[n_logged++], sizeof(logged[0]), "%s", line);
}

static void try_tls(void)
{
    char answer[64];
    int fd = dial();

    cr_assert_eq(send(fd, "\x16\x03\x01\x02\x00\x01", 6, MSG_NOSIGNAL), 6);
    cr_assert_eq(hear_all(fd, answer, sizeof(answer)), 0);
    close(fd);
}

Test(conn, tls_is_recognised_and_said)
{
    log_redirect(keep_line, NULL);
    serve(try_tls);
    cr_assert_eq(n_logged, 1);
    cr_assert_not_null(strstr(logged[0], "TLS"));
    cr_assert_eq(node.metrics.counters[METRIC_CLIENT_REFUSED], 1);
}

static void break_http2_30_times(void)
{
    for (int i = 0; i < 30; i++) {
        char answer[4096];
        int fd = dial();

        say(fd, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nthis is not a frame at all........");
        hear_all(fd, answer, sizeof(answer));
        close(fd);
    }
    wait_until_open(0);
}

Test(conn, breaches_of_the_protocol_end_the_connection_and_are_logged_sparingly)
{
    log_redirect(keep_line, NULL);
    serve(break_http2_30_times);
    cr_assert_leq(n_logged, 10);
}

static void stay_silent(void)
{
    char answer[64];
    int silent = dial();
    int half = dial();
    int polite = dial();

    say(half, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    say(polite, "GET /version HTTP/1.1\r\n\r\n");
    wait_until_open(3);
    while (recv(polite, answer, sizeof(answer), MSG_PEEK) < 20) {
        continue;
    }
    wait_turns(10);
    cr_assert_eq(n_open, 3);
    pretend_ms = LIMIT_HANDSHAKE_MS + 1000;
    wait_until_open(1);
    pretend_ms = LIMIT_HTTP1_IDLE_MS + 1000;
    wait_until_open(0);
    close(silent);
    close(half);
    close(polite);
}

Test(conn, silent_clients_are_sent_away)
{
    serve(stay_silent);
}

static atomic_int n_full_reports;

static void count_full_reports(void *owner, const char *line)
{
    n_full_reports += strstr(line, "connection-full") != NULL;
}

static void open_calls(struct client *client, size_t n)
{
    buf_clear(&client->got);
    for (size_t i = 0; i < n; i++) {
        client_call(client, "x");
    }
    while (buf_len(&client->got) < n) {
        cr_assert(client_pump(client));
    }
}

static void fill_connection(void)
{
    struct client *client = client_open();

    open_calls(client, LIMIT_STREAMS - 1);
    client_echo(client, "fills it for a moment");
    pretend_ms = 11000;
    wait_turns(10);
    cr_assert_eq(n_full_reports, 0);
    open_calls(client, 1);
    for (int i = 0; i < 2; i++) {
        pretend_ms += 11000;
        wait_turns(10);
        cr_assert_eq(n_full_reports, 1);
    }
    client_close(client);
}

Test(conn, a_connection_that_stays_full_is_logged_once)
{
    log_setup(LOG_WARN, LOG_JSON);
    log_redirect(count_full_reports, NULL);
    serve(fill_connection);
}

static void vanish_in_mid_call(void)
{
    struct client *client = client_open();

    client_call(client, "unfinished");
    client_call(client, "unfinished");
    while (buf_len(&client->got) < 20) {
        cr_assert(client_pump(client));
    }
    reset(dup(client->fd));
    shutdown(client->fd, SHUT_RDWR);
    client_close(client);
    wait_until_open(0);
}

Test(conn, calls_of_a_lost_connection_end_as_reset)
{
    serve(vanish_in_mid_call);
    cr_assert_eq(node.began, 2);
    cr_assert_eq(node.ended_by_reset, 2);
}

/* ---- back-pressure ---- */

#define FLOOD 400

static int flood_fd;

/* Asks for far more than the sockets hold and reads nothing. */
static void flood(void)
{
    static const char request[] = "GET /metrics HTTP/1.1\r\n\r\n";
    struct buf requests = BUF_INIT(MIB);
    uint64_t before;

    flood_fd = dial();
    for (int i = 0; i < FLOOD; i++) {
        cr_assert_eq(buf_append(&requests, request, sizeof(request) - 1), 0);
    }
    cr_assert_eq(
        send(flood_fd, buf_slice(&requests).ptr, buf_len(&requests), MSG_NOSIGNAL),
        (ssize_t)buf_len(&requests));
    buf_close(&requests);
    do { /* until the server stops sending */
        before = node.metrics.counters[METRIC_CLIENT_BYTES_SENT];
        wait_turns(40);
    } while (node.metrics.counters[METRIC_CLIENT_BYTES_SENT] != before);
}

static void read_flood(void)
{
    struct timeval limit = {.tv_usec = 500000};
    size_t size = 320 * KIB * FLOOD; /* more than the metrics page, for each request */
    char *answers = mem_zero(size);

    setsockopt(flood_fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
    do { /* a busy machine may pause in between */
        size_t len = strlen(answers);

        cr_assert_eq(hear_all(flood_fd, answers + len, size - len), -1,
                     "the connection must stay");
    } while (count(answers, "HTTP/1.1 200 OK") < FLOOD);
    close(flood_fd);
    free(answers);
}

static void end_after_flood(void)
{
    size_t size = 80 * MIB;
    char *answers = mem_zero(size);

    flood();
    shutdown(flood_fd, SHUT_WR);
    cr_assert_gt(hear_all(flood_fd, answers, size), 0);
    close(flood_fd);
    free(answers);
    wait_until_open(0);
}

Test(conn, client_that_asks_for_much_and_ends_its_side_gets_a_limited_rest)
{
    serve(end_after_flood);
}

Test(conn, output_for_a_client_that_does_not_read_is_bounded)
{
    serve(flood);
    /* what the kernel takes, and at most one flush and one page beyond */
    cr_assert_lt(node.metrics.counters[METRIC_CLIENT_BYTES_SENT], 12 * MIB);
    serve(read_flood);
}

static void flood_and_wait(void)
{
    flood();
    pretend_ms = 1000;
    wait_turns(10);
    cr_assert_eq(n_open, 1);
    pretend_ms = 1000 + LIMIT_STALLED_MS;
    wait_until_open(0);
    close(flood_fd);
}

Test(conn, client_that_takes_nothing_is_ended)
{
    serve(flood_and_wait);
}

static void flood_and_see_it_sleep(void)
{
    flood();
    sleep_ms = 1000 + LIMIT_STALLED_MS;
    wait_turns(10);
    cr_assert_eq(sleep_ms, 0);
    cr_assert_eq(n_open, 1);
    close(flood_fd);
}

Test(conn, a_server_that_slept_blames_no_client_for_it)
{
    serve(flood_and_see_it_sleep);
}

/* Says that a message of 600 KiB follows, and sends 64 KiB of it. */
static void hoard(void)
{
    struct client *client = client_open();
    char *text = mem_zero(600 * KIB + 1);

    memset(text, 'x', 600 * KIB);
    client_call(client, text);
    client_flush(client);
    wait_turns(10);
    wire_ping(client->wire); /* a sign of life is not enough */
    client_flush(client);
    wait_turns(10);
    cr_assert_eq(n_open, 1);
    pretend_ms = LIMIT_HOARD_MS;
    wait_until_open(0);
    client_close(client);
    free(text);
}

Test(conn, who_sends_half_a_message_is_ended_when_others_lack_the_memory)
{
    serve(hoard);
    cr_assert_eq(memory.received.held, 0);
}

static void echo_much(void)
{
    struct client *client = client_open();
    char *text = mem_zero(512 * KIB + 1);

    memset(text, 'x', 512 * KIB);
    for (int i = 0; i < 20; i++) {
        client_echo(client, text);
    }
    free(text);
    client_close(client);
}

Test(conn, large_messages_pass_in_both_directions)
{
    serve(echo_much);
}

/* ---- many, and the end ---- */

static void many_clients(void)
{
    struct client *clients[200];

    for (int i = 0; i < 200; i++) {
        clients[i] = client_open();
        wire_half_close(client_call(clients[i], "many"));
        client_flush(clients[i]);
    }
    for (int i = 0; i < 200; i++) {
        while (clients[i]->code == -1) {
            cr_assert(client_pump(clients[i]));
        }
        client_close(clients[i]);
    }
    wait_until_open(0);
}

Test(conn, many_clients_at_once)
{
    serve(many_clients);
    cr_assert_eq(node.began, 200);
}

static void say_goodbye(void)
{
    struct client *client = client_open();
    struct wire_call *call = client_call(client, "in flight");
    char answer[64];
    int idle = dial();
    int silent = dial();

    say(idle, "GET /livez HTTP/1.1\r\n\r\n");
    while (buf_len(&client->got) == 0) {
        cr_assert(client_pump(client));
    }
    wait_until_open(3);
    asked_to_go_away = true;
    wait_until_open(1);
    cr_assert_geq(hear_all(idle, answer, sizeof(answer)), 0);
    cr_assert_eq(hear_all(silent, answer, sizeof(answer)), 0);
    while (!client->going_away) {
        cr_assert(client_pump(client));
    }
    wire_half_close(call); /* what is in flight is still answered */
    while (client->code == -1) {
        cr_assert(client_pump(client));
    }
    cr_assert_eq(client->code, 0);
    while (client_pump(client)) {
        continue;
    }
    client_close(client);
    close(idle);
    close(silent);
    wait_until_open(0);
}

Test(conn, going_away_lets_calls_end_and_closes_the_rest)
{
    serve(say_goodbye);
    cr_assert_eq(node.ended_by_reset, 0);
}

Test(conn, closing_ends_what_is_open)
{
    int fd = dial();

    say(fd, "GET /version HTTP/1.1\r\n\r\n");
    close(fd);
}
