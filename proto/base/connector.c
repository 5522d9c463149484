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

#define TARGETS_MAX 16 /* addresses of a name that are tried */

struct target {
    struct sockaddr_storage address;
    socklen_t len;
    int fd; /* -1: not tried yet, or failed */
};

struct connector {
    char host[ADDRESS_HOST_MAX];
    in_port_t port; /* in network order */
    bool is_name;
    int64_t deadline_ms;
    int64_t lookup_ms;
    int epoll;
    struct lookup *lookup; /* under way; NULL: none, or over */
    const char *unresolved;
    struct target targets[TARGETS_MAX]; /* in the order in which they are tried */
    size_t n_targets;
    size_t n_tried;
    size_t n_trying;
    int64_t next_ms; /* when the next one is tried beside the others */
    int64_t idle_ms; /* since when none is tried */
    bool refused;    /* by all so far */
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

/* The next one of that family, or of any other. */
static const struct addrinfo *skip_to(const struct addrinfo *at, int family, bool of_it)
{
    while (at != NULL && (at->ai_family == family) != of_it) {
        at = at->ai_next;
    }
    return at;
}

/* Families in turn, beginning with that of the first. False: none was known before. */
static bool add_found(struct connector *c, const struct addrinfo *found)
{
    int family = found->ai_family;
    const struct addrinfo *next[2] = {found, skip_to(found, family, false)};
    bool known = false;

    for (int turn = 0; next[0] != NULL || next[1] != NULL; turn = 1 - turn) {
        const struct addrinfo *at = next[turn];

        if (at == NULL) {
            continue;
        }
        next[turn] = skip_to(at->ai_next, family, turn == 0);
        if (is_target(c, at->ai_addr)) {
            known = true;
        } else {
            add_target(c, at->ai_addr, at->ai_addrlen);
        }
    }
    return known;
}

static void take_answer(struct connector *c, int64_t now_ms)
{
    const struct addrinfo *found = lookup_found(c->lookup, &c->unresolved);

    if (found != NULL && !add_found(c, found)) {
        c->next_ms = now_ms; /* the host has moved from where it was */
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

/* The first of those that are ready and have no error; -1: none. */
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

/* ---- the whole ---- */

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
    } else if (lookup_is_over(c->lookup)) {
        take_answer(c, 0);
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

/* Until when the lookup may bring more, once nothing else is tried. */
static int64_t lookup_until_ms(const struct connector *c)
{
    return c->n_targets == 0 || c->lookup_ms > c->deadline_ms - c->idle_ms
               ? c->deadline_ms
               : c->idle_ms + c->lookup_ms;
}

static int give_up(const struct connector *c, struct err *err)
{
    if (c->failed.code != 0) {
        return err_set(err, c->failed.code, "%s", c->failed.text);
    }
    return err_set(err, ERR_NETWORK, "resolve: %s; check the name and the DNS settings",
                   c->unresolved);
}

static int out_of_time(const struct connector *c, struct err *err)
{
    return err_set(err, ERR_TIMEOUT, "%s",
                   c->n_targets == 0
                       ? "resolve: no answer in time; check the name and the DNS settings"
                       : "connect: no answer in time; is the address right, is a "
                         "firewall in between?");
}

int connector_step(struct connector *c, int64_t now_ms, int *fd, struct err *err)
{
    if (c->lookup != NULL && lookup_is_over(c->lookup)) {
        take_answer(c, now_ms);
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
        return c->lookup != NULL && c->n_targets == 0 ? out_of_time(c, err)
                                                      : give_up(c, err);
    }
    return now_ms < c->deadline_ms ? CONNECTOR_AGAIN : out_of_time(c, err);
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
