/* The connections of one I/O thread: their sockets, TLS and HTTP/2.
 *
 * A worker knows nothing of threads. Its driver lets the net deliver events, then calls
 * io_worker_turn. Any thread may be the driver, one at a time. Failures concern single
 * connections and are reported to the loop. */
#ifndef KVD_NODE_IO_IO_WORKER_H
#define KVD_NODE_IO_IO_WORKER_H

#include "node/io/io_channel.h"

struct io_worker;
struct io_conn;

struct io_worker_hooks {
    /* A stream of env->net for a detached socket. NULL: that failed. */
    struct stream *(*adopt)(void *owner, intptr_t socket, enum net_security security);
    /* Events are waiting for io_hub_receive. */
    void (*wake_loop)(void *owner);
    /* Returns once the loop has taken the events. */
    void (*await_loop)(void *owner);
};

struct io_worker *io_worker_open(struct io_channel *channel, struct env *env,
                                 const struct io_worker_hooks *hooks, void *owner);

/* Obeys the loop's commands, writes to the sockets, and publishes events. */
void io_worker_turn(struct io_worker *worker);

/* When the next turn is due even without commands or input. */
uint64_t io_worker_deadline_ms(const struct io_worker *worker);

/* The loop must have closed all connections, and a turn must have followed. */
void io_worker_close(struct io_worker *worker);

/* For the hub, on any thread: the object that IO_OPEN gives to a worker. */
struct io_conn *io_conn_new(void);

#endif
