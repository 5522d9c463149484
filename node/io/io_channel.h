/* The messages between the event loop (io_hub.h) and one worker (io_worker.h).
 *
 * A connection begins with IO_OPEN. The loop's last message about it is IO_CLOSE, and the
 * worker's is IO_RELEASED, so each side frees its object after the other has last named
 * it. At first the worker passes bytes through, and reads on only after the loop has
 * handled the previous piece. From IO_FRAME on it speaks HTTP/2, and passes records
 * instead.
 *
 * A worker stops while IO_QUEUE_BYTES of events wait for the loop. The loop never waits
 * for a worker: output stays charged to its connection until the worker has reported it
 * as written, so the limits of flow control bound the commands. */
#ifndef KVD_NODE_IO_IO_CHANNEL_H
#define KVD_NODE_IO_IO_CHANNEL_H

#include "base/env.h"
#include "base/limits.h"
#include "node/io/io_queue.h"

#define IO_QUEUE_BYTES (256 * KIB)

enum io_command {
    IO_OPEN,  /* payload: struct io_open */
    IO_WRITE, /* payload: bytes or records */
    IO_PIECE, /* the same by reference: a struct piece, which the message holds */
    IO_PAUSE,
    IO_RESUME,
    IO_HANDLED, /* the last IO_BYTES */
    IO_FRAME,   /* payload: struct wire_limits */
    IO_UNREAD,  /* payload: bytes of HTTP/2 that had been passed through */
    IO_CLOSE,
    IO_ABORT, /* IO_CLOSE with a reset */
};

/* Each payload begins with a struct io_progress. */
enum io_event {
    IO_KEY,     /* then the struct net_key of the client's certificate */
    IO_NAMED,   /* then the name in the client's certificate */
    IO_BYTES,   /* then input */
    IO_RECORDS, /* then records of the framer, if any */
    IO_ENDED,
    IO_BROKEN, /* IO_ENDED by a reset */
    IO_RELEASED,
};

struct io_open {
    void *near;      /* the loop's object, for events */
    intptr_t socket; /* from io_hub_hooks.detach */
    enum net_security security;
};

/* Bytes since the previous event, apart from backlog. */
struct io_progress {
    size_t written;  /* of IO_WRITE, before IO_FRAME */
    size_t received; /* of HTTP/2 */
    size_t sent;     /* likewise */
    size_t backlog;  /* now waiting for the socket */
};

struct io_channel {
    struct io_queue commands;
    struct io_queue events;
};

#endif
