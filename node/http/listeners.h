/* The listeners for client connections. */
#ifndef KVD_NODE_HTTP_LISTENERS_H
#define KVD_NODE_HTTP_LISTENERS_H

#include "base/env.h"
#include "node/config/config.h"
#include "node/http/conn.h"

struct client_listener {
    struct listeners *listeners;
    struct listener *listener;
    enum conn_use use;
};

/* The owner sets the first three fields and zeroes the rest. */
struct listeners {
    struct net *net;
    void (*accepted)(void *owner, struct stream *stream, enum conn_use use);
    void *owner;
    struct client_listener items[3 * CONFIG_URLS_MAX];
    size_t n;
};

/* See conns_listen and conns_accept. */
int listeners_add(struct listeners *listeners, const char *address,
                  enum net_security security, enum conn_use use, struct err *err);
void listeners_accept(struct listeners *listeners);
void listeners_close(struct listeners *listeners);

#endif
