/* Many small key calls on one gRPC stream (proto/api/pipeline.proto); performs no I/O.
 *
 * Each item becomes an in-process call of the connection (wire.h, "without HTTP/2"), so
 * permissions, limits, audit lines, metrics and traces apply as to a unary call. The
 * stream itself is no call, and has no credentials. A client that breaks the protocol
 * loses the stream. */
#ifndef KVD_NODE_HTTP_PIPELINE_H
#define KVD_NODE_HTTP_PIPELINE_H

#include "wire/wire.h"

#define PIPELINE_PATH "/kvd.private.Pipeline/Calls"

/* Zeroed while the connection has no such stream. */
struct pipeline {
    struct wire_call *stream;
    struct wire *wire; /* of the items */

    struct list items; /* private, as all below: those that await their last reply */
    struct pipeline_item **by_id;
    uint32_t n_items;
    uint32_t n_max;
    bool is_finishing;
};

/* Whether a new call asks for a stream that may be opened. Any other is served as an
 * ordinary call, which fails with UNIMPLEMENTED for this path. */
bool pipeline_accepts(const struct pipeline *p, const struct wire_metadata *metadata);

/* events receives the items' calls, as for an HTTP/2 connection. */
void pipeline_open(struct pipeline *p, struct wire_call *stream,
                   const struct wire_limits *limits, const struct wire_events *events,
                   void *owner);

/* The stream is gone. Open calls end as if their client had canceled them. */
void pipeline_close(struct pipeline *p);

/* Begins or cancels the calls of a message. */
void pipeline_take(struct pipeline *p, struct slice message);

/* Ends the stream as soon as no call is open. Accepts a zeroed pipeline, like the next.
 */
void pipeline_finish(struct pipeline *p);

/* Moves replies to the stream, as far as the client reads them. */
void pipeline_collect(struct pipeline *p);

#endif
