/* HTTP/1.1: requests in any pieces, answers in order, limits. */
#include "node/http/http1.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf_printf.h"
#include "base/limits.h"
#include "base/mem.h"
#include "node/gateway/gateway.h"
#include "node/pages/health.h"
#include "node/pages/pages.h"
#include "node/pages/web_calls.h"

/* ---- a node that knows only its health ---- */

struct node {
    struct health health;
    void (*done)(void *owner, bool ok);
    void *probe_owner;
    int probes;
    int canceled;
};

void node_get_health(struct node *node, struct health *out)
{
    *out = node->health;
}

struct health_probe *node_probe(struct node *node, void (*done)(void *owner, bool ok),
                                void *owner)
{
    cr_assert_null(node->done);
    node->done = done;
    node->probe_owner = owner;
    node->probes++;
    return (struct health_probe *)node;
}

void node_probe_cancel(struct health_probe *probe)
{
    struct node *node = (struct node *)probe;

    node->done = NULL;
    node->canceled++;
}

static struct node node;
static struct metrics metrics;
static struct http1 *http1;
static struct buf out;
static int n_ready;
static uint64_t now_ms = 1000;

static bool needs_read(struct node *of, const struct page_request *request)
{
    struct health health;

    node_get_health(of, &health);
    return page_needs_probe(request, &health);
}

static void render(struct node *of, const struct page_request *request, bool read_ok,
                   struct page *page)
{
    struct health health;

    node_get_health(of, &health);
    page_render(request, &health, &metrics, read_ok, page);
}

static bool takes_call(struct node *of, const struct web_call *call)
{
    static const struct config config = {.console = true};

    return web_calls_allow(&config, call);
}

static const struct http1_pages pages = {needs_read, node_probe, node_probe_cancel,
                                         render, takes_call};

static void on_ready(void *owner)
{
    cr_assert_eq(owner, &node);
    n_ready++;
}

static void open_all(void)
{
    node = (struct node){.health = {.has_leader = true}};
    metrics = (struct metrics){0};
    buf_init(&out, 64 * MIB);
    http1 = http1_open(&pages, &node, NULL, on_ready, &node, now_ms);
}

static void close_all(void)
{
    http1_close(http1);
    buf_close(&out);
}

TestSuite(http1, .init = open_all, .fini = close_all);

static void probe_ends(bool ok)
{
    void (*done)(void *owner, bool ok) = node.done;

    cr_assert_not_null(done);
    node.done = NULL;
    done(node.probe_owner, ok);
}

/* What arrives in a turn, at whose end output is collected. */
static void feed(const char *text)
{
    http1_feed(http1, slice_str(text), now_ms);
    http1_collect(http1, &out, 1000, now_ms);
}

/* Everything answered so far, as text. */
static const char *collected(void)
{
    while (http1_collect(http1, &out, 1000, now_ms)) {
        continue;
    }
    cr_assert_eq(buf_append(&out, "", 1), 0);
    return (const char *)buf_slice(&out).ptr;
}

static int count(const char *text, const char *part)
{
    int n = 0;

    while ((text = strstr(text, part)) != NULL) {
        n++;
        text += strlen(part);
    }
    return n;
}

#define GET_VERSION "GET /version HTTP/1.1\r\nHost: x\r\n\r\n"

/* ---- requests ---- */

Test(http1, page_is_answered_and_the_connection_kept)
{
    feed(GET_VERSION);

    cr_assert_not_null(strstr(collected(), "HTTP/1.1 200 OK\r\n"));
    cr_assert_not_null(strstr(collected(), "{\"etcdserver\":\"3.6.0\""));
    cr_assert_null(strstr(collected(), "Connection: close"));
    cr_assert(http1_wants_input(http1) && !http1_done(http1));
}

Test(http1, bytes_may_come_one_by_one)
{
    static const char request[] = GET_VERSION GET_VERSION;

    for (size_t i = 0; i + 1 < sizeof(request); i++) {
        http1_feed(http1, slice_of(request + i, 1), now_ms);
    }

    cr_assert_eq(count(collected(), "HTTP/1.1 200 OK"), 2);
}

Test(http1, head_has_the_length_but_no_body)
{
    feed("HEAD /version HTTP/1.1\r\n\r\n");

    cr_assert_not_null(strstr(collected(), "Content-Length: "));
    cr_assert_null(strstr(collected(), "Content-Length: 0"));
    cr_assert_null(strstr(collected(), "etcdserver"));
}

