/* TCP and Unix socket connections. uv_tcp_open accepts any stream socket, and the TCP
 * options have no effect on a Unix socket.
 *
 * Happy path: an accepted stream is attached, or a dialed one is told as opened; what
 * arrives goes to received out of the shared buffer; stream_uv_write tries the socket
 * first and queues a copy of what it does not take; stream_uv_close sends what is queued,
 * shuts the sending side, drops input until the peer has ended too (a socket closed with
 * unread input would send a reset, and the peer might lose our last words), and closes.
 * A peer that is still reading gets as much time as it would on an open connection.
 * What can fail: the peer or the network, told once as ended. Whatever fails inside a
 * call is told from the tick. */
#include "node/os/stream_uv.h"

#include <fcntl.h>
#include <linux/sockios.h>
#include <malloc.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/os/dial_uv.h"
#include "node/os/local_client.h"

#define KEEPALIVE_SECONDS 30
#define WRITE_PIECES      512        /* in one system call */
#define HELD_SHARE        8          /* a smaller part of a shared block is copied */
#define SENDING_BYTES     (64 * MIB) /* of all backlogs, after LIMIT_LINGER_MS */

static const unsigned stream_next[STREAM_NSTATES] = {
    [STREAM_DIALING] = 1u << STREAM_OPEN | 1u << STREAM_ENDED | 1u << STREAM_CLOSING,
    [STREAM_OPEN] = 1u << STREAM_ENDED | 1u << STREAM_LINGERING | 1u << STREAM_CLOSING,
    [STREAM_ENDED] = 1u << STREAM_LINGERING | 1u << STREAM_CLOSING,
    [STREAM_LINGERING] = 1u << STREAM_CLOSING,
    [STREAM_CLOSING] = 0,
};

struct stream_write {
    uv_write_t req;
    struct stream *stream;
    size_t n_held;
    struct shared *held[]; /* followed by the copies of borrowed pieces */
};

static void stream_move(struct stream *s, enum stream_state to)
{
    CHECK(stream_next[s->state] & 1u << to);
    s->state = to;
}

static struct stream *stream_new(struct net_uv *net, enum stream_state state)
{
    struct stream *s = mem_zero(sizeof(*s));

    CHECK(uv_tcp_init(net->loop, &s->tcp) == 0);
    s->net = net;
    s->state = state;
    list_add_tail(&net->streams, &s->link);
    list_init(&s->telling);
    list_init(&s->lingering);
    net->first->n_streams++;
    net->n_in_use++;
    return s;
}

static void on_closed(uv_handle_t *tcp)
{
    struct stream *s = container_of(tcp, struct stream, tcp);

    list_del(&s->link);
    free(s->why);
    free(s);
}

/* Of a stream whose owner is gone. */
static void stream_end(struct stream *s, bool reset)
{
    bool was_open = s->state == STREAM_OPEN;

    stream_move(s, STREAM_CLOSING);
    s->net->first->n_streams--;
    s->net->n_in_use--;
    s->net->first->sending_bytes -= s->charged;
    list_del(&s->telling);
    list_del(&s->lingering);
    dial_uv_cancel(s);
    if (!reset || !was_open || uv_tcp_close_reset(&s->tcp, on_closed) != 0) {
        uv_close((uv_handle_t *)&s->tcp, on_closed);
    }
}

/* A failure that may have been noticed inside a call. */
static void stream_break(struct stream *s)
{
    bool was_writable = s->writable;

    s->writable = false;
    if (s->state == STREAM_OPEN) {
        stream_move(s, STREAM_ENDED);
        uv_read_stop((uv_stream_t *)&s->tcp);
        list_add_tail(&s->net->telling, &s->telling);
    } else if (s->state == STREAM_ENDED && was_writable) {
        list_add_tail(&s->net->telling, &s->telling); /* once more, and worse */
    } else if (s->state == STREAM_LINGERING) {
        stream_end(s, false);
    }
}

/* ---- input ---- */

static void on_alloc(uv_handle_t *tcp, size_t suggested, uv_buf_t *out)
{
    struct stream *s = container_of(tcp, struct stream, tcp);

    (void)suggested;
    *out = uv_buf_init((char *)s->net->input, NET_UV_INPUT_BYTES);
}

static void on_end_of_input(struct stream *s, bool reset)
{
    uv_read_stop((uv_stream_t *)&s->tcp);
    s->peer_ended = true;
    s->writable = s->writable && !reset;
    if (s->state == STREAM_OPEN) {
        stream_move(s, STREAM_ENDED);
        s->events->ended(s->owner, reset); /* s may be closed now */
    } else if (s->state == STREAM_LINGERING && (reset || s->shut)) {
        stream_end(s, false);
    }
}

