#include "cli/console/relay_watch.h"

#include <sys/eventfd.h>

#include "api/status.h"
#include "base/limits.h"

static int push(struct buf *queue, struct slice message)
{
    if (buf_reserve(queue, sizeof(message.len) + message.len) == NULL) {
        return ERR_TOO_BIG;
    }
    buf_append(queue, &message.len, sizeof(message.len));
    return buf_append(queue, message.ptr, message.len);
}

static bool next_message(struct slice *rest, struct slice *message)
{
    size_t len;

    if (rest->len == 0) {
        return false;
    }
    memcpy(&len, rest->ptr, sizeof(len));
    *message = slice_of(rest->ptr + sizeof(len), len);
    *rest = slice_of(message->ptr + len, rest->len - sizeof(len) - len);
    return true;
}

/* ---- on the I/O thread ---- */

static void on_opened(struct feed *feed)
{
    struct relay_watch *watch = container_of(feed, struct relay_watch, feed);
    struct slice rest = buf_slice(&watch->requests);
    struct slice request;

    while (next_message(&rest, &request)) {
        feed_send(feed, request);
    }
}

static void on_ended(struct feed *feed, int grpc_code, const struct err *why)
{
    struct relay_watch *watch = container_of(feed, struct relay_watch, feed);

    feed_stop(feed);
    watch->grpc_code = grpc_code;
    watch->why = *why;
    eventfd_write(watch->wake_fd, 1);
}

static void on_lost(struct feed *feed, const struct err *why)
{
    on_ended(feed, GRPC_UNAVAILABLE, why);
}

static void end_overflow(struct relay_watch *watch)
{
    on_ended(&watch->feed, GRPC_RESOURCE_EXHAUSTED,
             &(struct err){.text = "the watch response is too large"});
}

static void on_message(struct feed *feed, struct slice bytes)
{
    struct relay_watch *watch = container_of(feed, struct relay_watch, feed);

    if (push(&watch->responses, bytes) != 0) {
        end_overflow(watch);
        return;
    }
    feed_pause(feed, true);
    eventfd_write(watch->wake_fd, 1);
}

static void start(void *arg)
{
    static const struct feed_events events = {on_opened, on_message, on_lost, on_ended};
    struct relay_watch *watch = arg;

    feed_start(&watch->feed, watch->io, "/etcdserverpb.Watch/Watch", "Watch", &events);
}

/* The connection's thread waits in io_run, so its call can be used here. */
static void deliver(void *arg)
{
    struct relay_watch *watch = arg;
    struct slice rest = buf_slice(&watch->responses);
    struct slice response;

    while (next_message(&rest, &response)) {
        if (wire_send(watch->call, response) != 0) {
            end_overflow(watch);
            break;
        }
    }
    buf_clear(&watch->responses);
    feed_pause(&watch->feed, false);
    if (watch->grpc_code != GRPC_OK) {
        wire_finish(watch->call, watch->grpc_code, watch->why.text);
    }
}

static void stop(void *feed)
{
    feed_stop(feed);
}

/* ---- on the connection's thread ---- */

void relay_watch_init(struct relay_watch *watch, struct io *io, int wake_fd)
{
    *watch = (struct relay_watch){.io = io,
                                  .wake_fd = wake_fd,
                                  .requests = BUF_INIT(LIMIT_CLIENT_SEND),
                                  .responses = BUF_INIT(LIMIT_RESPONSE_BYTES)};
}

int relay_watch_add(struct relay_watch *watch, struct slice request)
{
    return push(&watch->requests, request);
}

void relay_watch_start(struct relay_watch *watch, struct wire_call *call)
{
    watch->call = call;
    io_run(watch->io, start, watch);
}

void relay_watch_deliver(struct relay_watch *watch)
{
    if (watch->call != NULL) {
        io_run(watch->io, deliver, watch);
    }
}

void relay_watch_stop(struct relay_watch *watch)
{
    if (watch->call != NULL) {
        io_run(watch->io, stop, &watch->feed);
    }
    buf_close(&watch->requests);
    buf_close(&watch->responses);
    relay_watch_init(watch, watch->io, watch->wake_fd);
}
