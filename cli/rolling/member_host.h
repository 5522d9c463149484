/* Derives the name or address of a member's machine from the URLs that it advertises. */
#ifndef KVD_CLI_ROLLING_MEMBER_HOST_H
#define KVD_CLI_ROLLING_MEMBER_HOST_H

#include "base/arena.h"
#include "rpc.pb-c.h"

/* Prefers a client URL to a peer URL, and both to a loopback address. Returns the host
 * without brackets, or "" if there are only Unix sockets and wildcard addresses. */
const char *member_host(const Etcdserverpb__Member *member, struct arena *arena);

#endif