Test(http1, close_is_honoured)
{
    feed("GET /version HTTP/1.1\r\nConnection: close\r\n\r\n" GET_VERSION);

    cr_assert_eq(count(collected(), "HTTP/1.1 "), 1);
    cr_assert_not_null(strstr(collected(), "Connection: close"));
    cr_assert(http1_done(http1));
}

Test(http1, version_1_0_closes)
{
    feed("GET /version HTTP/1.0\r\n\r\n");
    cr_assert_not_null(strstr(collected(), "Connection: close"));
    cr_assert(http1_done(http1));
}

Test(http1, upgrade_is_not_taken_up)
{
    feed("GET /version HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: "
         "h2c\r\n\r\n" GET_VERSION);
    cr_assert_eq(count(collected(), "HTTP/1.1 200 OK"), 2);
}

/* ---- refusals ---- */

Test(http1, unknown_page_is_404)
{
    feed("GET /nothing HTTP/1.1\r\n\r\nGET /livez/nothing HTTP/1.1\r\n\r\n"
         "GET /healthy HTTP/1.1\r\n\r\n");
    cr_assert_eq(count(collected(), "HTTP/1.1 404 Not Found"), 3);
    cr_assert(http1_wants_input(http1));
}

Test(http1, other_methods_are_405)
{
    feed("POST /health HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello" GET_VERSION);

    cr_assert_not_null(strstr(collected(), "HTTP/1.1 405 Method Not Allowed"));
    cr_assert_not_null(strstr(collected(), "Allow: GET, HEAD, OPTIONS\r\n"));
    cr_assert_eq(count(collected(), "HTTP/1.1 "), 1);
    cr_assert(http1_done(http1));
}

Test(http1, body_of_a_get_says_nothing)
{
    feed("GET /version HTTP/1.1\r\nTransfer-Encoding: "
         "chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
         "GET /version HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}" GET_VERSION);
    cr_assert_eq(count(collected(), "HTTP/1.1 200 OK"), 3);
}

Test(http1, long_body_of_a_get_is_413)
{
    feed("GET /health HTTP/1.1\r\nContent-Length: 1000000\r\n\r\n");
    for (int i = 0; i < 200 && http1_wants_input(http1); i++) {
        feed("a thousand bytes of nothing, more or less, as nobody would send them with "
             "a GET, "
             "and which nobody reads, so that they only keep the connection busy for a "
             "while; "
             "after as much as all headers may take there is an end to it, as there "
             "should be");
    }
    cr_assert_not_null(strstr(collected(), "HTTP/1.1 413 "));
    cr_assert(http1_done(http1));
    cr_assert_eq(node.probes, 0);
}

Test(http1, nonsense_is_400)
{
    feed("\x01\x02\x03 nonsense\r\n\r\n");
    cr_assert_not_null(strstr(collected(), "HTTP/1.1 400 Bad Request"));
    cr_assert(http1_done(http1));
    feed(GET_VERSION);
    cr_assert_eq(count(collected(), "HTTP/1.1 "), 1);
}

/* Where it ends is read in more than one way: behind a proxy the rest would be taken for
 * the request of somebody else. */
