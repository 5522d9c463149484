#include "cli/rolling/member_host.h"

#include <arpa/inet.h>
#include <strings.h>

#include "cli/lib/endpoint.h"

enum usefulness { HOST_USELESS, HOST_LOOPBACK, HOST_REMOTE };

static enum usefulness judge(const struct endpoint *url)
{
    struct in6_addr v6;
    struct in_addr v4;

    if (url->port[0] == '\0') {
        return HOST_USELESS;
    }
    if (inet_pton(AF_INET, url->host, &v4) == 1) {
        if (v4.s_addr == 0) {
            return HOST_USELESS;
        }
        return ntohl(v4.s_addr) >> 24 == IN_LOOPBACKNET ? HOST_LOOPBACK : HOST_REMOTE;
    }
    if (inet_pton(AF_INET6, url->host, &v6) == 1) {
        if (IN6_IS_ADDR_UNSPECIFIED(&v6)) {
            return HOST_USELESS;
        }
        return IN6_IS_ADDR_LOOPBACK(&v6) ? HOST_LOOPBACK : HOST_REMOTE;
    }
    return strcasecmp(url->host, "localhost") == 0 ? HOST_LOOPBACK : HOST_REMOTE;
}

const char *member_host(const Etcdserverpb__Member *member, struct arena *arena)
{
    enum usefulness best = HOST_USELESS;
    const char *host = "";

    for (size_t i = 0; i < member->n_clienturls + member->n_peerurls; i++) {
        const char *text = i < member->n_clienturls
                               ? member->clienturls[i]
                               : member->peerurls[i - member->n_clienturls];
        struct endpoint url;

        if (endpoint_parse(text, &url, NULL) == 0 && judge(&url) > best) {
            best = judge(&url);
            host = arena_text(arena, url.host);
        }
    }
    return host;
}
