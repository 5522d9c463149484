/* Inside of a connection and its calls; for the files of this folder only.
 *
 * session.c  the connection: nghttp2's callbacks, feeding and collecting, going away
 * call.c     the life of a call: made, announced, reset, gone
 * input.c    DATA to messages, and the flow control of what comes in
 * output.c   messages to DATA, and the end of a call
 * web.c      requests that are no calls, and their answers
 * in_process.c  calls of this process, which need no connection
 * relay.c    a wire whose session is in a framer;  framer.c  that framer
 * request.c  headers of a request;  reply.c  headers and trailers of a reply
 * reuse.c    memory of nghttp2 */
#ifndef KVD_WIRE_SESSION_H
#define KVD_WIRE_SESSION_H

#include <nghttp2/nghttp2.h>

#include "base/buf.h"
#include "base/list.h"
#include "wire/budget.h"
#include "wire/reply.h"
#include "wire/request.h"
#include "wire/reuse.h"
#include "wire/strays.h"
#include "wire/wire.h"

#define GRPC_PREFIX                                                                      \
    5 /* bytes before each message: a flag, and the size in network order */

#define SERVER_CONNECTION_WINDOW (2 * 1024 * 1024)

/* Where output goes, during wire_collect. */
struct collection {
    struct buf *out;
    struct splices *splices; /* NULL: everything is copied */
    size_t end;              /* length of both, at which it stops */
};

static inline size_t collection_len(const struct collection *to)
{
    return buf_len(to->out) + (to->splices != NULL ? to->splices->bytes : 0);
}

struct wire {
    nghttp2_session *ng;   /* NULL: it is relayed, or its calls are of this process */
    struct relay *relay;   /* NULL unless it is relayed */
    struct framer *framer; /* NULL unless it belongs to one */
    struct reuse reuse;    /* its memory */
    enum wire_side side;
    struct wire_limits limits;
    struct wire_events events;
    void *owner;
    struct wire_call *recent; /* the last one looked up, or NULL */
    struct list calls;        /* all whose stream is not gone */
    struct list spare;        /* calls for reuse */
    struct list ungranted; /* calls that wait to receive a large message, oldest first */
    struct list in_line;   /* in memory->line while there are any */
    struct list drained;   /* calls whose owner must be told */
    size_t n_calls;
    size_t n_spare;
    struct wire_memory *memory;    /* of limits, or own_memory */
    struct wire_memory own_memory; /* without a limit */
    struct wire_client *client;    /* of limits, or own_client */
    struct wire_client own_client;
    size_t gathered;       /* of client->partial: see wire_gather */
    size_t queued;         /* of client->unsent: unsent bytes of all calls */
    struct strays strays;  /* server: left out of the input */
    struct budget control; /* frames that cost us work and bring nothing */
    struct slice unsent;   /* given by nghttp2, did not fit the caller's buffer */
    struct collection collection;
    bool inside;    /* in feed, collect or close: events may be running */
    bool broken;    /* feed failed: only output is left */
    bool flooded;   /* over the budget of control frames, or of headers */
    bool pinged;    /* the last frame was a ping */
    bool draining;  /* wire_go_away was called */
    bool told_away; /* client: GOAWAY came and was told */
    bool https;     /* client: the scheme of its calls */
};

/*   NONE -> FLOWING <-> DEFERRED      (messages; the library asks, or waits for us)
 *     |        |
 *     +-----> LAST -> ENDED           (the last bytes are with the library; have left) */
enum output_state {
    OUTPUT_NONE,     /* nothing was given to the library */
    OUTPUT_FLOWING,  /* the library will ask for more */
    OUTPUT_DEFERRED, /* it was told that there is nothing now */
    OUTPUT_LAST,     /* it has everything, END_STREAM included */
    OUTPUT_ENDED,    /* END_STREAM has left */
    OUTPUT_NSTATES,
};

struct wire_call {
    struct wire *wire;
    void *owner;
    struct list link;           /* in calls or spare */
    struct list ungranted_link; /* in ungranted, or alone */
    struct list drained_link;   /* in drained, or alone */
    int32_t id;                 /* of the stream */

    struct request request; /* server */
    struct reply reply;     /* client */

    struct buf in;     /* a message that is not complete, with its prefix */
    size_t grant;      /* bytes of client->granted that are ours */
    size_t partial;    /* bytes of client->partial that are ours */
    size_t owned;      /* of client->received: what the owner holds */
    size_t held;       /* bytes received and not yet given back to the stream's window */
    bool paused;       /* bytes received are held */
    bool is_wide;      /* see wire_widen */
    bool announced;    /* the owner knows the call */
    bool secret;       /* in and out are overwritten when they are done with */
    bool deaf;         /* input is dropped: refused, failed, reset or over */
    bool in_ended;     /* the other side's END_STREAM came */
    bool told_outcome; /* client: finished was delivered, or must not be */
    bool web;          /* server: it is no call of gRPC */
    int64_t body_left; /* the same: of its body; -1: not known */

