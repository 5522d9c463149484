#include "cli/lib/servers.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

void servers_open(struct servers *servers, const struct endpoint *given, size_t n,
                  bool tls)
{
    *servers = (struct servers){
        .given = mem_dup(given, n * sizeof(*given)), .n_given = n, .tls = tls};
}

void servers_close(struct servers *servers)
{
    free(servers->given);
    *servers = (struct servers){0};
}

size_t servers_count(const struct servers *servers)
{
    return servers->n_given + servers->n_learned;
}

const struct endpoint *servers_at(const struct servers *servers, size_t n)
{
    if (n < servers->n_given) {
        return &servers->given[(servers->next_given + n) % servers->n_given];
    }
    n += servers->next_learned - servers->n_given;
    return &servers->learned[n % servers->n_learned];
}

static bool is_among(const struct endpoint *all, size_t n, const struct endpoint *ep)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(all[i].authority, ep->authority) == 0) {
            return true;
        }
    }
    return false;
}

bool servers_is_given(const struct servers *servers, const struct endpoint *ep)
{
    return is_among(servers->given, servers->n_given, ep);
}

/* The place behind an endpoint; n: it is not there. */
static size_t behind(const struct endpoint *all, size_t n, const struct endpoint *ep)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(all[i].text, ep->text) == 0) {
            return (i + 1) % n;
        }
    }
    return n;
}

void servers_leave(struct servers *servers, const struct endpoint *ep)
{
    size_t next = behind(servers->given, servers->n_given, ep);

    if (next < servers->n_given) {
        servers->next_given = next;
    } else {
        servers->next_learned = behind(servers->learned, servers->n_learned, ep);
    }
}

/* ---- learning ---- */

/* Every machine has these addresses, and means itself by them. */
static bool is_loopback(const char *host)
{
    struct in6_addr in6;
    struct in_addr in;

    if (inet_pton(AF_INET, host, &in) == 1) {
        return ntohl(in.s_addr) >> 24 == IN_LOOPBACKNET;
    }
    if (inet_pton(AF_INET6, host, &in6) == 1) {
        return IN6_IS_ADDR_LOOPBACK(&in6) ||
               (IN6_IS_ADDR_V4MAPPED(&in6) && in6.s6_addr[12] == IN_LOOPBACKNET);
    }
    return strcasecmp(host, "localhost") == 0;
}

static bool is_wildcard(const char *host)
{
    struct in6_addr in6;
    struct in_addr in;

    return (inet_pton(AF_INET, host, &in) == 1 && in.s_addr == INADDR_ANY) ||
           (inet_pton(AF_INET6, host, &in6) == 1 && IN6_IS_ADDR_UNSPECIFIED(&in6));
}

static bool is_of_use(const struct servers *servers, const struct endpoint *from,
                      const struct endpoint *ep)
{
    return ep->scheme == (servers->tls ? ENDPOINT_HTTPS : ENDPOINT_HTTP) &&
           ep->port[0] != '\0' && /* a socket's path may be another host's */
           !is_wildcard(ep->host) && (!is_loopback(ep->host) || is_loopback(from->host));
}

static void learn_member(struct servers *servers, const struct endpoint *from,
                         const Etcdserverpb__Member *member)
{
    for (size_t i = 0; i < member->n_clienturls; i++) {
        struct endpoint ep;

        if (servers->n_learned < SERVERS_LEARNED_MAX &&
            endpoint_parse(member->clienturls[i], &ep, NULL) == 0 &&
            is_of_use(servers, from, &ep) && !servers_is_given(servers, &ep) &&
            !is_among(servers->learned, servers->n_learned, &ep)) {
            servers->learned[servers->n_learned++] = ep;
        }
    }
}

void servers_learn(struct servers *servers, const struct endpoint *from,
                   const Etcdserverpb__MemberListResponse *list)
{
    struct endpoint teller = *from; /* it may be one of those that go */

    servers->n_learned = 0;
    servers->cluster_id = list->header->cluster_id;
    for (size_t i = 0; i < list->n_members; i++) {
        if (!list->members[i]->islearner) {
            learn_member(servers, &teller, list->members[i]);
        }
    }
}
