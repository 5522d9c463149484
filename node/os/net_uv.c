/* The table of struct net on libuv, and what its streams and listeners need once an
 * iteration. Nothing here can fail. */
#include "node/os/net_uv.h"

#include <stdlib.h>
#include <sys/resource.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "node/os/dial_uv.h"
#include "node/os/listen_uv.h"
#include "node/os/stream_uv.h"

static const struct net_ops net_uv_ops = {
    .listen = listen_uv_open,
    .unlisten = listen_uv_close,
    .pause_accept = listen_uv_pause,
    .connect = dial_uv_connect,
    .attach = stream_uv_attach,
    .write = stream_uv_write,
    .write_pieces = stream_uv_write_pieces,
    .backlog = stream_uv_backlog,
    .pause = stream_uv_pause,
    .close = stream_uv_close,
    .peer_address = stream_uv_peer_address,
    .round_trip_us = stream_uv_round_trip_us,
    .peer_is_privileged = stream_uv_peer_is_privileged,
    .trouble = stream_uv_trouble,
};

/* What the limit of open files leaves to sockets. */
static size_t streams_allowed(void)
{
    struct rlimit files;

    CHECK(getrlimit(RLIMIT_NOFILE, &files) == 0);
    return files.rlim_cur < 2 * LIMIT_FILES ? files.rlim_cur / 2
                                            : files.rlim_cur - LIMIT_FILES;
}

struct net_uv *net_uv_open(uv_loop_t *loop)
{
    struct net_uv *net = mem_zero(sizeof(*net));

    net->net = (struct net){&net_uv_ops, streams_allowed()};
    net->loop = loop;
    net->first = net;
    net->input = mem_alloc(NET_UV_INPUT_BYTES);
    list_init(&net->streams);
    list_init(&net->telling);
    list_init(&net->lingering);
    list_init(&net->sending);
    list_init(&net->listeners);
    list_init(&net->dials);
    return net;
}

struct net_uv *net_uv_open_beside(uv_loop_t *loop, struct net_uv *first)
{
    struct net_uv *net = net_uv_open(loop);

    net->first = first;
    return net;
}

struct net *net_uv_net(struct net_uv *net)
{
    return &net->net;
}

void net_uv_tick(struct net_uv *net, uint64_t now_ms)
{
    struct list telling;

    dial_uv_step(net, now_ms);
    list_init(&telling);
    list_splice_tail(&telling, &net->telling);
    while (!list_empty(&telling)) {
        stream_uv_tell(stream_uv_of_telling(telling.next));
    }
    stream_uv_end_lingering(net, now_ms);
    listen_uv_resume(net, now_ms);
}

uint64_t net_uv_deadline_ms(const struct net_uv *net)
{
    uint64_t linger_ms = stream_uv_linger_deadline_ms(net);
    uint64_t listen_ms = listen_uv_deadline_ms(net);
    uint64_t dial_ms = dial_uv_deadline_ms(net);
    uint64_t due_ms = linger_ms < listen_ms ? linger_ms : listen_ms;

    if (!list_empty(&net->telling)) {
        return 0;
    }
    return dial_ms < due_ms ? dial_ms : due_ms;
}

bool net_uv_flushed(const struct net_uv *net)
{
    return list_empty(&net->lingering) && list_empty(&net->sending);
}

void net_uv_close(struct net_uv *net)
{
    LIST_FOREACH_SAFE (item, &net->listeners) {
        listen_uv_close(listen_uv_of(item));
    }
    LIST_FOREACH (item, &net->streams) {
        stream_uv_abandon(stream_uv_of(item));
    }
}

void net_uv_free(struct net_uv *net)
{
    CHECK(list_empty(&net->streams));
    free(net->input);
    free(net);
}
