/* The HTTP server of kvctl console: a loopback listener, and a thread per connection.
 *
 * At the connection limit, the oldest connection that has not presented the secret is
 * closed, so that other local users cannot keep the slots occupied. */
#ifndef KVD_CLI_CONSOLE_SERVER_H
#define KVD_CLI_CONSOLE_SERVER_H

#include "cli/console/access.h"
#include "cli/console/relay.h"

struct console_server {
    struct upstream upstream; /* set by the caller before the first accept */
    int fd;
    uint16_t port;
    char secret[ACCESS_SECRET_LEN + 1];
    struct list connections; /* oldest first */
};

/* Port 0 selects a free one. Returns ERR_IO, and then needs no close. */
int console_server_open(struct console_server *server, uint16_t port, struct err *err);

/* Call when fd is readable. */
void console_server_accept(struct console_server *server);

/* Cancels all calls and waits for the threads. */
void console_server_close(struct console_server *server);

#endif