    enum output_state output;
    struct buf out;         /* unsent messages with their prefixes */
    struct splices splices; /* shared parts of these */
    bool above_low;         /* drained is due once out falls below OUTPUT_LOW */
    bool ending;            /* no message will be added */
    int status;             /* server: of the trailers */
    char *status_text;      /* or NULL */
    uint64_t retry_ms;      /* the same; 0: nothing is said of it */

    struct list relay_link; /* there is something to tell the other thread; or alone */
    int32_t slot;           /* names the call in the framer's records */
    size_t relayed;  /* relayed, as the next two: unsent bytes that the framer has */
    size_t consumed; /* bytes to give back to the stream's window */
    bool in_last;    /* the last DATA frame has begun: the window is irrelevant */
    size_t taken;    /* framer: bytes of output that are not reported yet */
};

/* ---- session.c ---- */

/* Without a session of nghttp2. */
struct wire *wire_new(enum wire_side side, const struct wire_limits *limits,
                      const struct wire_events *events, void *owner);

/* NULL: the stream is gone. */
struct wire_call *session_find_call(struct wire *wire, int32_t stream_id);

/* ---- call.c ---- */

struct wire_call *call_new(struct wire *wire, int32_t stream_id);
void call_recycle(struct wire_call *call);
void call_free(struct wire_call *call);

/* The headers of a request are complete: announces the call, refuses or resets it. whole:
 * nothing will follow. */
void call_headers_done(struct wire_call *call, bool whole);

void call_reset(struct wire_call *call, uint32_t http2_error);

/* END_STREAM came. */
void call_input_ended(struct wire_call *call);

/* The stream is gone: tells the owner, then recycles. */
void call_gone(struct wire_call *call, uint32_t http2_error);

/* What came in cannot be taken: ends the call with a status of ours. */
void call_refuse(struct wire_call *call, int grpc_code, const char *text);

/* ---- input.c ---- */

/* DATA of the stream; delivers the messages that it completes. */
void input_take(struct wire_call *call, struct slice bytes);

/* The same for a message that came whole, without its prefix. */
void input_take_whole(struct wire_call *call, struct slice message);

/* Of the message behind a prefix. */
size_t message_size(const uint8_t *prefix);

/* Gives back what the call holds of the connection's budget, for the next in the line. */
void input_release(struct wire_call *call);

/* Takes the connection out of the line, before its calls are released. */
void input_close(struct wire *wire);

/* Bytes of requests that the connection holds, except those that grants regulate. */
size_t input_unregulated(const struct wire *wire);

/* Counts the memory of a message that is not whole in part; 0: there is none. */
void input_count(struct wire *wire, size_t *part, size_t bytes);

/* Whether the connection may hold own bytes of requests. */
bool input_allows(const struct wire *wire, size_t own);

/* ---- output.c ---- */

void output_move(struct wire_call *call, enum output_state to);

/* Ends the call: status after what is queued, or as the only answer. */
void output_end(struct wire_call *call, int http_status, int grpc_code, const char *text);

/* So many bytes of the queue are gone. */
void output_taken(struct wire_call *call, size_t len);

/* The same in two steps: they leave the queue, and they stop being charged. */
void output_remove(struct wire_call *call, size_t len);
void output_released(struct wire_call *call, size_t len);

/* nghttp2's callback for a DATA frame that it has not copied. */
int output_send_data(nghttp2_session *ng, nghttp2_frame *frame, const uint8_t *head,
                     size_t len, nghttp2_data_source *source, void *owner);

/* Delivers drained to those who wait for it; true when there was one. */
bool output_tell_drained(struct wire *wire);

/* An answer that is no message: its headers, its bytes, its end. */
void output_begin(struct wire_call *call, const nghttp2_nv *nv, size_t n);
int output_add(struct wire_call *call, struct slice bytes); /* ERR_FULL */
void output_close(struct wire_call *call);

/* The provider of a client's DATA. */
nghttp2_data_provider output_provider(struct wire_call *call);

/* ---- relay.c: in place of the calls into nghttp2 ---- */

int relay_feed(struct wire *wire, struct slice records, struct err *err);
bool relay_collect(struct wire *wire, struct collection *to); /* true: there is more */
bool relay_done(const struct relay *relay);
void relay_mark(struct wire_call *call); /* it has output, or has ended */
void relay_consume(struct wire_call *call, size_t len);
void relay_set_window(struct wire_call *call, size_t size);
void relay_reset(struct wire_call *call, uint32_t http2_error);
void relay_answer(struct wire_call *call, struct slice head);
void relay_go_away(struct relay *relay, bool now);
void relay_forget(struct wire_call *call);
void relay_free(struct relay *relay); /* accepts NULL */

/* ---- framer.c ---- */

/* In place of input_take. last: the frame ends the stream. */
void framer_pass_input(struct wire_call *call, struct slice bytes, bool last);
void framer_note_taken(struct wire_call *call, size_t len);

#endif