Test(http1, a_request_with_a_doubtful_end_is_refused)
{
    static const char *const requests[] = {
        "1.1\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "1.1\r\nTransfer-Encoding: chunked\r\nContent-Length: 4\r\n\r\n0\r\n\r\n",
        "1.1\r\nContent-Length: 4\r\nContent-Length: 4\r\n\r\nbody",
        "1.1\r\nContent-Length: 4, 4\r\n\r\nbody",
        "1.1\r\nContent-Length: +4\r\n\r\nbody",
        "1.1\r\nContent-Length: 0x4\r\n\r\nbody",
        "1.1\r\nContent-Length : 4\r\n\r\nbody",
        "1.1\r\nContent-Length: 99999999999999999999\r\n\r\nbody",
        "1.1\r\nTransfer-Encoding: identity\r\n\r\nbody",
        "1.1\r\nTransfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n",
        "1.1\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n",
        "1.1\r\nTransfer-Encoding:\vchunked\r\n\r\n0\r\n\r\n",
        "1.1\r\nTransfer-Encoding:\r\nContent-Length: 4\r\n\r\nbody",
        "1.1\r\nTransfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n",
        "1.1\r\nContent-Length:\r\n\t4\r\n\r\nbody",
        "1.1\r\nX: a\r\n Content-Length: 4\r\n\r\nbody",
        "1.1\r\nX: a\r\n: b\r\n\r\n",
        "1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "1.1\r\nTransfer-Encoding: chunked\r\n\r\n0x1\r\na\r\n0\r\n\r\n",
        "1.1\r\nTransfer-Encoding: chunked\r\n\r\n1 \r\na\r\n0\r\n\r\n",
        "1.1\r\nTransfer-Encoding: chunked\r\n\r\n1;a\nb\r\na\r\n0\r\n\r\n",
        "1.1\r\nX: a\rTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "1.1\r\nX:\rTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    };

    for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
        close_all();
        open_all();
        feed("GET /version HTTP/");
        feed(requests[i]);
        feed(GET_VERSION);
        cr_expect_not_null(strstr(collected(), "HTTP/1.1 400 Bad Request"), "%s: %s",
                           requests[i], collected());
        cr_expect_eq(count(collected(), "HTTP/1.1 "), 1, "%s", requests[i]);
        cr_expect(http1_done(http1), "%s", requests[i]);
    }
}

static char called_with[64]; /* the token of a call */

static void on_called(void *owner, struct wire_call *call, const struct wire_metadata *md)
{
    snprintf(called_with, sizeof(called_with), "%s", md->token);
}

static void on_half_closed(void *owner, struct wire_call *call)
{
    wire_finish(call, 0, NULL);
}

static void reopen_with_gateway(void)
{
    static const struct wire_limits limits = {.message_bytes = 64 * KIB,
                                              .header_bytes = LIMIT_HEADER_BYTES,
                                              .streams = 1,
                                              .queued_bytes = MIB};
    static const struct wire_events events = {.called = on_called,
                                              .half_closed = on_half_closed};

    http1_close(http1);
    http1 = http1_open(&pages, &node, gateway_open(&limits, &events, NULL), on_ready,
                       &node, now_ms);
    buf_clear(&out);
}

Test(http1, what_comes_behind_a_body_is_no_header)
{
    reopen_with_gateway();
    feed("POST /v3/kv/range HTTP/1.1\r\nAuthorization: mine\r\n"
         "Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n"
         "Grpc-Metadata-Token: another\r\n\r\n");
    cr_assert_str_eq(called_with, "mine", "%s %s", called_with, collected());
}

/* The status codes of all responses to a request and a following GET /version. In the
 * request, "|" stands for CRLF. */
static const char *statuses(const char *request, size_t piece_len)
{
    static char codes[64];
    struct buf bytes = BUF_INIT(KIB);
    const char *at;

    for (at = request; *at != '\0'; at++) {
        cr_assert_eq(buf_append(&bytes, *at == '|' ? "\r\n" : at, *at == '|' ? 2 : 1), 0);
    }
    cr_assert_eq(buf_append(&bytes, GET_VERSION, strlen(GET_VERSION)), 0);
    reopen_with_gateway();
    while (buf_len(&bytes) > 0) {
        size_t len = buf_len(&bytes) < piece_len ? buf_len(&bytes) : piece_len;

        http1_feed(http1, slice_of(buf_slice(&bytes).ptr, len), now_ms);
        buf_consume(&bytes, len);
    }
    buf_close(&bytes);
    codes[0] = '\0';
    for (at = collected(); (at = strstr(at, "HTTP/1.1 ")) != NULL; at++) {
        strncat(codes, at + strlen("HTTP/1.1 "), 4);
    }
    return codes;
}

#define CALL(target, headers)                                                            \
    "POST " target "/v3/kv/range HTTP/1.1|" headers "|Content-Length: 2||{}"

