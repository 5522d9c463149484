/* The addresses of this machine's network interfaces. */
#ifndef KVD_NODE_OS_INTERFACES_H
#define KVD_NODE_OS_INTERFACES_H

#include <stdbool.h>

/* True if an interface has a routable IPv6 address and none has a routable IPv4 address.
 * False if that cannot be determined. */
bool interfaces_are_ipv6_only(void);

#endif
