/* Loopback and link-local addresses do not count: IPv6-only networks have them too. */
#include "node/os/interfaces.h"

#include <ifaddrs.h>
#include <netinet/in.h>
#include <stddef.h>

#define LINK_LOCAL_NET 0xa9fe /* 169.254.0.0/16 */

static bool is_routable_ipv4(const struct sockaddr_in *address)
{
    uint32_t number = ntohl(address->sin_addr.s_addr);

    return number >> 24 != IN_LOOPBACKNET && number >> 16 != LINK_LOCAL_NET;
}

static bool is_routable_ipv6(const struct sockaddr_in6 *address)
{
    return !IN6_IS_ADDR_LOOPBACK(&address->sin6_addr) &&
           !IN6_IS_ADDR_LINKLOCAL(&address->sin6_addr);
}

bool interfaces_are_ipv6_only(void)
{
    struct ifaddrs *all;
    bool has_ipv4 = false;
    bool has_ipv6 = false;

    if (getifaddrs(&all) != 0) {
        return false;
    }
    for (const struct ifaddrs *one = all; one != NULL; one = one->ifa_next) {
        const struct sockaddr *address = one->ifa_addr;

        if (address != NULL && address->sa_family == AF_INET) {
            has_ipv4 |= is_routable_ipv4((const struct sockaddr_in *)address);
        } else if (address != NULL && address->sa_family == AF_INET6) {
            has_ipv6 |= is_routable_ipv6((const struct sockaddr_in6 *)address);
        }
    }
    freeifaddrs(all);
    return has_ipv6 && !has_ipv4;
}