static void on_read(uv_stream_t *tcp, ssize_t n, const uv_buf_t *buf)
{
    struct stream *s = container_of((uv_tcp_t *)tcp, struct stream, tcp);

    if (n < 0) {
        on_end_of_input(s, n != UV_EOF);
        return;
    }
    if (n > 0 && s->state == STREAM_OPEN) {
        s->events->received(s->owner, slice_of(buf->base, (size_t)n)); /* s may be gone */
    }
    explicit_bzero(buf->base, (size_t)n); /* there may have been a password in it */
}

static void stream_read(struct stream *s)
{
    int rc = uv_read_start((uv_stream_t *)&s->tcp, on_alloc, on_read);

    CHECK(rc == 0 || rc == UV_EALREADY);
}

/* ---- beginning ---- */

/* A host that is gone says nothing: the kernel asks for a sign of life, and gives up when
 * none comes or what was sent is not taken. Left to itself it would wait for a quarter of
 * an hour. */
static void stream_set_options(struct stream *s)
{
    int interval_s = KEEPALIVE_SECONDS;
    unsigned patience_ms = LIMIT_STALLED_MS;
    int fd;

    uv_tcp_nodelay(&s->tcp, 1);
    uv_tcp_keepalive(&s->tcp, 1, KEEPALIVE_SECONDS);
    if (uv_fileno((uv_handle_t *)&s->tcp, &fd) == 0) {
        setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
        setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &patience_ms, sizeof(patience_ms));
    }
    s->writable = true;
}

struct stream *stream_uv_accepted(struct net_uv *net, int fd, const struct sockaddr *peer)
{
    struct stream *s = stream_new(net, STREAM_OPEN);

    if (uv_tcp_open(&s->tcp, fd) != 0) {
        close(fd);
        stream_end(s, false);
        return NULL;
    }
    stream_set_options(s);
    address_format(s->address, peer);
    return s;
}

/* libuv cannot give a descriptor back, so it closes the original. */
int stream_uv_detach(struct stream *s)
{
    uv_os_fd_t own;
    int fd;

    CHECK(s->state == STREAM_OPEN && s->events == NULL);
    CHECK(uv_fileno((uv_handle_t *)&s->tcp, &own) == 0);
    fd = fcntl(own, F_DUPFD_CLOEXEC, 0);
    s->net->first->n_streams += fd >= 0;
    s->net->n_in_use++;
    stream_end(s, fd < 0);
    return fd;
}

struct stream *stream_uv_adopt(struct net_uv *net, int fd)
{
    struct sockaddr_storage peer = {.ss_family = AF_INET};
    socklen_t len = sizeof(peer);

    getpeername(fd, (struct sockaddr *)&peer, &len);
    net->first->n_streams--;
    return stream_uv_accepted(net, fd, (struct sockaddr *)&peer);
}

void stream_uv_disown(struct net_uv *first)
{
    first->n_in_use--;
}

struct stream *stream_uv_dialing(struct net_uv *net, const struct stream_events *events,
                                 void *owner)
{
    struct stream *s = stream_new(net, STREAM_DIALING);

    s->events = events;
    s->owner = owner;
    return s;
}

void stream_uv_connected(struct stream *s, int fd)
{
    struct sockaddr_storage peer = {.ss_family = AF_INET};
    socklen_t len = sizeof(peer);

    if (uv_tcp_open(&s->tcp, fd) != 0) {
        close(fd);
        stream_uv_failed(s, false);
        return;
    }
    getpeername(fd, (struct sockaddr *)&peer, &len);
    address_format(s->address, (struct sockaddr *)&peer);
    list_add_tail(&s->net->telling, &s->telling);
}

void stream_uv_failed(struct stream *s, bool refused)
{
    stream_move(s, STREAM_ENDED);
    s->failed = true;
    s->refused = refused;
    list_add_tail(&s->net->telling, &s->telling);
}

void stream_uv_attach(struct stream *s, const struct stream_events *events, void *owner)
{
    CHECK(s->state == STREAM_OPEN || (s->state == STREAM_ENDED && s->events != NULL));
    s->events = events;
    s->owner = owner;
    if (s->state == STREAM_OPEN && !s->paused) {
        stream_read(s);
    }
}

/* ---- output ---- */

static void free_write(struct stream_write *write)
{
    for (size_t i = 0; i < write->n_held; i++) {
        shared_drop(write->held[i]);
    }
    free(write);
}

static void on_written(uv_write_t *req, int rc)
{
    struct stream_write *write = container_of(req, struct stream_write, req);
    struct stream *s = write->stream;

    free_write(write);
    if (rc != 0) {
        if (rc != UV_ECANCELED) {
            stream_break(s);
        }
        return;
    }
    if (s->above_low && s->state == STREAM_OPEN && stream_uv_backlog(s) < STREAM_LOW) {
        s->above_low = false;
        if (s->events->drained != NULL) {
            s->events->drained(s->owner);
        }
    }
}

