/* Non-gRPC requests over HTTP/2, translated to HTTP/1 text. */
#include "tests/unit/wire/raw.h"

/* A header block as a browser sends it. */
static struct buf block_of(const char *method, const char *path)
{
    struct buf block = BUF_INIT(1 * MIB);

    block_text(&block, ":method", method);
    block_text(&block, ":authority", "kvd1:2379");
    block_text(&block, ":scheme", "https");
    block_text(&block, ":path", path);
    block_text(&block, "accept", "*/*");
    return block;
}

static void ask(struct raw *raw, struct buf *block, int flags)
{
    raw_request(raw, 1, flags, block);
    cr_assert_eq(raw_feed(raw), 0);
    raw_collect(raw);
}

Test(web, a_request_is_delivered_and_answered)
{
    struct raw *raw = raw_open();
    struct buf block = block_of("GET", "/health?serializable=true");

    ask(raw, &block, END_STREAM);
    cr_assert_str_eq(raw->web, "GET /health?serializable=true HTTP/1.0\r\n"
                               "host: kvd1:2379\r\naccept: */*\r\n|body 0|whole|");
    wire_web_answer(raw->asked, slice_str("HTTP/1.1 503 Service Unavailable\r\n"
                                          "Content-Type: text/plain\r\n"
                                          "Connection: close\r\n\r\n"));
    cr_assert_eq(wire_web_send(raw->asked, slice_str("no leader")), 0);
    wire_web_end(raw->asked);
    raw_collect(raw);

    cr_assert_str_eq(raw->headers, ":status=503;content-type=text/plain;");
    cr_assert_str_eq(raw->body, "no leader");
    cr_assert_not_null(strstr(raw->web, "closed|"));
    raw_close(raw);
}

Test(web, a_long_target_and_long_fields_are_delivered)
{
    struct raw *raw = raw_open();
    char text[1101] = "/";
    struct buf block;

    memset(text + 1, 'a', sizeof(text) - 2);
    block = block_of("GET", text);
    block_text(&block, "cookie", text);
    ask(raw, &block, END_STREAM);

    cr_assert_eq(raw->reset, UINT32_MAX);
    cr_assert_eq(strstr(raw->web, text), raw->web + strlen("GET "));
    cr_assert_not_null(strstr(strstr(raw->web, "cookie: "), text));
    cr_assert_not_null(strstr(raw->web, "a\r\n|body 0|whole|"));
    raw_close(raw);
}

Test(web, a_host_field_is_dropped_only_if_it_repeats_the_authority)
{
    struct raw *raw = raw_open();
    struct buf block = block_of("GET", "/health");

    block_text(&block, "host", "kvd1:2379");
    block_text(&block, "host", "kvd1");
    ask(raw, &block, END_STREAM);

    cr_assert_str_eq(raw->web,
                     "GET /health HTTP/1.0\r\nhost: kvd1:2379\r\naccept: */*\r\n"
                     "host: kvd1\r\n|body 0|whole|");
    raw_close(raw);
}

Test(web, a_body_must_have_its_declared_length)
{
    static const struct {
        const char *length;
        const char *body;
        const char *told;
        uint32_t reset;
    } rows[] = {
        {"5", "12345", "body 5|12345|whole|", UINT32_MAX},
        {NULL, "12345", "body -1|12345|whole|", UINT32_MAX},
        {"4", "12345", "body 4|closed|", NGHTTP2_PROTOCOL_ERROR},
        {"6", "12345", "body 6|12345|closed|", NGHTTP2_PROTOCOL_ERROR},
        {"5x", "12345", "", NGHTTP2_PROTOCOL_ERROR},
        {"1234567890123456789", "1", "", NGHTTP2_PROTOCOL_ERROR},
        {"\xffzzzzzzzzzzzzzzzzz", "1", "", NGHTTP2_PROTOCOL_ERROR},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct raw *raw = raw_open();
        struct buf block = block_of("POST", "/v3/kv/put");
        const char *told;

        if (rows[i].length != NULL) {
            block_text(&block, "content-length", rows[i].length);
        }
        raw_request(raw, 1, 0, &block);
        raw_frame(raw, NGHTTP2_DATA, END_STREAM, 1, rows[i].body, strlen(rows[i].body));
        cr_assert_eq(raw_feed(raw), 0);
        raw_collect(raw);
        told = strchr(raw->web, '|');
        cr_expect_str_eq(told != NULL ? told + 1 : "", rows[i].told, "row %zu", i);
        cr_expect_eq(raw->reset, rows[i].reset, "row %zu", i);
        raw_close(raw);
    }
}

/* Bytes that would start another request or field in the text form. */
Test(web, bytes_that_would_split_the_text_reset_the_stream)
{
    static const char *const rows[][2] = {
        {":path", "/health HTTP/1.1\r\nx: y"},
        {":path", "/a b"},
        {":path", "http://localhost/health"},
        {":method", "GET /other"},
        {"x-any", "1\r\norigin: none"},
        {"x any", "1"},
        {"x-any:", "1"},
        {"", "1"},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct raw *raw = raw_open();
        bool is_method = strcmp(rows[i][0], ":method") == 0;
        bool is_path = strcmp(rows[i][0], ":path") == 0;
        struct buf block =
            block_of(is_method ? rows[i][1] : "GET", is_path ? rows[i][1] : "/health");

        if (!is_method && !is_path) {
            block_text(&block, rows[i][0], rows[i][1]);
        }
        ask(raw, &block, END_STREAM);
        cr_expect_str_eq(raw->web, "", "row %zu", i);
        cr_expect_eq(raw->reset, NGHTTP2_PROTOCOL_ERROR, "row %zu", i);
        raw_close(raw);
    }
}

Test(web, transfer_fields_are_not_forwarded)
{
    struct raw *raw = raw_open();
    struct buf block = block_of("GET", "/version");

    block_text(&block, "transfer-encoding", "chunked");
    block_text(&block, "connection", "keep-alive");
    block_text(&block, "expect", "100-continue");
    ask(raw, &block, END_STREAM);
    cr_assert_str_eq(raw->web, "GET /version HTTP/1.0\r\n"
                               "host: kvd1:2379\r\naccept: */*\r\n|body 0|whole|");
    raw_close(raw);
}

Test(web, a_web_request_is_detected_from_its_first_frames)
{
    struct raw *raw = raw_open();
    struct buf block = block_of("GET", "/readyz");
    struct slice said;

    raw_request(raw, 1, END_STREAM, &block);
    said = buf_slice(&raw->in);
    said = slice_of(said.ptr + sizeof(PREFACE) - 1, said.len - sizeof(PREFACE) + 1);
    cr_assert(wire_is_web_request(said));
    for (size_t len = 0; len < said.len; len++) {
        uint8_t *exact = mem_dup(said.ptr, len);

        cr_assert_not(wire_is_web_request(slice_of(exact, len)));
        free(exact);
    }
    buf_clear(&raw->in);
    raw_good_request(raw, 1, END_STREAM);
    cr_assert_not(wire_is_web_request(buf_slice(&raw->in)));
    buf_clear(&raw->in);
    raw_close(raw);
}
