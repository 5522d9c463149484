/* Identifies clients that run on this machine with access to the data directory. */
#ifndef KVD_NODE_OS_LOCAL_CLIENT_H
#define KVD_NODE_OS_LOCAL_CLIENT_H

#include <stdbool.h>

/* True if the other end of this connected socket is in the same network namespace and
 * belongs to root or to this process's user. False if that cannot be determined. */
bool local_client_is_privileged(int fd);

#endif
