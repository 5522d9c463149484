/* Listening sockets.
 *
 * Happy path: listen_uv_open binds one for each address of the host, as localhost has
 * two; while the listener is not paused libuv says when connections wait, and up to
 * LIMIT_ACCEPTS of them are taken and handed over. libuv's
 * own uv_listen is not used: it cannot be paused, and without descriptors left it drops
 * waiting connections. What can fail: binding (said with what to do); accepting for want
 * of file descriptors or memory: then the listener rests, connections wait in the kernel,
 * and it tries again a moment later. */
#include "node/os/listen_uv.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "base/address.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/lookup.h"
#include "base/mem.h"
#include "node/os/net_uv.h"
#include "node/os/stream_uv.h"
#include "node/os/unix_socket.h"

#define REST_MS        200   /* without descriptors, until the next attempt */
#define CLOSING_MS     2     /* the same, while I/O threads are closing sockets */
#define REST_LOG_MS    60000 /* the trouble is logged at most so often */
#define LISTEN_WAITING 4096  /* connections that wait in the kernel */
#define ADDRESSES_MAX  8     /* of one host */

struct socket {
    uv_poll_t poll;
    struct listener *listener;
    int fd;
};

struct listener {
    struct socket sockets[ADDRESSES_MAX];
    size_t n_sockets; /* that are not closed yet */
    struct unix_socket file;
    struct net_uv *net;
    struct list link; /* in net->listeners */
    void (*accept)(void *owner, struct stream *stream);
    void *owner;
    bool paused;             /* by the owner */
    uint64_t rest_until_ms;  /* 0: not resting */
    uint64_t rest_logged_ms; /* 0: never */
    char address[ADDRESS_HOST_MAX + 8];
};

static void on_readable(uv_poll_t *poll, int rc, int events);

static uint64_t now_of(void)
{
    return uv_hrtime() / 1000000;
}

static void listener_watch(struct listener *listener)
{
    for (size_t i = 0; i < listener->n_sockets; i++) {
        uv_poll_t *poll = &listener->sockets[i].poll;

        if (listener->paused || listener->rest_until_ms != 0) {
            uv_poll_stop(poll);
        } else {
            CHECK(uv_poll_start(poll, UV_READABLE, on_readable) == 0);
        }
    }
}

/* ---- accepting ---- */

static void listener_wait(struct listener *listener, uint64_t until_ms)
{
    listener->rest_until_ms = until_ms;
    listener_watch(listener);
}

static void listener_rest(struct listener *listener, const char *why)
{
    uint64_t now_ms = now_of();

    listener_wait(listener, now_ms + REST_MS);
    if (listener->rest_logged_ms == 0 ||
        now_ms - listener->rest_logged_ms >= REST_LOG_MS) {
        listener->rest_logged_ms = now_ms;
        log_warn("accept-failed",
                 "cannot accept connections at the moment; raise the open file limit "
                 "(LimitNOFILE, ulimit -n) or use fewer clients",
                 LOG_TEXT("address", listener->address), LOG_TEXT("error", why),
                 LOG_UINT("connections", listener->net->n_streams));
    }
}

/* One connection; false: none, or the listener must rest. */
static bool accept_one(struct listener *listener, int from)
{
    struct sockaddr_storage peer;
    socklen_t peer_len = sizeof(peer);
    struct stream *stream;
    int fd;

    if (listener->net->n_streams >= listener->net->net.n_streams_max &&
        !stream_uv_make_room(listener->net)) {
        if (listener->net->n_in_use < listener->net->net.n_streams_max) {
            listener_wait(listener, now_of() + CLOSING_MS);
        } else {
            listener_rest(listener, strerror(EMFILE));
        }
        return false;
    }
    fd = accept4(from, (struct sockaddr *)&peer, &peer_len, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            listener_rest(listener, strerror(errno));
        }
        return errno == EINTR || errno == ECONNABORTED;
    }
    stream = stream_uv_accepted(listener->net, fd, (struct sockaddr *)&peer);
    if (stream != NULL) {
        listener->accept(listener->owner, stream);
    }
    return true;
}

static void on_readable(uv_poll_t *poll, int rc, int events)
{
    const struct socket *from = container_of(poll, struct socket, poll);
    struct listener *listener = from->listener;

    if (rc != 0 || !(events & UV_READABLE)) {
        return;
    }
    for (int i = 0; i < LIMIT_ACCEPTS && !listener->paused; i++) {
        if (!accept_one(listener, from->fd)) {
            return;
        }
    }
}