Test(http1, request_forms_follow_rfc_9112_in_pieces_of_any_size)
{
    static const char *const rows[][2] = {
        {"GET http://a/version HTTP/1.1|Host: b||", "200 200 "},
        {"GET HTTPS://[::1]:2379/livez?verbose HTTP/1.0||", "200 "},
        {"GET http://a?/version HTTP/1.1|Host: a||", "404 200 "},
        {"GET http://user@a/version HTTP/1.1|Host: a||", "400 "},
        {"GET http:///version HTTP/1.1|Host: a||", "400 "},
        {"GET http://:80/version HTTP/1.1|Host: a||", "400 "},
        {"GET ftp://a/version HTTP/1.1|Host: a||", "400 "},
        {"GET * HTTP/1.1|Host: a||", "400 "},
        {"CONNECT a:80 HTTP/1.1|Host: a||", "400 "},
        {"GET /version HTTP/1.1|Host: a|Host: a||", "400 "},
        {"GET /version HTTP/1.1|Host:|Host: a||", "400 "},
        {"GET /version HTTP/1.1|Host: a b||", "400 "},
        {"GET /version HTTP/1.1|Host: a/b||", "400 "},
        {"GET /version HTTP/1.1|Host: a| b||", "400 "},
        {"GET /version HTTP/1.1|Host:||", "200 200 "},
        {"||GET /version HTTP/1.1|Host: \ta \t||", "200 200 "},
        {"GET /version HTTP/2.0||", "505 "},
        {"GET /version HTTP/0.9||", "505 "},
        {"GET /version HTTP/1.0|Connection: Keep-Alive||", "200 200 "},
        {"GET /version HTTP/1.0|Connection: keep-alive, close||", "200 "},
        {"GET /version HTTP/1.1|Transfer-Encoding: gzip, chunked||0||", "501 "},
        {"GET /version HTTP/1.1|Transfer-Encoding: Chunked||3| ||0||", "200 200 "},
        {"GET /version HTTP/1.1|Expect: 100-continue|Content-Length: 1|| ",
         "100 200 200 "},
        {CALL("", "Expect: 100-Continue "), "100 200 200 "},
        {CALL("", "Expect: other"), "200 200 "},
        {"POST /v3/kv/range HTTP/1.0|Expect: 100-continue|Content-Length: 2||{}", "200 "},
        {CALL("http://a", "Host: a"), "200 200 "},
        /* The origin check sees the host that the request is addressed to. */
        {CALL("", "Host: localhost |Origin: http://localhost "), "200 200 "},
        {CALL("http://localhost", "Host: a|Origin: http://localhost"), "200 200 "},
        {CALL("http://localhost", "Host: a|Origin: http://a"), "403 "},
        {CALL("https://localhost", "Host: a|Origin: https://a"), "403 "},
        {CALL("http://a", "Host: localhost|Origin: http://localhost"), "403 "},
        {CALL("http://a", "Host: localhost|Origin: http://a"), "403 "},
        {CALL("https://a", "Host: a|Origin: http://a"), "403 "},
        {"POST http://localhost/v3/kv/put HTTP/1.1|Origin: http://localhost||", "403 "},
    };
    static const size_t piece_lens[] = {1, 2, 7, KIB};

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        for (size_t k = 0; k < ARRAY_LEN(piece_lens); k++) {
            const char *codes = statuses(rows[i][0], piece_lens[k]);

            cr_expect_str_eq(codes, rows[i][1], "%s in pieces of %zu: %s", rows[i][0],
                             piece_lens[k], codes);
        }
    }
}

Test(http1, keep_alive_is_confirmed_to_version_1_0)
{
    feed("GET /version HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");

    cr_assert_not_null(strstr(collected(), "\r\nConnection: keep-alive\r\n"));
    cr_assert(!http1_done(http1));
}

Test(http1, a_rejected_head_request_gets_no_body)
{
    cr_assert_str_eq(statuses("HEAD /v3/kv/range HTTP/1.1||", KIB), "405 ");

    cr_assert_str_eq(strstr(collected(), "\r\n\r\n"), "\r\n\r\n");
}

Test(http1, options_succeeds_only_if_the_member_is_ready)
{
    static const char *const requests[] = {
        "OPTIONS / HTTP/1.0\r\n\r\n",
        "OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n",
        "OPTIONS http://a HTTP/1.1\r\nHost: a\r\n\r\n",
        "OPTIONS /health HTTP/1.0\r\n\r\n",
        "OPTIONS /readyz HTTP/1.0\r\nContent-Length: 1\r\n\r\nx",
        "OPTIONS /v3/kv/put HTTP/1.1\r\nHost: a\r\nOrigin: https://b\r\n\r\n",
    };

    for (size_t i = 0; i < 2 * ARRAY_LEN(requests); i++) {
        bool ready = i % 2 == 0;

        reopen_with_gateway();
        feed(requests[i / 2]);
        probe_ends(ready);

        cr_expect_eq(count(collected(), ready ? "HTTP/1.1 200 " : "HTTP/1.1 503 "), 1,
                     "%s", requests[i / 2]);
        cr_expect_eq(count(collected(), "Content-Length: 0\r\nAllow: "), ready);
        cr_expect_null(strstr(collected(), "Access-Control"));
    }
}

