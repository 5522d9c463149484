/* Forwards one Watch stream between the JSON gateway and the client's I/O thread. The
 * member is paused while responses wait for the browser. If the member is lost, the call
 * ends with an error, and the page starts another. */
#ifndef KVD_CLI_CONSOLE_RELAY_WATCH_H
#define KVD_CLI_CONSOLE_RELAY_WATCH_H

#include "cli/lib/resumable_stream.h"
#include "wire/wire.h"

struct relay_watch {
    struct io *io;
    int wake_fd;            /* an eventfd, signaled when relay_watch_deliver has work */
    struct wire_call *call; /* NULL: not started */

    /* Once started, the rest belongs to the I/O thread. */
    struct feed feed;
    struct buf requests; /* messages, each after its length */
    struct buf responses;
    int grpc_code; /* not 0: the stream has ended */
    struct err why;
};

void relay_watch_init(struct relay_watch *watch, struct io *io, int wake_fd);

/* Adds a request before the start. Returns ERR_TOO_BIG if there are too many. */
int relay_watch_add(struct relay_watch *watch, struct slice request);
void relay_watch_start(struct relay_watch *watch, struct wire_call *call);

/* Passes what has arrived to the call. Use it when the earlier output has been sent. */
void relay_watch_deliver(struct relay_watch *watch);

/* Returns to the state after relay_watch_init, which holds no resources. */
void relay_watch_stop(struct relay_watch *watch);

#endif
