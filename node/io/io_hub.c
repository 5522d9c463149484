/* Turns calls on a stream into commands for the I/O thread that has its socket, and that
 * worker's events into events of the stream. Only listening can fail. */
#include "node/io/io_hub.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "base/check.h"
#include "base/mem.h"
#include "node/io/io_worker.h"

struct worker {
    struct io_channel channel;
    size_t n_streams; /* that are not released yet */
};

struct io_hub {
    struct net net;
    struct net *below;
    const struct io_hub_hooks *hooks;
    void *owner;
    struct io_calls calls;
    size_t next; /* the worker that wins a tie */
    size_t n_workers;
    struct worker workers[];
};

struct listener {
    struct io_hub *hub;
    struct listener *below;
    enum net_security security;
    void (*accept)(void *owner, struct stream *stream);
    void *owner;
};

struct stream {
    struct io_hub *hub;
    struct stream *below; /* until it is attached */
    enum net_security security;
    struct worker *worker;
    struct io_conn *far;
    intptr_t socket;
    const struct stream_events *events; /* NULL once it is closed */
    void *owner;
    size_t unwritten; /* bytes on their way to the worker, before IO_FRAME */
    size_t backlog;   /* of the socket, as last reported */
    size_t received;  /* see io_stream_take_traffic */
    size_t sent;
    bool framed;
    bool above_low; /* drained is due */
    char *name;     /* in the client's certificate */
    bool has_key;
    struct net_key key;
    char address[ADDRESS_TEXT_MAX];
};

/* ---- commands ---- */

static void command(struct stream *s, enum io_command kind, const void *bytes, size_t len)
{
    uint8_t *room = io_queue_add(&s->worker->channel.commands, s->far, kind, len);

    if (len > 0) {
        memcpy(room, bytes, len);
    }
}

static struct worker *choose_worker(struct io_hub *hub)
{
    struct worker *best = &hub->workers[hub->next];

    hub->next = (hub->next + 1) % hub->n_workers;
    for (size_t i = 0; i < hub->n_workers; i++) {
        best = hub->workers[i].n_streams < best->n_streams ? &hub->workers[i] : best;
    }
    return best;
}

static void stream_attach(struct stream *s, const struct stream_events *events,
                          void *owner)
{
    struct io_hub *hub = s->hub;
    struct io_open open = {.near = s, .security = s->security};

    s->events = events;
    s->owner = owner;
    if (s->below == NULL) {
        return;
    }
    open.socket = s->socket = hub->hooks->detach(hub->owner, s->below);
    s->below = NULL;
    s->worker = choose_worker(hub);
    s->worker->n_streams++;
    s->far = io_conn_new();
    command(s, IO_OPEN, &open, sizeof(open));
}

/* Records do not count: the relayed wire accounts for the output in them. */
static size_t stream_backlog(struct stream *s)
{
    return s->unwritten + s->backlog;
}

static void stream_write(struct stream *s, struct slice bytes)
{
    command(s, IO_WRITE, bytes.ptr, bytes.len);
    if (!s->framed) {
        s->unwritten += bytes.len;
        s->above_low |= stream_backlog(s) >= STREAM_LOW;
    }
}

static bool stream_write_pieces(struct stream *s, const struct piece *pieces, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (s->framed && pieces[i].shared != NULL) {
            shared_hold(pieces[i].shared);
            command(s, IO_PIECE, &pieces[i], sizeof(pieces[i]));
        } else {
            stream_write(s, pieces[i].bytes);
        }
    }
    return true;
}

static void stream_pause(struct stream *s, bool paused)
{
    command(s, paused ? IO_PAUSE : IO_RESUME, NULL, 0);
}

static void stream_close(struct stream *s, bool abort)
{
    if (s->below != NULL) {
        s->hub->below->ops->close(s->below, abort);
        free(s);
        return;
    }
    s->events = NULL;
    command(s, abort ? IO_ABORT : IO_CLOSE, NULL, 0);
    if (s->hub->hooks->disown != NULL) {
        s->hub->hooks->disown(s->hub->owner);
    }
}

static const char *stream_peer_address(struct stream *s)
{
    return s->address;
}

static const char *stream_peer_name(struct stream *s)
{
    return s->name;
}

static const struct net_key *stream_peer_key(struct stream *s)
{
    return s->has_key ? &s->key : NULL;
}

static bool stream_peer_is_privileged(struct stream *s)
{
    const struct io_hub_hooks *hooks = s->hub->hooks;

    return hooks->peer_is_privileged != NULL && hooks->peer_is_privileged(s->socket);
}

void io_stream_frame(struct stream *s, const struct wire_limits *limits)
{
    struct wire_limits copy = *limits;

    CHECK(!s->framed);
    s->framed = true;
    copy.memory = NULL;
    copy.client = NULL;
    command(s, IO_FRAME, &copy, sizeof(copy));
}

void io_stream_unread(struct stream *s, struct slice bytes)
{
    CHECK(s->framed);
    command(s, IO_UNREAD, bytes.ptr, bytes.len);
}

void io_stream_take_traffic(struct stream *s, size_t *received, size_t *sent)
{
    *received = s->received;
    *sent = s->sent;
    s->received = 0;
    s->sent = 0;
}

/* ---- events ---- */

static void take_progress(struct stream *s, struct slice *payload)
{
    struct io_progress progress;

    memcpy(&progress, payload->ptr, sizeof(progress));
    *payload = slice_of(payload->ptr + sizeof(progress), payload->len - sizeof(progress));
    CHECK(progress.written <= s->unwritten);
    s->unwritten -= progress.written;
    s->backlog = progress.backlog;
    s->received += progress.received;
    s->sent += progress.sent;
    if (stream_backlog(s) >= STREAM_LOW) {
        s->above_low = true;
    } else if (s->above_low) {
        s->above_low = false;
        if (s->events->drained != NULL) {
            s->events->drained(s->owner);
        }
    }
}