Test(http1, headers_are_bounded)
{
    feed("GET /version HTTP/1.1\r\n");
    for (int i = 0; i < 400 && http1_wants_input(http1); i++) {
        feed("X-Filler: 0123456789012345678901234567890123456789\r\n");
    }
    cr_assert_not_null(strstr(collected(), "HTTP/1.1 431 "));
    cr_assert(http1_done(http1));
}

Test(http1, target_is_bounded)
{
    feed("GET /");
    for (int i = 0; i < 100 && http1_wants_input(http1); i++) {
        feed("0123456789012345678901234567890123456789");
    }
    cr_assert_not_null(strstr(collected(), "HTTP/1.1 414 "));
    cr_assert(http1_done(http1));
}

/* ---- probes ---- */

Test(http1, health_waits_for_its_read_and_keeps_the_order)
{
    feed("GET /health HTTP/1.1\r\n\r\n" GET_VERSION);
    cr_assert_str_eq(collected(), "");
    cr_assert(!http1_wants_input(http1));
    buf_clear(&out);

    probe_ends(true);

    cr_assert_eq(n_ready, 1);
    cr_assert_not_null(strstr(collected(), "{\"health\":\"true\",\"reason\":\"\"}"));
    cr_assert_lt(strstr(collected(), "health"), strstr(collected(), "etcdserver"));
    cr_assert(http1_wants_input(http1));
    cr_assert_eq(metrics.counters[METRIC_HEALTH_SUCCESS], 1);
}

Test(http1, failed_read_is_503)
{
    feed("GET /health HTTP/1.1\r\n\r\n");
    probe_ends(false);

    cr_assert_not_null(strstr(collected(), "HTTP/1.1 503 Service Unavailable"));
    cr_assert_not_null(
        strstr(collected(), "{\"health\":\"false\",\"reason\":\"RANGE ERROR"));
    cr_assert_eq(metrics.counters[METRIC_HEALTH_FAILURES], 1);
}

Test(http1, read_that_never_comes_back_is_given_up)
{
    feed("GET /readyz HTTP/1.1\r\n\r\n");
    http1_tick(http1, now_ms + LIMIT_PROBE_MS - 1);
    cr_assert_eq(node.canceled, 0);
    http1_tick(http1, now_ms + LIMIT_PROBE_MS);

    cr_assert_eq(node.canceled, 1);
    cr_assert_not_null(strstr(collected(), "HTTP/1.1 503 "));
}

Test(http1, closing_cancels_the_read)
{
    feed("GET /readyz HTTP/1.1\r\n\r\n");
    http1_close(http1);
    cr_assert_eq(node.canceled, 1);
    http1 = http1_open(&pages, &node, NULL, on_ready, &node, now_ms);
}

Test(http1, input_behind_a_probe_is_bounded)
{
    char *filler = mem_zero(LIMIT_HTTP1_INPUT);

    feed("GET /health HTTP/1.1\r\n\r\n");
    http1_feed(http1, slice_of(filler, LIMIT_HTTP1_INPUT), now_ms);
    http1_feed(http1, slice_of(filler, LIMIT_HTTP1_INPUT), now_ms);
    probe_ends(true);

    cr_assert_not_null(strstr(collected(), "\"true\""));
    cr_assert(http1_done(http1));
    free(filler);
}

static void render_large(struct node *of, const struct page_request *request,
                         bool read_ok, struct page *page)
{
    render(of, request, read_ok, page);
    for (int i = 0; i < 300000; i++) {
        buf_printf(&page->body, "series{number=\"%d\"} 1\n", i);
    }
}

