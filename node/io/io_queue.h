/* A queue of messages from one thread to another.
 *
 * The producer adds messages to a private draft and publishes them as one batch. The
 * consumer takes everything that was published. Each of these takes the lock once, and
 * usually only swaps buffers. Waking the consumer is up to the producer. Messages may
 * contain passwords, so they are wiped after use. Nothing can fail. */
#ifndef KVD_NODE_IO_IO_QUEUE_H
#define KVD_NODE_IO_IO_QUEUE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"

#define IO_CACHE_LINE 64

struct io_message {
    void *conn;    /* the consumer's object; the producer never follows it */
    uint32_t kind; /* see io_channel.h */
    uint32_t len;  /* of the payload */
};

/* All fields are private. */
struct io_queue {
    struct buf draft; /* the producer's */
    char apart[IO_CACHE_LINE];
    pthread_mutex_t lock;
    pthread_cond_t emptied;
    struct buf published;
    _Atomic size_t n_published; /* its length, to be read without the lock */
    bool is_released;
    char apart_too[IO_CACHE_LINE];
    struct buf batch; /* the consumer's */
};

void io_queue_init(struct io_queue *queue);
void io_queue_close(struct io_queue *queue);

/* ---- producer ---- */

/* Returns room for the payload, valid until the producer's next call. */
uint8_t *io_queue_add(struct io_queue *queue, void *conn, uint32_t kind, size_t len);

static inline size_t io_queue_drafted(const struct io_queue *queue)
{
    return buf_len(&queue->draft);
}

/* True if the consumer had taken everything before. */
bool io_queue_publish(struct io_queue *queue);

/* Blocks until the consumer has taken everything, or has called io_queue_release. */
void io_queue_await_empty(struct io_queue *queue);

/* Bytes that are published and not taken yet. Any thread. */
static inline size_t io_queue_waiting(const struct io_queue *queue)
{
    return atomic_load(&queue->n_published);
}

/* ---- consumer ---- */

/* Calls back for each published message, in order. The payload is borrowed. */
void io_queue_take(struct io_queue *queue,
                   void (*each)(void *owner, struct io_message message,
                                struct slice payload),
                   void *owner);

/* The producer never waits again. */
void io_queue_release(struct io_queue *queue);

#endif
