/* The listeners for client connections. */
#ifndef KVD_NODE_HTTP_DOORS_H
#define KVD_NODE_HTTP_DOORS_H

#include "base/env.h"
#include "node/config/config.h"
#include "node/http/conn.h"

struct door {
    struct doors *doors;
    struct listener *listener;
    enum conn_use use;
};

/* The owner sets the first three fields and zeroes the rest. */
struct doors {
    struct net *net;
    void (*accepted)(void *owner, struct stream *stream, enum conn_use use);
    void *owner;
    struct door items[3 * CONFIG_URLS_MAX];
    size_t n;
};

/* See conns_listen and conns_accept. */
int doors_listen(struct doors *doors, const char *address, enum net_security security,
                 enum conn_use use, struct err *err);
void doors_accept(struct doors *doors);
void doors_close(struct doors *doors);

#endif
