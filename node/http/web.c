#include "node/http/web.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

#define WEBS_MAX    100        /* per connection, as browsers expect */
#define PIECE_BYTES (64 * KIB) /* also the limit on unread output */
#define LINE_MAX    64

struct web {
    struct webs *webs;
    struct list link; /* in webs->all */
    struct http1 *http1;
    struct wire_call *call;
    bool chunked;  /* the body length is unknown */
    bool answered; /* the response head was sent */
    bool ended;
};

/* ---- the request ---- */

void webs_init(struct webs *webs, struct env *env)
{
    webs->env = env;
    list_init(&webs->all);
}

bool webs_can_accept(const struct webs *webs)
{
    return webs->n < WEBS_MAX;
}

static void feed(struct web *web, struct slice bytes)
{
    http1_feed(web->http1, bytes, env_mono_ms(web->webs->env));
}

void webs_begin(struct webs *webs, struct http1 *http1, struct wire_call *call,
                struct slice head, int64_t body_len)
{
    struct web *web = mem_zero(sizeof(*web));
    char line[LINE_MAX] = "Transfer-Encoding: chunked\r\n\r\n";

    *web =
        (struct web){.webs = webs, .http1 = http1, .call = call, .chunked = body_len < 0};
    list_add_tail(&webs->all, &web->link);
    webs->n++;
    wire_set_owner(call, web);
    feed(web, head);
    if (!web->chunked) {
        snprintf(line, sizeof(line), "Content-Length: %" PRId64 "\r\n\r\n", body_len);
    }
    feed(web, slice_str(line));
}

void webs_on_body(void *owner, struct wire_call *call, struct slice bytes)
{
    struct web *web = wire_get_owner(call);
    char line[LINE_MAX];

    (void)owner;
    if (web->chunked) {
        snprintf(line, sizeof(line), "%zx\r\n", bytes.len);
        feed(web, slice_str(line));
    }
    feed(web, bytes);
    if (web->chunked) {
        feed(web, slice_str("\r\n"));
    }
}

void webs_on_whole(void *owner, struct wire_call *call)
{
    struct web *web = wire_get_owner(call);

    (void)owner;
    if (web->chunked) {
        feed(web, slice_str("0\r\n\r\n"));
    }
}

void webs_on_closed(void *owner, struct wire_call *call)
{
    struct web *web = wire_get_owner(call);

    (void)owner;
    web->webs->n--;
    list_del(&web->link);
    http1_close(web->http1);
    free(web);
}

/* ---- the response ---- */

/* The head arrives complete, since it is far smaller than a piece. Returns the bytes
 * after it. */
static struct slice send_head(struct web *web, struct slice piece)
{
    static const char end[] = "\r\n\r\n";
    const uint8_t *found = memmem(piece.ptr, piece.len, end, sizeof(end) - 1);
    size_t len;

    CHECK(found != NULL);
    len = (size_t)(found - piece.ptr) + sizeof(end) - 1;
    wire_web_answer(web->call, slice_of(piece.ptr, len));
    web->answered = true;
    return slice_of(piece.ptr + len, piece.len - len);
}

static bool collect(struct web *web)
{
    struct buf out = BUF_INIT(PIECE_BYTES);
    struct slice piece;
    bool some;

    some = http1_collect(web->http1, &out, PIECE_BYTES, env_mono_ms(web->webs->env));
    piece = buf_slice(&out);
    some |= piece.len > 0;
    if (piece.len > 0 && !web->answered) {
        piece = send_head(web, piece);
    }
    if (piece.len > 0) {
        CHECK(wire_web_send(web->call, piece) == 0);
    }
    if (http1_done(web->http1)) {
        web->ended = true;
        (http1_is_cut_short(web->http1) ? wire_reset : wire_web_end)(web->call);
        some = true;
    }
    buf_close(&out);
    return some;
}

static bool is_due(const struct web *web, bool calls)
{
    return !web->ended && wire_queued(web->call) < PIECE_BYTES &&
           (calls || !http1_is_call(web->http1));
}

/* Returns true if it passed on any output. */
static bool collect_next(struct webs *webs, bool calls)
{
    LIST_FOREACH_SAFE (at, &webs->all) {
        struct web *web = container_of(at, struct web, link);

        if (is_due(web, calls) && collect(web)) {
            list_del(&web->link); /* round robin */
            list_add_tail(&webs->all, &web->link);
            return true;
        }
    }
    return false;
}

/* Drains the wire first, which frees space for more output. */
bool webs_collect(struct webs *webs, struct wire *wire, bool calls, struct buf *out,
                  struct splices *splices)
{
    bool more = wire_collect_spliced(wire, out, splices, LIMIT_FLUSH_BYTES);

    if (collect_next(webs, calls)) {
        wire_collect_spliced(wire, out, splices, LIMIT_FLUSH_BYTES);
        more = true;
    }
    return more;
}

size_t webs_buffered(const struct webs *webs)
{
    size_t bytes = 0;

    LIST_FOREACH (at, &webs->all) {
        bytes += http1_buffered(container_of(at, struct web, link)->http1);
    }
    return bytes;
}

/* ---- time ---- */

void webs_tick(struct webs *webs, uint64_t now_ms)
{
    LIST_FOREACH (at, &webs->all) {
        http1_tick(container_of(at, struct web, link)->http1, now_ms);
    }
}

void webs_woke(struct webs *webs, uint64_t now_ms)
{
    LIST_FOREACH (at, &webs->all) {
        http1_woke(container_of(at, struct web, link)->http1, now_ms);
    }
}
