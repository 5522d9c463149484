/* HTTP endpoints and the JSON gateway over HTTP/2. Each stream has its own http1, which
 * sees it as a connection with a single HTTP/1.0 request whose response ends when the
 * connection closes.
 *
 * webs_begin starts a request, whose body arrives through events. webs_collect passes
 * responses to the wire, one per connection and loop iteration. A request beyond the
 * concurrency limit is refused and may be retried; http1 answers all other errors. */
#ifndef KVD_NODE_HTTP_WEB_H
#define KVD_NODE_HTTP_WEB_H

#include "base/env.h"
#include "base/list.h"
#include "node/http/http1.h"
#include "wire/wire.h"

/* The HTTP streams of one connection. */
struct webs {
    struct env *env;
    struct list all;
    size_t n;
};

void webs_init(struct webs *webs, struct env *env);

/* Whether another stream can be accepted. */
bool webs_can_accept(const struct webs *webs);

/* head and body_len come from the asked event (wire.h). The stream takes ownership of
 * http1. */
void webs_begin(struct webs *webs, struct http1 *http1, struct wire_call *call,
                struct slice head, int64_t body_len);

/* The other events of struct wire_web. */
void webs_on_body(void *owner, struct wire_call *call, struct slice bytes);
void webs_on_whole(void *owner, struct wire_call *call);
void webs_on_closed(void *owner, struct wire_call *call);

/* Appends the connection's output, including one pending response. JSON gateway responses
 * are included if calls is true. Returns true if more is pending. */
bool webs_collect(struct webs *webs, struct wire *wire, bool calls, struct buf *out,
                  struct splices *splices);

/* The sum of http1_buffered. */
size_t webs_buffered(const struct webs *webs);

/* See http1_tick and http1_woke. */
void webs_tick(struct webs *webs, uint64_t now_ms);
void webs_woke(struct webs *webs, uint64_t now_ms);

#endif
