/* The JSON gateway for one HTTP/1.1 connection; performs no I/O. Each request becomes an
 * in-process gRPC call (wire.h, "without HTTP/2"), so validation, permissions, limits and
 * metrics are the same as for gRPC. A reply stays in the call's queue until gateway_next
 * converts it, so flow control is the same too.
 *
 * Call gateway_begin, gateway_body for each part of the body, and gateway_call; then call
 * gateway_next until the last reply. gateway_body fails if the body is too large or
 * memory is short. All other errors become responses. */
#ifndef KVD_NODE_GATEWAY_GATEWAY_H
#define KVD_NODE_GATEWAY_GATEWAY_H

#include "node/gateway/paths.h"
#include "wire/wire.h"

struct gateway;

/* events receives the calls, as for an HTTP/2 connection. */
struct gateway *gateway_open(const struct wire_limits *limits,
                             const struct wire_events *events, void *owner);
void gateway_close(struct gateway *gateway);

/* body_len is the length that the client declared, or 0. */
void gateway_begin(struct gateway *gateway, const struct gateway_path *path,
                   uint64_t body_len);

/* Returns ERR_TOO_BIG, or ERR_FULL if clients already use too much memory. */
int gateway_body(struct gateway *gateway, struct slice bytes);

/* Starts the call once the body is complete. metadata is as for wire_accept. */
void gateway_call(struct gateway *gateway, const char *const *metadata);

enum gateway_step {
    GATEWAY_WAITS,  /* nothing yet */
    GATEWAY_BUSY,   /* more of a long body was passed on: call again next iteration */
    GATEWAY_ANSWER, /* a complete response with an HTTP status */
    GATEWAY_PIECE,  /* part of a stream or of a large response, with status 200 */
    GATEWAY_END,    /* all pieces were returned */
    GATEWAY_BROKEN, /* the call failed in the middle of a message: abort the response */
};

struct gateway_reply {
    int status;
    struct buf json; /* the caller closes it, after every step */
    size_t more;     /* bytes of this piece that the next steps return */
};

enum gateway_step gateway_next(struct gateway *gateway, struct gateway_reply *out);

/* Cancels the current call, if any. */
void gateway_cancel(struct gateway *gateway);

#endif