/* ---- binding ---- */

static int bind_failed(struct err *err, const char *asked, const struct addrinfo *to,
                       int error)
{
    char address[ADDRESS_TEXT_MAX];
    const char *advice = "";

    address_format(address, to->ai_addr);
    if (error == EADDRINUSE) {
        advice =
            "; another process is listening on that port: stop it or choose another port";
    } else if (error == EADDRNOTAVAIL) {
        advice = "; no interface of this machine has that address";
    } else if (error == EACCES) {
        advice = "; ports below 1024 need privileges: choose another port";
    }
    if (strcmp(address, asked) == 0) {
        return err_set(err, ERR_IO, "listen on %s: %s%s", asked, strerror(error), advice);
    }
    return err_set(err, ERR_IO, "listen on %s, which is %s: %s%s", asked, address,
                   strerror(error), advice);
}

/* A listening socket, or a negative errno. */
static int bind_to(const struct addrinfo *to, bool ipv6_only)
{
    int one = 1;
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int rc;

    if (fd < 0) {
        return -errno;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) != 0 ||
        (ipv6_only &&
         setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof(one)) != 0) ||
        bind(fd, to->ai_addr, to->ai_addrlen) != 0 || listen(fd, LISTEN_WAITING) != 0) {
        rc = -errno;
        close(fd);
        return rc;
    }
    return fd;
}

/* The files of many machines give localhost an address of IPv6 where that is turned off.
 */
static bool is_turned_off(const struct addrinfo *to)
{
    struct sockaddr_in6 loopback = {.sin6_family = AF_INET6,
                                    .sin6_addr = in6addr_loopback};
    int fd;
    bool works;

    if (to->ai_family != AF_INET6) {
        return false;
    }
    fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    works = fd >= 0 && bind(fd, (struct sockaddr *)&loopback, sizeof(loopback)) == 0;
    if (fd >= 0) {
        close(fd);
    }
    return !works;
}

static bool comes_earlier(const struct addrinfo *all, const struct addrinfo *to)
{
    while (all != to && !lookup_same_host(all->ai_addr, to->ai_addr)) {
        all = all->ai_next;
    }
    return all != to;
}

/* Binds all that was found, into fds[ADDRESSES_MAX]; how many, or a negative code. */
static int bind_all(const char *address, const struct addrinfo *found, bool ipv6_only,
                    int *fds, struct err *err)
{
    int n = 0;

    for (const struct addrinfo *to = found; to != NULL && n < ADDRESSES_MAX;
         to = to->ai_next) {
        int fd = comes_earlier(found, to) ? -EEXIST : bind_to(to, ipv6_only);

        if (fd >= 0) {
            fds[n++] = fd;
        } else if (fd != -EEXIST && (found->ai_next == NULL || !is_turned_off(to))) {
            while (n > 0) {
                close(fds[--n]);
            }
            return bind_failed(err, address, to, -fd);
        }
    }
    return n > 0 ? n : bind_failed(err, address, found, EADDRNOTAVAIL);
}

static bool listens_on_all_ipv4(const struct net_uv *net, const char *port)
{
    char address[ADDRESS_TEXT_MAX];

    snprintf(address, sizeof(address), "0.0.0.0:%s", port);
    LIST_FOREACH (item, &net->listeners) {
        if (strcmp(listen_uv_of(item)->address, address) == 0) {
            return true;
        }
    }
    return false;
}

static bool kernel_lacks_ipv6(void)
{
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd >= 0) {
        close(fd);
    }
    return fd < 0 && errno == EAFNOSUPPORT;
}

/* The name of a listening address is looked up once, at start, so this may block. */
static int bind_address(const struct net_uv *net, const char *address, int *fds,
                        struct unix_socket *file, struct err *err)
{
    static const struct addrinfo hints = {
        .ai_socktype = SOCK_STREAM,
        .ai_flags = AI_PASSIVE | AI_NUMERICSERV,
    };
    struct address parsed;
    struct addrinfo *found;
    bool ipv6_only = false;
    int rc;

