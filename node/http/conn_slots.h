/* Client connection slots: how many the open file limit leaves after files and peers, and
 * which connection is evicted when all are in use.
 *
 * Clients that leak connections must not lock others out. A new connection from an
 * address with fewer connections evicts the longest-idle connection of the address with
 * the most. Otherwise the longest-idle connection overall is evicted, once it has been
 * idle long enough. Only calls count as activity; HTTP/2 keepalives do not. If all
 * connections are busy, the new one is rejected. Nothing here can fail. */
#ifndef KVD_NODE_HTTP_CONN_SLOTS_H
#define KVD_NODE_HTTP_CONN_SLOTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/env.h"
#include "base/list.h"
#include "base/map.h"

struct slot_host;

/* Embedded in a connection. */
struct conn_slot {
    struct list link;       /* in slots->all */
    struct slot_host *host; /* private from here on */
    struct list idle;       /* in slots->idle, unless busy */
    struct list own;        /* in host->idle, unless busy */
    uint64_t idle_ms;       /* idle since */
};

struct conn_slots {
    struct list all;
    size_t n;
    size_t n_max;
    struct list idle;      /* private from here on; longest idle first */
    struct map hosts;      /* by address */
    struct list *by_count; /* hosts with idle connections, by connection count */
    size_t largest;        /* no host in by_count has more */
    uint64_t now_ms;       /* at the last tick: exact enough */
    uint64_t logged_ms;    /* when exhaustion was last logged */
    bool logged;
    bool is_share; /* of a larger set; its exhaustion is not logged */
};

/* Logs a warning if there are few slots. */
void conn_slots_init(struct conn_slots *slots, const struct net *net, uint64_t now_ms);

/* Moves n free slots from one set into a new one, which replaces a zeroed object. */
void conn_slots_split(struct conn_slots *from, size_t n, struct conn_slots *share);
void conn_slots_close(struct conn_slots *slots); /* all slots must be free */
void conn_slots_tick(struct conn_slots *slots, uint64_t now_ms);

/* Adds a connection, initially idle. address is the client's, including the port. */
void conn_slots_add(struct conn_slots *slots, struct conn_slot *slot,
                    const char *address);
void conn_slots_remove(struct conn_slots *slots, struct conn_slot *slot);

void conn_slot_busy(struct conn_slots *slots, struct conn_slot *slot);
void conn_slot_idle(struct conn_slots *slots,
                    struct conn_slot *slot); /* idle from now on */

/* Called when all slots are in use and a client connects from address. Logs this,
 * rate-limited, and returns the connection to evict, or NULL. */
struct conn_slot *conn_slots_find_idle(struct conn_slots *slots, const char *address);

#endif
