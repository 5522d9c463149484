#include "node/io/io_queue.h"

#include <string.h>

#include "base/check.h"
#include "base/limits.h"

#define KEEP_BYTES MIB /* of memory in each buffer, after a burst */

static void swap(struct buf *a, struct buf *b)
{
    struct buf other = *a;

    *a = *b;
    *b = other;
}

static void discard(struct buf *buf)
{
    explicit_bzero((void *)buf_slice(buf).ptr, buf_len(buf));
    buf_clear(buf);
    buf_trim(buf, KEEP_BYTES);
}

void io_queue_init(struct io_queue *queue)
{
    /* The producers bound the length: see io_channel.h. */
    *queue = (struct io_queue){.draft = BUF_SECRET(SIZE_MAX / 2),
                               .published = BUF_SECRET(SIZE_MAX / 2),
                               .batch = BUF_SECRET(SIZE_MAX / 2)};
    pthread_mutex_init(&queue->lock, NULL);
    pthread_cond_init(&queue->emptied, NULL);
}

void io_queue_close(struct io_queue *queue)
{
    buf_close(&queue->draft);
    buf_close(&queue->published);
    buf_close(&queue->batch);
    pthread_cond_destroy(&queue->emptied);
    pthread_mutex_destroy(&queue->lock);
}

uint8_t *io_queue_add(struct io_queue *queue, void *conn, uint32_t kind, size_t len)
{
    struct io_message message = {conn, kind, (uint32_t)len};
    uint8_t *room;

    CHECK(len <= UINT32_MAX);
    room = buf_reserve(&queue->draft, sizeof(message) + len);
    buf_commit(&queue->draft, sizeof(message) + len);
    return mempcpy(room, &message, sizeof(message));
}

bool io_queue_publish(struct io_queue *queue)
{
    struct slice draft = buf_slice(&queue->draft);
    bool was_empty;

    CHECK(draft.len > 0);
    pthread_mutex_lock(&queue->lock);
    was_empty = buf_len(&queue->published) == 0;
    if (was_empty) {
        swap(&queue->published, &queue->draft);
    } else {
        CHECK(buf_append(&queue->published, draft.ptr, draft.len) == 0);
    }
    atomic_store(&queue->n_published, buf_len(&queue->published));
    pthread_mutex_unlock(&queue->lock);
    if (!was_empty) {
        discard(&queue->draft);
    }
    return was_empty;
}

void io_queue_await_empty(struct io_queue *queue)
{
    pthread_mutex_lock(&queue->lock);
    while (buf_len(&queue->published) > 0 && !queue->is_released) {
        pthread_cond_wait(&queue->emptied, &queue->lock);
    }
    pthread_mutex_unlock(&queue->lock);
}

void io_queue_take(struct io_queue *queue,
                   void (*each)(void *owner, struct io_message message,
                                struct slice payload),
                   void *owner)
{
    struct slice rest;

    CHECK(buf_len(&queue->batch) == 0); /* not from inside each */
    if (io_queue_waiting(queue) == 0) {
        return;
    }
    pthread_mutex_lock(&queue->lock);
    swap(&queue->published, &queue->batch);
    atomic_store(&queue->n_published, 0);
    pthread_mutex_unlock(&queue->lock);
    pthread_cond_signal(&queue->emptied);

    for (rest = buf_slice(&queue->batch); rest.len > 0;) {
        struct io_message message;
        size_t size;

        memcpy(&message, rest.ptr, sizeof(message));
        size = sizeof(message) + message.len;
        each(owner, message, slice_of(rest.ptr + sizeof(message), message.len));
        rest = slice_of(rest.ptr + size, rest.len - size);
    }
    discard(&queue->batch);
}

void io_queue_release(struct io_queue *queue)
{
    pthread_mutex_lock(&queue->lock);
    queue->is_released = true;
    pthread_mutex_unlock(&queue->lock);
    pthread_cond_signal(&queue->emptied);
}