Test(http1, a_page_of_several_megabytes_is_sent_whole)
{
    struct http1_pages large = pages;

    large.render = render_large;
    http1_close(http1);
    http1 = http1_open(&large, &node, NULL, on_ready, &node, now_ms);

    feed("GET /metrics HTTP/1.1\r\n\r\n");

    cr_expect_not_null(strstr(collected(), "series{number=\"299999\"} 1\n"));
    cr_expect_gt(buf_len(&out), 6 * MIB);
}

/* ---- pipelining, ends and times ---- */

Test(http1, output_of_a_flood_of_requests_is_bounded)
{
    struct buf flood = BUF_INIT(MIB);
    size_t most = 0;
    int answers;

    for (int i = 0; i < 100; i++) {
        cr_assert_eq(buf_append(&flood, "GET /metrics HTTP/1.1\r\n\r\n", 25), 0);
    }
    http1_feed(http1, buf_slice(&flood), now_ms);
    for (bool more = true; more;) {
        size_t before = buf_len(&out);

        more = http1_collect(http1, &out, MIB, now_ms);
        most = buf_len(&out) - before > most ? buf_len(&out) - before : most;
    }
    cr_assert_lt(most, MIB, "a page at a time");

    answers = count(collected(), "HTTP/1.1 200 OK");
    cr_assert_eq(answers, 100, "%d", answers);
    cr_assert(http1_wants_input(http1));
    buf_close(&flood);
}

Test(http1, end_of_input_still_answers_what_was_asked)
{
    feed("GET /health HTTP/1.1\r\n\r\n" GET_VERSION);
    http1_finish(http1);
    cr_assert(!http1_done(http1));
    probe_ends(true);

    cr_assert_eq(count(collected(), "HTTP/1.1 200 OK"), 2);
    cr_assert(http1_done(http1));
}

Test(http1, end_of_input_in_between_closes)
{
    feed(GET_VERSION);
    collected();
    http1_finish(http1);
    cr_assert(http1_done(http1));
}

Test(http1, slow_request_is_ended)
{
    feed("GET /version HT");
    http1_tick(http1, now_ms + LIMIT_HANDSHAKE_MS - 1);
    cr_assert_eq(n_ready, 0);
    http1_tick(http1, now_ms + LIMIT_HANDSHAKE_MS);
    cr_assert_eq(n_ready, 1);
    cr_assert_not_null(strstr(collected(), "HTTP/1.1 408 Request Timeout"));
    cr_assert(http1_done(http1));
}

Test(http1, a_turn_that_began_before_the_last_request_ends_nothing)
{
    feed(GET_VERSION);
    http1_tick(http1, now_ms - 2);
    cr_assert(http1_wants_input(http1));
}

Test(http1, idle_connection_is_ended)
{
    feed(GET_VERSION);
    collected();
    http1_tick(http1, now_ms + LIMIT_HTTP1_IDLE_MS - 1);
    cr_assert(!http1_done(http1));
    http1_tick(http1, now_ms + LIMIT_HTTP1_IDLE_MS);
    cr_assert(http1_done(http1));
}

Test(http1, random_requests_never_break_it)
{
    static const char *const pieces[] = {"GET ",
                                         "HEAD ",
                                         "POST ",
                                         "/health",
                                         "/readyz?verbose&exclude=x",
                                         "/metrics",
                                         "/version",
                                         " HTTP/1.1\r\n",
                                         "\r\n",
                                         "\r\n\r\n",
                                         "Host: a\r\n",
                                         "Content-Length: 3\r\n",
                                         "Transfer-Encoding: chunked\r\n",
                                         "3\r\nabc\r\n",
                                         "0\r\n\r\n",
                                         "Connection: close\r\n",
                                         "\xff\xfe",
                                         "PRI * HTTP/2.0"};
    unsigned seed = 7;

    for (int round = 0; round < 3000; round++) {
        for (int i = 0; i < 12; i++) {
            feed(pieces[(size_t)rand_r(&seed) % ARRAY_LEN(pieces)]);
            if (node.done != NULL && rand_r(&seed) % 2 == 0) {
                probe_ends(rand_r(&seed) % 2 == 0);
            }
            if (rand_r(&seed) % 4 == 0) {
                http1_collect(http1, &out, 500, now_ms);
                buf_clear(&out);
            }
        }
        http1_close(http1);
        node.done = NULL;
        http1 = http1_open(&pages, &node, NULL, on_ready, &node, now_ms);
    }
}
