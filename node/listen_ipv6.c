/* In etcd, 0.0.0.0 always includes IPv6. Earlier versions of kvd listened on IPv4 only,
 * and firewalls may rely on that, so IPv6 is added only where the configuration needs it
 * to be reachable. Host names are not resolved: a DNS record must not open a port. */
#include "node/listen_ipv6.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>

#include "base/address.h"
#include "base/check.h"
#include "base/mem.h"
#include "node/config/config_deployment.h"
#include "node/config/config_url.h"
#include "node/os/interfaces.h"

enum reach {
    REACH_OTHER, /* IPv4, a name, a Unix socket, or link-local, which needs an interface
                  */
    REACH_LOOPBACK,
    REACH_NETWORK,
};

static struct address parse(const struct config_url *url)
{
    struct address parsed;

    CHECK(address_parse(&parsed, url->address, NULL) == 0);
    return parsed;
}

static enum reach reach_of(const struct address *address)
{
    struct in6_addr in6;

    if (address_is_unix(address) || inet_pton(AF_INET6, address->host, &in6) != 1 ||
        IN6_IS_ADDR_V4MAPPED(&in6) || IN6_IS_ADDR_LINKLOCAL(&in6)) {
        return REACH_OTHER;
    }
    /* Connections to :: arrive on loopback. */
    return IN6_IS_ADDR_LOOPBACK(&in6) || IN6_IS_ADDR_UNSPECIFIED(&in6) ? REACH_LOOPBACK
                                                                       : REACH_NETWORK;
}

/* The widest reach that is advertised for this port. A member that advertises nothing but
 * routable IPv6 addresses needs IPv6 on every port, as for probes or behind NAT. */
static enum reach find_advertised(const struct config_urls *advertised, const char *port)
{
    enum reach widest = REACH_OTHER;
    bool is_ipv6_only = advertised->n > 0;

    for (size_t i = 0; i < advertised->n; i++) {
        struct address address = parse(&advertised->items[i]);
        enum reach reach = reach_of(&address);

        is_ipv6_only = is_ipv6_only && reach == REACH_NETWORK;
        if (reach > widest && strcmp(address.port, port) == 0) {
            widest = reach;
        }
    }
    return is_ipv6_only ? REACH_NETWORK : widest;
}

static bool is_ipv6(const struct config_url *url)
{
    return url->address[0] == '[';
}

/* An operator who lists an IPv6 listener has already chosen what IPv6 may reach. */
static bool lists_ipv6(const struct config *config, const struct listen_option *option)
{
    bool is_for_peers = option->urls == &config->listen_peer;

    return config_url_find(option->urls, is_ipv6) != NULL ||
           (!is_for_peers && config_url_find(&config->listen_client, is_ipv6) != NULL);
}

char *listen_ipv6_address(const struct config *config, const struct listen_option *option,
                          const struct config_url *url)
{
    struct address own = parse(url);
    enum reach reach;

    if (address_is_unix(&own) || strcmp(own.host, "0.0.0.0") != 0 ||
        address_has_any_port(&own) || lists_ipv6(config, option)) {
        return NULL;
    }
    reach = find_advertised(option->advertised, own.port);
    /* An image's default stands for the container's network, whichever that is. */
    if (reach == REACH_NETWORK ||
        (config_deployment_sets(config, option->flag) && interfaces_are_ipv6_only())) {
        return mem_printf("[::]:%s", own.port);
    }
    return reach == REACH_LOOPBACK ? mem_printf("[::1]:%s", own.port) : NULL;
}
