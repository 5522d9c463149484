#include "node/os/poller_uv.h"

#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/os/net_uv.h"
#include "node/os/stream_uv.h"

#define OWN_FILES     5  /* of a libuv loop: epoll, wake-up, signal pipe, one spare */
#define SPARE_SOCKETS 32 /* that lingering streams leave to new connections */

struct poller_uv {
    struct env env;
    uv_loop_t loop;
    uv_async_t wake;
    struct net_uv *net;
    int fd;     /* readable when the loop has something to do */
    bool woken; /* by env */

    /* The event loop's. */
    uv_async_t wake_loop;
    uv_poll_t watch;
    unsigned n_handles; /* of these two, not closed yet */
    bool is_ready;
};

static uint64_t mono_ns(struct env *env)
{
    return uv_hrtime();
}

static void wake(struct env *env)
{
    container_of(env, struct poller_uv, env)->woken = true;
}

static const struct env_ops poller_ops = {.mono_ns = mono_ns, .wake = wake};

/* Ending the wait was all that was needed. */
static void on_woken(uv_async_t *async)
{
}

int poller_uv_open(struct poller_uv **out, struct env_uv *uv, struct err *err)
{
    struct net_uv *first = container_of(env_uv_plain_net(uv), struct net_uv, net);
    struct poller_uv *poller = mem_zero(sizeof(*poller));
    int rc = first->net.n_streams_max > 2 * OWN_FILES ? uv_loop_init(&poller->loop)
                                                      : UV_EMFILE;

    if (rc != 0) {
        free(poller);
        return err_set(err, ERR_IO, "prepare an event loop: %s", uv_strerror(rc));
    }
    first->net.n_streams_max -= OWN_FILES;
    poller->net = net_uv_open_beside(&poller->loop, first);
    poller->env = (struct env){.ops = &poller_ops, .net = net_uv_net(poller->net)};
    poller->fd = uv_backend_fd(&poller->loop);
    CHECK(uv_async_init(&poller->loop, &poller->wake, on_woken) == 0);
    CHECK(uv_async_init(first->loop, &poller->wake_loop, on_woken) == 0);
    CHECK(uv_poll_init(first->loop, &poller->watch, poller->fd) == 0);
    poller->wake_loop.data = poller;
    poller->watch.data = poller;
    poller->n_handles = 2;
    uv_run(&poller->loop, UV_RUN_NOWAIT); /* registers the wake-up with the kernel */
    *out = poller;
    return 0;
}

struct env *poller_uv_env(struct poller_uv *poller)
{
    return &poller->env;
}

int poller_uv_detach(struct stream *stream)
{
    return stream_uv_detach(stream);
}

struct stream *poller_uv_adopt(struct poller_uv *poller, int fd)
{
    return fd >= 0 ? stream_uv_adopt(poller->net, fd) : NULL;
}

void poller_uv_disown(struct poller_uv *poller)
{
    stream_uv_disown(poller->net->first);
}

bool poller_uv_lacks_sockets(const struct poller_uv *poller)
{
    const struct net_uv *first = poller->net->first;
    size_t max = first->net.n_streams_max;

    return first->n_streams + u64_min(SPARE_SOCKETS, max / 4) >= max;
}

void poller_uv_run(struct poller_uv *poller)
{
    poller->woken = false;
    uv_run(&poller->loop, UV_RUN_NOWAIT);
    net_uv_tick(poller->net, env_mono_ms(&poller->env));
    while (poller_uv_lacks_sockets(poller) && stream_uv_make_room(poller->net)) {
    }
}

/* libuv's timeout is also 0 while the kernel does not know yet what to watch. */
uint64_t poller_uv_deadline_ms(const struct poller_uv *poller)
{
    if (poller->woken || uv_backend_timeout(&poller->loop) == 0 ||
        (!net_uv_flushed(poller->net) && poller_uv_lacks_sockets(poller))) {
        return 0;
    }
    return net_uv_deadline_ms(poller->net);
}

bool poller_uv_flushed(const struct poller_uv *poller)
{
    return net_uv_flushed(poller->net);
}

void poller_uv_wait(struct poller_uv *poller, uint64_t deadline_ms)
{
    struct pollfd readable = {.fd = poller->fd, .events = POLLIN};
    uint64_t now_ms = uv_hrtime() / 1000000;

    if (deadline_ms > now_ms) {
        poll(&readable, 1,
             deadline_ms - now_ms < INT_MAX ? (int)(deadline_ms - now_ms) : -1);
    }
}

void poller_uv_wake(struct poller_uv *poller)
{
    uv_async_send(&poller->wake);
}

void poller_uv_wake_loop(struct poller_uv *poller)
{
    uv_async_send(&poller->wake_loop);
}

static void on_readable(uv_poll_t *watch, int rc, int events)
{
    ((struct poller_uv *)watch->data)->is_ready = true;
}

void poller_uv_watch(struct poller_uv *poller, bool watched)
{
    if (watched) {
        CHECK(uv_poll_start(&poller->watch, UV_READABLE, on_readable) == 0);
    } else {
        uv_poll_stop(&poller->watch);
    }
}

bool poller_uv_is_ready(struct poller_uv *poller)
{
    bool is_ready = poller->is_ready;

    poller->is_ready = false;
    return is_ready;
}

static void on_closed(uv_handle_t *closed)
{
    struct poller_uv *poller = closed->data;

    if (--poller->n_handles == 0) {
        free(poller);
    }
}

void poller_uv_close(struct poller_uv *poller)
{
    if (poller == NULL) {
        return;
    }
    uv_close((uv_handle_t *)&poller->watch, on_closed);
    uv_close((uv_handle_t *)&poller->wake_loop, on_closed);
    net_uv_close(poller->net);
    uv_close((uv_handle_t *)&poller->wake, NULL);
    uv_run(&poller->loop, UV_RUN_DEFAULT);
    net_uv_free(poller->net);
    CHECK(uv_loop_close(&poller->loop) == 0);
}
