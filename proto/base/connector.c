/* A numeric host, or the address that worked last, is tried immediately; it has connected
 * when its socket becomes writable without an error. A lookup adds more addresses when it
 * completes.
 *
 * When an address fails, the next is tried without delay. The attempt fails when the
 * lookup or all addresses have failed. One epoll descriptor covers the sockets and the
 * lookup. */
#include "base/connector.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/address.h"
#include "base/check.h"
#include "base/lookup.h"
#include "base/mem.h"

#define TARGETS_MAX 16 /* addresses tried per name */

struct target {
    struct sockaddr_storage address;
    socklen_t len;
    int fd; /* -1 if not tried yet or failed */
};

struct connector {
    char host[ADDRESS_HOST_MAX];
    in_port_t port; /* in network order */
    bool is_name;
    int64_t deadline_ms;
    int64_t lookup_ms;
    int epoll;
    struct lookup *lookup; /* the running lookup, or NULL */
    const char *unresolved;
    struct target targets[TARGETS_MAX]; /* in order of attempts */
    size_t n_targets;
    size_t n_tried;
    size_t n_trying;
    int64_t next_ms; /* when to start the next parallel attempt */
    int64_t idle_ms; /* since when no attempt is running */
    bool refused;    /* every attempt so far was refused */
    struct err failed;
};

/* ---- targets ---- */

static void add_target(struct connector *c, const struct sockaddr *address, socklen_t len)
{
    struct target *target = &c->targets[c->n_targets];

    if (c->n_targets == TARGETS_MAX ||
        (address->sa_family != AF_INET && address->sa_family != AF_INET6)) {
        return;
    }
    *target = (struct target){.len = len, .fd = -1};
    memcpy(&target->address, address, len);
    if (address->sa_family == AF_INET) {
        ((struct sockaddr_in *)&target->address)->sin_port = c->port;
    } else {
        ((struct sockaddr_in6 *)&target->address)->sin6_port = c->port;
    }
    c->n_targets++;
}

static bool is_target(const struct connector *c, const struct sockaddr *address)
{
    for (size_t i = 0; i < c->n_targets; i++) {
        if (lookup_same_host((const struct sockaddr *)&c->targets[i].address, address)) {
            return true;
        }
    }
    return false;
}

/* Skips to the next address of this family or, unless `matching`, of any other. */
static const struct addrinfo *skip_to(const struct addrinfo *at, int family,
                                      bool matching)
{
    while (at != NULL && (at->ai_family == family) != matching) {
        at = at->ai_next;
    }
    return at;
}

/* Adds the addresses in alternating families, starting with the first one's. Returns
 * false if none of them was already a target. */
static bool add_found(struct connector *c, const struct addrinfo *found)
{
    int family = found->ai_family;
    const struct addrinfo *next[2] = {found, skip_to(found, family, false)};
    bool known = false;

    for (int side = 0; next[0] != NULL || next[1] != NULL; side = 1 - side) {
        const struct addrinfo *at = next[side];

        if (at == NULL) {
            continue;
        }
        next[side] = skip_to(at->ai_next, family, side == 0);
        if (is_target(c, at->ai_addr)) {
            known = true;
        } else {
            add_target(c, at->ai_addr, at->ai_addrlen);
        }
    }
    return known;
}

static void take_lookup_result(struct connector *c, int64_t now_ms)
{
    const struct addrinfo *found = lookup_found(c->lookup, &c->unresolved);

    if (found != NULL && !add_found(c, found)) {
        c->next_ms = now_ms; /* the host's address has changed */
    }
    epoll_ctl(c->epoll, EPOLL_CTL_DEL, lookup_fd(c->lookup), NULL);
    lookup_end(c->lookup);
    c->lookup = NULL;
}

/* ---- attempts ---- */

static void target_failed(struct connector *c, struct target *target, int error,
                          int64_t now_ms)
{
    /* A server removes its Unix socket when it stops. */
    bool refused = error == ECONNREFUSED || error == ENOENT;

    if (target->fd >= 0) {
        close(target->fd);
        target->fd = -1;
    }
    c->next_ms = now_ms;
    c->refused = c->refused && refused;
    if (c->failed.code == 0) {
        err_set(&c->failed, ERR_NETWORK, "connect: %s%s", strerror(error),
                refused ? "; is the server running there?" : "");
    }
}

static bool watch(struct connector *c, int fd, uint32_t events, uint32_t which)
{
    struct epoll_event event = {.events = events, .data.u32 = which};

    return epoll_ctl(c->epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

static void try_next(struct connector *c, int64_t now_ms)
{
    static const int one = 1;
    uint32_t which = (uint32_t)c->n_tried++;
    struct target *target = &c->targets[which];
    const struct sockaddr *address = (const struct sockaddr *)&target->address;

    target->fd =
        socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (target->fd < 0) {
        target_failed(c, target, errno, now_ms);
        return;
    }
    setsockopt(target->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    if ((connect(target->fd, address, target->len) != 0 && errno != EINPROGRESS) ||
        !watch(c, target->fd, EPOLLOUT, which)) {
        target_failed(c, target, errno, now_ms);
        return;
    }
    c->n_trying++;
    c->next_ms = now_ms + CONNECTOR_DELAY_MS;
}

/* Returns the first socket that connected without an error, or -1. */
static int take_connected(struct connector *c, int64_t now_ms)
{
    struct epoll_event ready[TARGETS_MAX + 1];
    int n = epoll_wait(c->epoll, ready, TARGETS_MAX + 1, 0);

    for (int i = 0; i < n; i++) {
        struct target *target = &c->targets[ready[i].data.u32];
        socklen_t len = sizeof(int);
        int fd;
        int error = 0;

        if (ready[i].data.u32 == TARGETS_MAX) {
            continue; /* the lookup */
        }
        fd = target->fd;
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len);
        c->n_trying--;
        if (error == 0) {
            epoll_ctl(c->epoll, EPOLL_CTL_DEL, fd, NULL);
            target->fd = -1;
            if (c->is_name) {
                lookup_worked(c->host, &target->address);
            }
            return fd;
        }
        target_failed(c, target, error, now_ms);
        c->idle_ms = now_ms;
    }
    return -1;
}

/* ---- lifecycle ---- */

static void add_path(struct connector *c)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    struct target *target = &c->targets[c->n_targets++];

    CHECK(strlen(c->host) < sizeof(to.sun_path));
    memcpy(to.sun_path, c->host, strlen(c->host) + 1);
    *target = (struct target){.len = sizeof(to), .fd = -1};
    memcpy(&target->address, &to, sizeof(to));
}

static bool resolve_numeric(struct connector *c)
{
    static const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                          .ai_flags = AI_NUMERICHOST};
    struct addrinfo *found;

    if (getaddrinfo(c->host, NULL, &hints, &found) != 0) {
        return false;
    }
    add_found(c, found);
    freeaddrinfo(found);
    return true;
}

