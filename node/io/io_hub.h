/* The event loop's side of the I/O threads: a net whose streams are served by workers.
 *
 * The loop listens and accepts. Attaching a stream gives its socket to the worker with
 * the fewest connections, which keeps it. Calls on the stream become commands, and
 * io_hub_receive turns the worker's events into those of the stream. They differ from a
 * socket's in one way: input that was on its way is delivered after a pause.
 *
 * The hub knows nothing of threads. Everything here runs on the loop. */
#ifndef KVD_NODE_IO_IO_HUB_H
#define KVD_NODE_IO_IO_HUB_H

#include "node/io/io_channel.h"
#include "wire/wire.h"

struct io_hub_hooks {
    /* Takes an accepted stream that is not attached; the result is for adopt. */
    intptr_t (*detach)(void *owner, struct stream *stream);
    /* As in net_ops. The worker keeps the socket open meanwhile. May be NULL. */
    bool (*peer_is_privileged)(intptr_t socket);
    /* Commands are waiting for this worker. May call io_hub_receive. */
    void (*wake_worker)(void *owner, size_t worker);
    /* A detached stream was closed; its worker still has the socket. May be NULL. */
    void (*disown)(void *owner);
};

/* The calls that clients have made, for io_load.h. */
struct io_calls {
    uint64_t n;
    uint64_t n_overlapping; /* began while the one before was open */
    const void *latest;     /* NULL: it has ended */
};

/* below accepts the connections, as NET_PLAIN. */
struct io_hub *io_hub_open(struct net *below, size_t n_workers,
                           const struct io_hub_hooks *hooks, void *owner);
struct net *io_hub_net(struct io_hub *hub);
struct io_channel *io_hub_channel(struct io_hub *hub, size_t worker);
struct io_calls *io_hub_calls(struct io_hub *hub);

/* Delivers a worker's events. Not from inside an event or a call on a stream. */
void io_hub_receive(struct io_hub *hub, size_t worker);

/* Hands the commands to each worker that has at least so many bytes of them, and at least
 * one. Events may be delivered meanwhile. False: there was no such worker. */
bool io_hub_flush(struct io_hub *hub, size_t min_bytes);

/* After the workers have been closed. Accepts NULL. */
void io_hub_close(struct io_hub *hub);

/* The worker speaks HTTP/2 from now on, and the stream carries the records of a relayed
 * wire. Progress without records is delivered as empty input. */
void io_stream_frame(struct stream *stream, const struct wire_limits *limits);

/* Directly after that: bytes of HTTP/2 that the stream has already delivered. */
void io_stream_unread(struct stream *stream, struct slice bytes);

/* Bytes of HTTP/2 since the last call. */
void io_stream_take_traffic(struct stream *stream, size_t *received, size_t *sent);

static inline void io_calls_begin(struct io_calls *calls, const void *call)
{
    calls->n++;
    calls->n_overlapping += calls->latest != NULL;
    calls->latest = call;
}

static inline void io_calls_end(struct io_calls *calls, const void *call)
{
    if (calls->latest == call) {
        calls->latest = NULL;
    }
}

#endif