/* Bytes that crossed IO_FRAME go back. The worker reads nothing before IO_HANDLED, so
 * they stay in order. */
static void take_bytes(struct stream *s, struct slice bytes)
{
    if (s->framed) {
        s->received += bytes.len;
        io_stream_unread(s, bytes);
    } else {
        s->events->received(s->owner, bytes);
    }
    if (s->events != NULL) {
        command(s, IO_HANDLED, NULL, 0);
    }
}

static void on_event(void *owner, struct io_message message, struct slice payload)
{
    struct stream *s = message.conn;

    if (s->events != NULL) {
        take_progress(s, &payload);
    }
    if (s->events == NULL) {
        if (message.kind == IO_RELEASED) {
            s->worker->n_streams--;
            free(s->name);
            free(s);
        }
    } else if (message.kind == IO_KEY) {
        memcpy(&s->key, payload.ptr, sizeof(s->key));
        s->has_key = true;
    } else if (message.kind == IO_NAMED) {
        s->name = mem_strdup((const char *)payload.ptr);
    } else if (message.kind == IO_BYTES) {
        take_bytes(s, payload);
    } else if (message.kind != IO_RECORDS) {
        s->events->ended(s->owner, message.kind == IO_BROKEN);
    } else if (s->framed) {
        s->events->received(s->owner, payload);
    }
}

/* ---- listening ---- */

static void on_accept(void *owner, struct stream *below)
{
    struct listener *listener = owner;
    struct stream *s = mem_zero(sizeof(*s));

    s->hub = listener->hub;
    s->below = below;
    s->security = listener->security;
    snprintf(s->address, sizeof(s->address), "%s",
             s->hub->below->ops->peer_address(below));
    listener->accept(listener->owner, s);
}

static int hub_listen(struct net *net, const char *address, enum net_security security,
                      void (*accept)(void *owner, struct stream *stream), void *owner,
                      struct listener **out, struct err *err)
{
    struct io_hub *hub = container_of(net, struct io_hub, net);
    struct listener *listener = mem_alloc(sizeof(*listener));
    int rc;

    *listener = (struct listener){hub, NULL, security, accept, owner};
    rc = hub->below->ops->listen(hub->below, address, NET_PLAIN, on_accept, listener,
                                 &listener->below, err);
    if (rc != 0) {
        free(listener);
        return rc;
    }
    *out = listener;
    return 0;
}

static void hub_unlisten(struct listener *listener)
{
    listener->hub->below->ops->unlisten(listener->below);
    free(listener);
}

static void hub_pause_accept(struct listener *listener, bool paused)
{
    listener->hub->below->ops->pause_accept(listener->below, paused);
}

static const struct net_ops hub_ops = {
    .listen = hub_listen,
    .unlisten = hub_unlisten,
    .pause_accept = hub_pause_accept,
    .attach = stream_attach,
    .write = stream_write,
    .write_pieces = stream_write_pieces,
    .backlog = stream_backlog,
    .pause = stream_pause,
    .close = stream_close,
    .peer_address = stream_peer_address,
    .peer_name = stream_peer_name,
    .peer_key = stream_peer_key,
    .peer_is_privileged = stream_peer_is_privileged,
};

/* ---- public ---- */

struct io_hub *io_hub_open(struct net *below, size_t n_workers,
                           const struct io_hub_hooks *hooks, void *owner)
{
    struct io_hub *hub = mem_zero(sizeof(*hub) + n_workers * sizeof(hub->workers[0]));

    CHECK(n_workers > 0);
    hub->net = (struct net){&hub_ops, below->n_streams_max};
    hub->below = below;
    hub->hooks = hooks;
    hub->owner = owner;
    hub->n_workers = n_workers;
    for (size_t i = 0; i < n_workers; i++) {
        io_queue_init(&hub->workers[i].channel.commands);
        io_queue_init(&hub->workers[i].channel.events);
    }
    return hub;
}

struct net *io_hub_net(struct io_hub *hub)
{
    return &hub->net;
}

struct io_channel *io_hub_channel(struct io_hub *hub, size_t worker)
{
    return &hub->workers[worker].channel;
}

struct io_calls *io_hub_calls(struct io_hub *hub)
{
    return &hub->calls;
}

void io_hub_receive(struct io_hub *hub, size_t worker)
{
    io_queue_take(&hub->workers[worker].channel.events, on_event, NULL);
}

bool io_hub_flush(struct io_hub *hub, size_t min_bytes)
{
    bool flushed = false;

    for (size_t i = 0; i < hub->n_workers; i++) {
        struct io_queue *commands = &hub->workers[i].channel.commands;
        size_t drafted = io_queue_drafted(commands);

        if (drafted > 0 && drafted >= min_bytes) {
            io_queue_publish(commands);
            hub->hooks->wake_worker(hub->owner, i);
            flushed = true;
        }
    }
    return flushed;
}

void io_hub_close(struct io_hub *hub)
{
    if (hub == NULL) {
        return;
    }
    for (size_t i = 0; i < hub->n_workers; i++) {
        io_hub_receive(hub, i);
        CHECK(hub->workers[i].n_streams == 0);
        io_queue_close(&hub->workers[i].channel.commands);
        io_queue_close(&hub->workers[i].channel.events);
    }
    free(hub);
}
