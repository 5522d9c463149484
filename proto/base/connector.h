/* Connects to a host with several addresses as in RFC 8305 (Happy Eyeballs). If an
 * address has not responded within 250 ms, the next is tried in parallel, alternating
 * address families. The first to connect wins and the others are closed. The address that
 * worked last is tried immediately, while the name is resolved again.
 *
 * The connector never blocks and has no thread; the caller waits on one descriptor and
 * one deadline. */
#ifndef KVD_BASE_CONNECTOR_H
#define KVD_BASE_CONNECTOR_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define CONNECTOR_DELAY_MS 250

struct connector;

/* host is a name or an address without brackets, and port is numeric. With an empty port,
 * host is the path of a Unix socket. Times are milliseconds on any one clock. lookup_ms
 * limits how long a lookup may delay the report that the last working address has failed.
 */
struct connector *connector_open(const char *host, const char *port, int64_t deadline_ms,
                                 int64_t lookup_ms);

/* Also closes all sockets except the winner. Accepts NULL. */
void connector_close(struct connector *connector);

/* Advances the connector. Returns CONNECTOR_AGAIN; 0 with a connected nonblocking socket
 * in *fd, which the caller owns; or ERR_NETWORK or ERR_TIMEOUT, with err naming the
 * failed step but not the host. */
#define CONNECTOR_AGAIN 1

int connector_step(struct connector *connector, int64_t now_ms, int *fd, struct err *err);

/* Take the next step when this descriptor (-1 if none) is readable or the deadline has
 * passed. */
int connector_fd(const struct connector *connector);
int64_t connector_due_ms(const struct connector *connector);

/* After a failure: whether every address refused the connection. */
bool connector_refused(const struct connector *connector);

/* After a failure: why the name did not resolve, or NULL if it did. */
const char *connector_unresolved(const struct connector *connector);

#endif
