/* Client connection slots: how many the open file limit leaves after files and peers, and
 * which connection is evicted when all are in use.
 *
 * Clients that leak connections must not lock others out. A new connection from an
 * address with fewer connections evicts the longest-idle connection of the address with
 * the most. Otherwise the longest-idle connection overall is evicted, once it has been
 * idle long enough. Only calls count as activity; HTTP/2 keepalives do not. If all
 * connections are busy, the new one is rejected. Nothing here can fail. */
#ifndef KVD_NODE_HTTP_PLACES_H
#define KVD_NODE_HTTP_PLACES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/env.h"
#include "base/list.h"
#include "base/map.h"

struct place_host;

/* Embedded in a connection. */
struct place {
    struct list link;        /* in places->all */
    struct place_host *host; /* private from here on */
    struct list idle;        /* in places->idle, unless busy */
    struct list own;         /* in host->idle, unless busy */
    uint64_t idle_ms;        /* idle since */
};

struct places {
    struct list all;
    size_t n;
    size_t n_max;
    struct list idle;    /* private from here on; longest idle first */
    struct map hosts;    /* by address */
    struct list *crowds; /* hosts with idle connections, by connection count */
    size_t largest;      /* no host in crowds has more */
    uint64_t now_ms;     /* at the last tick: exact enough */
    uint64_t said_ms;    /* when exhaustion was last logged */
    bool said;
};

/* Logs a warning if there are few slots. */
void places_init(struct places *places, const struct net *net, uint64_t now_ms);
void places_close(struct places *places); /* all slots must be free */
void places_tick(struct places *places, uint64_t now_ms);

/* Adds a connection, initially idle. address is the client's, including the port. */
void places_add(struct places *places, struct place *place, const char *address);
void places_remove(struct places *places, struct place *place);

void place_work(struct places *places, struct place *place);
void place_rest(struct places *places, struct place *place); /* idle from now on */

/* Called when all slots are in use and a client connects from address. Logs this,
 * rate-limited, and returns the connection to evict, or NULL. */
struct place *places_find_idle(struct places *places, const char *address);

#endif