    rc = address_parse(&parsed, address, err);
    if (rc != 0) {
        return err_prefix(err, rc, "listen on %s", address);
    }
    if (address_is_unix(&parsed)) {
        fds[0] = unix_socket_open(file, parsed.host, LISTEN_WAITING, err);
        return fds[0] >= 0 ? 1 : err_prefix(err, fds[0], "listen on %s", address);
    }
    /* Each address of localhost would get a different port. */
    if (address_has_any_port(&parsed) && strcmp(parsed.host, "localhost") == 0) {
        snprintf(parsed.host, sizeof(parsed.host), "127.0.0.1");
    }
    /* [::] includes IPv4 unless another listener has that, also without IPv6. */
    if (strcmp(parsed.host, "::") == 0) {
        ipv6_only =
            !address_has_any_port(&parsed) && listens_on_all_ipv4(net, parsed.port);
        if (!ipv6_only && kernel_lacks_ipv6()) {
            snprintf(parsed.host, sizeof(parsed.host), "0.0.0.0");
        }
    }
    rc = getaddrinfo(parsed.host, parsed.port, &hints, &found);
    if (rc != 0) {
        return err_set(err, ERR_NOT_FOUND,
                       "listen on %s: %s; specify an address of this machine", address,
                       gai_strerror(rc));
    }
    rc = bind_all(address, found, ipv6_only, fds, err);
    freeaddrinfo(found);
    return rc;
}

static void say_where(const struct listener *listener)
{
    for (size_t i = 0; i < listener->n_sockets; i++) {
        struct sockaddr_storage at = {.ss_family = AF_INET};
        socklen_t len = sizeof(at);
        char address[ADDRESS_TEXT_MAX];

        getsockname(listener->sockets[i].fd, (struct sockaddr *)&at, &len);
        address_format(address, (struct sockaddr *)&at);
        log_info(
            "listening", "listening",
            LOG_TEXT("address", at.ss_family == AF_UNIX ? listener->address : address),
            LOG_TEXT("of", listener->address));
    }
}

int listen_uv_open(struct net *net, const char *address, enum net_security security,
                   void (*accept)(void *owner, struct stream *stream), void *owner,
                   struct listener **out, struct err *err)
{
    struct net_uv *uv = container_of(net, struct net_uv, net);
    struct listener *listener;
    struct unix_socket file = {0};
    int fds[ADDRESSES_MAX];
    int n;

    CHECK(security == NET_PLAIN);
    n = bind_address(uv, address, fds, &file, err);
    if (n < 0) {
        return n;
    }
    listener = mem_zero(sizeof(*listener));
    listener->file = file;
    listener->net = uv;
    listener->accept = accept;
    listener->owner = owner;
    snprintf(listener->address, sizeof(listener->address), "%s", address);
    list_add_tail(&uv->listeners, &listener->link);
    for (int i = 0; i < n; i++) {
        struct socket *one = &listener->sockets[listener->n_sockets++];

        one->listener = listener;
        one->fd = fds[i];
        CHECK(uv_poll_init(uv->loop, &one->poll, one->fd) == 0);
    }
    say_where(listener);
    listener_watch(listener);
    *out = listener;
    return 0;
}

void listen_uv_pause(struct listener *listener, bool paused)
{
    listener->paused = paused;
    listener_watch(listener);
}

/* ---- resting ---- */

struct listener *listen_uv_of(struct list *link)
{
    return container_of(link, struct listener, link);
}

void listen_uv_resume(struct net_uv *net, uint64_t now_ms)
{
    LIST_FOREACH (item, &net->listeners) {
        struct listener *listener = listen_uv_of(item);

        if (listener->rest_until_ms != 0 && listener->rest_until_ms <= now_ms) {
            listener->rest_until_ms = 0;
            listener_watch(listener);
        }
    }
}

uint64_t listen_uv_deadline_ms(const struct net_uv *net)
{
    uint64_t deadline_ms = UINT64_MAX;

    LIST_FOREACH (item, &net->listeners) {
        uint64_t rest_ms = listen_uv_of(item)->rest_until_ms;

        if (rest_ms != 0 && rest_ms < deadline_ms) {
            deadline_ms = rest_ms;
        }
    }
    return deadline_ms;
}

/* ---- end ---- */

static void on_closed(uv_handle_t *poll)
{
    struct listener *listener =
        container_of((uv_poll_t *)poll, struct socket, poll)->listener;

    if (--listener->n_sockets == 0) {
        free(listener);
    }
}

void listen_uv_close(struct listener *listener)
{
    listener->paused = true;
    list_del(&listener->link);
    unix_socket_close(&listener->file);
    for (size_t i = 0; i < listener->n_sockets; i++) {
        uv_close((uv_handle_t *)&listener->sockets[i].poll, on_closed);
        close(listener->sockets[i].fd);
    }
}