/* The backlog counts only the bytes to send, but a hold keeps the whole block. */
static bool is_worth_holding(const struct piece *piece, size_t len)
{
    return piece->shared != NULL && len >= malloc_usable_size(piece->shared) / HELD_SHARE;
}

/* bufs are what is left of the pieces. */
static void stream_queue(struct stream *s, const struct piece *pieces, uv_buf_t *bufs,
                         size_t n)
{
    struct stream_write *write;
    size_t borrowed = 0;
    size_t bytes = 0;
    char *copy;

    for (size_t i = 0; i < n; i++) {
        borrowed += is_worth_holding(&pieces[i], bufs[i].len) ? 0 : bufs[i].len;
        bytes += bufs[i].len;
    }
    if (bytes > LIMIT_STREAM_BACKLOG - stream_uv_backlog(s)) {
        stream_break(s);
        return;
    }
    write = mem_alloc(sizeof(*write) + n * sizeof(struct shared *) + borrowed);
    write->stream = s;
    write->n_held = 0;
    copy = (char *)&write->held[n];
    for (size_t i = 0; i < n; i++) {
        if (is_worth_holding(&pieces[i], bufs[i].len)) {
            write->held[write->n_held++] = shared_hold(pieces[i].shared);
        } else {
            bufs[i].base = memcpy(copy, bufs[i].base, bufs[i].len);
            copy += bufs[i].len;
        }
    }
    if (uv_write(&write->req, (uv_stream_t *)&s->tcp, bufs, (unsigned)n, on_written) !=
        0) {
        free_write(write);
        stream_break(s);
        return;
    }
    s->above_low = s->above_low || stream_uv_backlog(s) >= STREAM_LOW;
}

static void write_some(struct stream *s, const struct piece *pieces, size_t n)
{
    uv_buf_t bufs[WRITE_PIECES];
    size_t first = 0;
    size_t sent = 0;

    for (size_t i = 0; i < n; i++) {
        bufs[i] = uv_buf_init((char *)pieces[i].bytes.ptr, (unsigned)pieces[i].bytes.len);
    }
    if (stream_uv_backlog(s) == 0) {
        int rc = uv_try_write((uv_stream_t *)&s->tcp, bufs, (unsigned)n);

        if (rc < 0 && rc != UV_EAGAIN) {
            stream_break(s);
            return;
        }
        sent = rc > 0 ? (size_t)rc : 0;
    }
    for (; first < n && sent >= bufs[first].len; first++) {
        sent -= bufs[first].len;
    }
    if (first < n) {
        bufs[first].base += sent;
        bufs[first].len -= sent;
        stream_queue(s, pieces + first, bufs + first, n - first);
    }
}

bool stream_uv_write_pieces(struct stream *s, const struct piece *pieces, size_t n)
{
    CHECK(s->state == STREAM_OPEN || s->state == STREAM_ENDED);
    for (size_t i = 0; i < n && s->writable; i += WRITE_PIECES) {
        write_some(s, pieces + i, n - i < WRITE_PIECES ? n - i : WRITE_PIECES);
    }
    return true;
}

void stream_uv_write(struct stream *s, struct slice bytes)
{
    stream_uv_write_pieces(s, &(struct piece){.bytes = bytes}, bytes.len > 0);
}

size_t stream_uv_backlog(struct stream *s)
{
    return uv_stream_get_write_queue_size((uv_stream_t *)&s->tcp);
}

void stream_uv_pause(struct stream *s, bool paused)
{
    s->paused = paused;
    if (s->state != STREAM_OPEN || s->events == NULL) {
        return;
    }
    if (paused) {
        uv_read_stop((uv_stream_t *)&s->tcp);
    } else {
        stream_read(s);
    }
}

const char *stream_uv_peer_address(struct stream *s)
{
    return s->address;
}

uint32_t stream_uv_round_trip_us(struct stream *s)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    uv_os_fd_t fd;

    return uv_fileno((uv_handle_t *)&s->tcp, &fd) == 0 &&
                   getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0
               ? info.tcpi_rtt
               : 0;
}

bool stream_uv_peer_is_privileged(struct stream *s)
{
    uv_os_fd_t fd;

    return uv_fileno((uv_handle_t *)&s->tcp, &fd) == 0 && local_client_is_privileged(fd);
}

const char *stream_uv_trouble(struct stream *s)
{
    return s->why;
}

/* ---- telling from the tick ---- */

struct stream *stream_uv_of(struct list *link)
{
    return container_of(link, struct stream, link);
}

struct stream *stream_uv_of_telling(struct list *telling)
{
    return container_of(telling, struct stream, telling);
}