static void resolve_name(struct connector *c)
{
    struct sockaddr_storage worked;

    c->is_name = true;
    c->lookup = lookup_begin(c->host, &worked);
    if (worked.ss_family != AF_UNSPEC) {
        add_target(c, (const struct sockaddr *)&worked, sizeof(worked));
    }
    if (c->lookup == NULL) {
        c->unresolved = strerror(errno);
    } else if (lookup_is_finished(c->lookup)) {
        take_lookup_result(c, 0);
    } else if (!watch(c, lookup_fd(c->lookup), EPOLLIN, TARGETS_MAX)) {
        c->unresolved = strerror(errno);
        lookup_end(c->lookup);
        c->lookup = NULL;
    }
}

struct connector *connector_open(const char *host, const char *port, int64_t deadline_ms,
                                 int64_t lookup_ms)
{
    struct connector *c = mem_zero(sizeof(*c));

    strncpy(c->host, host, sizeof(c->host) - 1);
    c->port = htons((in_port_t)strtoul(port, NULL, 10));
    c->deadline_ms = deadline_ms;
    c->lookup_ms = lookup_ms;
    c->refused = true;
    c->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (c->epoll < 0) {
        err_set(&c->failed, ERR_NETWORK, "connect: %s", strerror(errno));
        c->refused = false;
    } else if (port[0] == '\0') {
        add_path(c);
    } else if (!resolve_numeric(c)) {
        resolve_name(c);
    }
    return c;
}

void connector_close(struct connector *c)
{
    if (c == NULL) {
        return;
    }
    for (size_t i = 0; i < c->n_tried; i++) {
        if (c->targets[i].fd >= 0) {
            close(c->targets[i].fd);
        }
    }
    if (c->epoll >= 0) {
        close(c->epoll);
    }
    lookup_end(c->lookup);
    free(c);
}

/* How long to wait for the lookup once all other attempts have failed. */
static int64_t lookup_until_ms(const struct connector *c)
{
    return c->n_targets == 0 || c->lookup_ms > c->deadline_ms - c->idle_ms
               ? c->deadline_ms
               : c->idle_ms + c->lookup_ms;
}

static int report_failure(const struct connector *c, struct err *err)
{
    if (c->failed.code != 0) {
        return err_set(err, c->failed.code, "%s", c->failed.text);
    }
    return err_set(err, ERR_NETWORK, "resolve: %s; check the name and the DNS settings",
                   c->unresolved);
}

static int report_timeout(const struct connector *c, struct err *err)
{
    return err_set(err, ERR_TIMEOUT, "%s",
                   c->n_targets == 0
                       ? "resolve: no answer in time; check the name and the DNS settings"
                       : "connect: no answer in time; is the address right, is a "
                         "firewall in between?");
}

int connector_step(struct connector *c, int64_t now_ms, int *fd, struct err *err)
{
    if (c->lookup != NULL && lookup_is_finished(c->lookup)) {
        take_lookup_result(c, now_ms);
    }
    *fd = take_connected(c, now_ms);
    if (*fd >= 0) {
        return 0;
    }
    while (c->n_tried < c->n_targets && (c->n_trying == 0 || now_ms >= c->next_ms)) {
        try_next(c, now_ms);
        c->idle_ms = now_ms;
    }
    if (c->n_trying == 0 && (c->lookup == NULL || now_ms >= lookup_until_ms(c))) {
        return c->lookup != NULL && c->n_targets == 0 ? report_timeout(c, err)
                                                      : report_failure(c, err);
    }
    return now_ms < c->deadline_ms ? CONNECTOR_AGAIN : report_timeout(c, err);
}

int connector_fd(const struct connector *c)
{
    return c->epoll;
}

int64_t connector_due_ms(const struct connector *c)
{
    int64_t due_ms = c->deadline_ms;

    if (c->epoll < 0) {
        return 0;
    }
    if (c->n_tried < c->n_targets) {
        due_ms = c->n_trying == 0 || c->next_ms < due_ms ? c->next_ms : due_ms;
    } else if (c->n_trying == 0 && c->lookup == NULL) {
        return 0;
    } else if (c->n_trying == 0) {
        due_ms = lookup_until_ms(c);
    }
    return due_ms;
}

bool connector_refused(const struct connector *c)
{
    return c->refused && c->n_tried > 0;
}

const char *connector_unresolved(const struct connector *c)
{
    return c->unresolved;
}
