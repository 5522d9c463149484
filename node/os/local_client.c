/* Asks the kernel for the owner of the socket whose addresses mirror those of the
 * connection (sock_diag(7)). This is one hash lookup and does not block. A Unix socket
 * carries its client's credentials. */
#include "node/os/local_client.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct query {
    struct nlmsghdr header;
    struct inet_diag_req_v2 body;
};

struct answer {
    struct nlmsghdr header;
    struct inet_diag_msg body;
};

static void copy_address(const union socket_address *from, __be32 host[4], __be16 *port)
{
    if (from->any.sa_family == AF_INET) {
        memcpy(host, &from->v4.sin_addr, sizeof(from->v4.sin_addr));
        *port = from->v4.sin_port;
    } else {
        memcpy(host, &from->v6.sin6_addr, sizeof(from->v6.sin6_addr));
        *port = from->v6.sin6_port;
    }
}

static bool ask_kernel(const struct query *query, struct answer *answer)
{
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    struct sockaddr_nl sender = {0};
    socklen_t len = sizeof(sender);
    bool found;

    if (fd < 0) {
        return false;
    }
    found = send(fd, query, sizeof(*query), MSG_DONTWAIT) == sizeof(*query) &&
            recvfrom(fd, answer, sizeof(*answer), MSG_DONTWAIT,
                     (struct sockaddr *)&sender, &len) == sizeof(*answer) &&
            sender.nl_pid == 0 && answer->header.nlmsg_type == SOCK_DIAG_BY_FAMILY;
    close(fd);
    return found;
}

static bool is_privileged(uid_t user)
{
    return user == 0 || user == geteuid();
}

/* Zero if unknown, as before Linux 5.14. */
static uint64_t namespace_of(int fd)
{
    uint64_t cookie = 0;
    socklen_t len = sizeof(cookie);

    return getsockopt(fd, SOL_SOCKET, SO_NETNS_COOKIE, &cookie, &len) == 0 ? cookie : 0;
}

/* Root in a container that has only the socket mounted cannot read the data directory.
 * The kernel creates an accepted Unix socket in the client's network namespace. */
static bool unix_client_is_privileged(int fd)
{
    int own = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct ucred client;
    socklen_t len = sizeof(client);
    uint64_t own_namespace;

    if (own < 0) {
        return false;
    }
    own_namespace = namespace_of(own);
    close(own);
    return own_namespace != 0 && own_namespace == namespace_of(fd) &&
           getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &client, &len) == 0 &&
           is_privileged(client.uid);
}

bool local_client_is_privileged(int fd)
{
    union socket_address own = {.v6 = {0}};
    union socket_address client = {.v6 = {0}};
    socklen_t own_len = sizeof(own);
    socklen_t client_len = sizeof(client);
    struct answer answer;
    struct query query = {
        .header = {.nlmsg_len = sizeof(query),
                   .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                   .nlmsg_flags = NLM_F_REQUEST},
        .body = {.sdiag_protocol = IPPROTO_TCP,
                 .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}},
    };

    if (getsockname(fd, &own.any, &own_len) != 0) {
        return false;
    }
    if (own.any.sa_family == AF_UNIX) {
        return unix_client_is_privileged(fd);
    }
    if (getpeername(fd, &client.any, &client_len) != 0 ||
        (own.any.sa_family != AF_INET && own.any.sa_family != AF_INET6)) {
        return false;
    }
    query.body.sdiag_family = (__u8)own.any.sa_family;
    copy_address(&client, query.body.id.idiag_src, &query.body.id.idiag_sport);
    copy_address(&own, query.body.id.idiag_dst, &query.body.id.idiag_dport);
    /* The lookup also finds listening sockets, and closed ones, which report user 0. */
    return ask_kernel(&query, &answer) && answer.body.idiag_state == TCP_ESTABLISHED &&
           answer.body.idiag_inode != 0 && is_privileged(answer.body.idiag_uid);
}