void stream_uv_tell(struct stream *s)
{
    list_del(&s->telling);
    if (s->state == STREAM_DIALING) {
        stream_move(s, STREAM_OPEN);
        stream_set_options(s);
        if (!s->paused) {
            stream_read(s);
        }
        s->events->opened(s->owner, 0, false);
        return;
    }
    CHECK(s->state == STREAM_ENDED);
    if (s->failed) {
        s->events->opened(s->owner, ERR_NETWORK, s->refused);
    } else if (s->events != NULL) {
        s->events->ended(s->owner, true);
    }
}

/* ---- end ---- */

static void on_shut(uv_shutdown_t *req, int rc)
{
    struct stream *s = container_of(req, struct stream, shutdown);

    if (s->state != STREAM_LINGERING) {
        return;
    }
    s->shut = true;
    if (rc != 0 || s->peer_ended) {
        stream_end(s, false);
    } else {
        stream_read(s);
    }
}

/* The kernel's part matters too: after close, any input makes it discard that part. */
static size_t count_unsent(struct stream *s)
{
    int queued = 0;
    uv_os_fd_t fd;

    if (uv_fileno((uv_handle_t *)&s->tcp, &fd) != 0 ||
        ioctl(fd, SIOCOUTQ, &queued) != 0) {
        queued = 0;
    }
    return stream_uv_backlog(s) + (size_t)queued;
}

static void linger(struct stream *s, struct list *list, uint64_t now_ms)
{
    s->linger_until_ms = now_ms + LIMIT_LINGER_MS;
    list_del(&s->lingering);
    list_add_tail(list, &s->lingering);
}

/* Charges the backlog. A stalled peer gets less time once that memory is scarce. */
static bool may_keep_sending(struct stream *s, uint64_t now_ms)
{
    struct net_uv *first = s->net->first;
    size_t unsent = count_unsent(s);
    size_t backlog = stream_uv_backlog(s);
    size_t change = backlog - s->charged;
    size_t total = atomic_fetch_add(&first->sending_bytes, change) + change;

    s->charged = backlog;
    if (unsent != s->unsent) {
        s->unsent = unsent;
        s->moved_ms = now_ms;
    }
    return unsent > 0 && (backlog == 0 || total <= SENDING_BYTES) &&
           now_ms < s->moved_ms +
                        (total > SENDING_BYTES / 2 ? LIMIT_HOARD_MS : LIMIT_STALLED_MS);
}

/* An orderly end would make a response without a length look complete. */
static void stop_lingering(struct stream *s)
{
    const struct linger reset = {.l_onoff = 1};
    uv_os_fd_t fd;

    if (stream_uv_backlog(s) > 0 && uv_fileno((uv_handle_t *)&s->tcp, &fd) == 0) {
        setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
    }
    stream_end(s, false);
}

void stream_uv_close(struct stream *s, bool abort)
{
    CHECK(s->state < STREAM_LINGERING);
    s->events = NULL;
    s->owner = NULL;
    if (abort || !s->writable) {
        stream_end(s, abort);
        return;
    }
    stream_move(s, STREAM_LINGERING);
    s->moved_ms = uv_hrtime() / 1000000;
    linger(s, stream_uv_backlog(s) > 0 ? &s->net->sending : &s->net->lingering,
           s->moved_ms);
    if (uv_shutdown(&s->shutdown, (uv_stream_t *)&s->tcp, on_shut) != 0) {
        stream_end(s, false);
    }
}

static struct stream *first_of(const struct list *list)
{
    return container_of(list->next, struct stream, lingering);
}

static uint64_t due_ms(const struct list *list)
{
    return list_empty(list) ? UINT64_MAX : first_of(list)->linger_until_ms;
}

void stream_uv_end_lingering(struct net_uv *net, uint64_t now_ms)
{
    while (stream_uv_linger_deadline_ms(net) <= now_ms) {
        struct stream *s =
            first_of(due_ms(&net->lingering) <= now_ms ? &net->lingering : &net->sending);

        if (may_keep_sending(s, now_ms)) {
            linger(s, &net->sending, now_ms);
        } else {
            stop_lingering(s);
        }
    }
}

bool stream_uv_make_room(struct net_uv *net)
{
    const struct list *list =
        list_empty(&net->lingering) ? &net->sending : &net->lingering;

    if (list_empty(list)) {
        return false;
    }
    stop_lingering(first_of(list));
    return true;
}

uint64_t stream_uv_linger_deadline_ms(const struct net_uv *net)
{
    return u64_min(due_ms(&net->lingering), due_ms(&net->sending));
}

void stream_uv_abandon(struct stream *s)
{
    if (s->state == STREAM_LINGERING) {
        stop_lingering(s);
    } else if (s->state != STREAM_CLOSING) {
        stream_end(s, true);
    }
}
