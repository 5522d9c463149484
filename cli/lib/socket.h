/* Sockets that do not block, and the clock: milliseconds that only grow, also while the
 * machine sleeps, as the servers' clocks do. */
#ifndef KVD_LIB_SOCKET_H
#define KVD_LIB_SOCKET_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

int64_t clock_ms(void);

/* Longer than anybody waits: what is longer still counts as this. */
#define CLOCK_WAIT_MAX_MS ((int64_t)1 << 42)

int64_t clock_after(int64_t wait_ms); /* the moment when so much time has passed */

/* Bytes moved, 0 when it would block, ERR_NETWORK when the connection is broken. For
 * reading also *ended when the other side closed in order. */
ssize_t socket_read(int fd, void *bytes, size_t len, bool *ended, struct err *err);
ssize_t socket_write(int fd, const void *bytes, size_t len, struct err *err);

/* The bytes that the other host has acknowledged, and whether further ones wait for that.
 * 0 and false without TCP. */
uint64_t socket_acknowledged(int fd, bool *has_backlog);

void socket_close(int *fd); /* sets *fd to -1 */

/* Ends a connection also where a child of this process has its descriptor, too. */
void socket_hang_up(int *fd);

#endif
