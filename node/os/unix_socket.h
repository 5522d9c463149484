/* The file of a listening Unix socket. */
#ifndef KVD_NODE_OS_UNIX_SOCKET_H
#define KVD_NODE_OS_UNIX_SOCKET_H

#include <sys/types.h>
#include <sys/un.h>

#include "base/err.h"

struct unix_socket {
    struct sockaddr_un address; /* zeroed if there is no file */
    dev_t device;
    ino_t inode;
};

/* Returns a nonblocking, listening descriptor, which the caller owns, or a negative code.
 * Replaces a socket file that no process is bound to, and no other file. May block. */
int unix_socket_open(struct unix_socket *out, const char *path, int backlog,
                     struct err *err);

/* Removes the file, unless another has replaced it. Call this before closing the
 * descriptor, while no other process can regard the file as stale. */
void unix_socket_close(struct unix_socket *file);

#endif
