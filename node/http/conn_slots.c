#include "node/http/conn_slots.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"

#define LOG_INTERVAL_MS 60000

/* ---- slot count ---- */

static size_t count_of(const struct net *net)
{
    size_t n = net->n_streams_max;

    if (n == 0 || n >= LIMIT_CONNECTIONS + LIMIT_PEER_STREAMS) {
        return LIMIT_CONNECTIONS;
    }
    return n < 2 * LIMIT_PEER_STREAMS ? n / 2 : n - LIMIT_PEER_STREAMS;
}

/* A client IP address, while it has a connection. */
struct slot_host {
    struct map_link by_name;
    struct list crowd; /* in slots->crowds, while one of it is idle */
    struct list idle;  /* its slots, the one idle longest first */
    size_t n;
    size_t len;
    char name[];
};

static void init(struct conn_slots *slots, size_t n_max, uint64_t now_ms)
{
    *slots = (struct conn_slots){.n_max = n_max, .now_ms = now_ms};
    list_init(&slots->all);
    list_init(&slots->idle);
    slots->by_count = mem_alloc((slots->n_max + 1) * sizeof(slots->by_count[0]));
    for (size_t i = 0; i <= slots->n_max; i++) {
        list_init(&slots->by_count[i]);
    }
}

void conn_slots_split(struct conn_slots *from, size_t n, struct conn_slots *share)
{
    CHECK(from->n + n <= from->n_max);
    from->n_max -= n;
    init(share, n, from->now_ms);
    share->is_share = true;
}

void conn_slots_init(struct conn_slots *slots, const struct net *net, uint64_t now_ms)
{
    init(slots, count_of(net), now_ms);
    if (slots->n_max < LIMIT_CONNECTIONS_LOW) {
        log_warn("few-connections-possible",
                 "the open file limit is low and allows few client connections; raise it "
                 "(LimitNOFILE, ulimit -n)",
                 LOG_UINT("places", slots->n_max));
    }
}

void conn_slots_close(struct conn_slots *slots)
{
    CHECK(slots->n == 0);
    map_close(&slots->hosts);
    free(slots->by_count);
    slots->by_count = NULL;
}

void conn_slots_tick(struct conn_slots *slots, uint64_t now_ms)
{
    slots->now_ms = now_ms;
}

/* ---- hosts ---- */

static struct slot_host *find_host(const struct conn_slots *slots, struct slice name)
{
    struct map_link *at = map_first(&slots->hosts, map_hash_bytes(&slots->hosts, name));

    for (; at != NULL; at = map_next(at)) {
        struct slot_host *host = container_of(at, struct slot_host, by_name);

        if (slice_eq(slice_of(host->name, host->len), name)) {
            return host;
        }
    }
    return NULL;
}

static struct slot_host *add_host(struct conn_slots *slots, struct slice name)
{
    struct slot_host *host = mem_zero(sizeof(*host) + name.len);

    host->len = name.len;
    memcpy(host->name, name.ptr, name.len);
    list_init(&host->crowd);
    list_init(&host->idle);
    map_add(&slots->hosts, &host->by_name, map_hash_bytes(&slots->hosts, name));
    return host;
}

/* Call after the host's slots changed. */
static void rank(struct conn_slots *slots, struct slot_host *host)
{
    list_del(&host->crowd);
    if (!list_empty(&host->idle)) {
        list_add_tail(&slots->by_count[host->n], &host->crowd);
        slots->largest = host->n > slots->largest ? host->n : slots->largest;
    }
}

/* Returns the host with the most slots among those with an idle one, or NULL. */
static const struct slot_host *find_largest(struct conn_slots *slots)
{
    while (slots->largest > 0 && list_empty(&slots->by_count[slots->largest])) {
        slots->largest--;
    }
    return slots->largest > 0 ? container_of(slots->by_count[slots->largest].next,
                                             struct slot_host, crowd)
                              : NULL;
}

/* ---- occupied slots ---- */

void conn_slots_add(struct conn_slots *slots, struct conn_slot *slot, const char *address)
{
    struct slice name = slice_before_last(slice_str(address), ':');

    CHECK(slots->n < slots->n_max);
    slot->host = find_host(slots, name);
    if (slot->host == NULL) {
        slot->host = add_host(slots, name);
    }
    slot->host->n++;
    list_add_tail(&slots->all, &slot->link);
    list_init(&slot->idle);
    list_init(&slot->own);
    conn_slot_idle(slots, slot);
    slots->n++;
}

void conn_slots_remove(struct conn_slots *slots, struct conn_slot *slot)
{
    struct slot_host *host = slot->host;

    list_del(&slot->link);
    list_del(&slot->idle);
    list_del(&slot->own);
    slots->n--;
    host->n--;
    rank(slots, host);
    if (host->n == 0) {
        map_remove(&slots->hosts, &host->by_name);
        free(host);
    }
}

void conn_slot_busy(struct conn_slots *slots, struct conn_slot *slot)
{
    list_del(&slot->idle);
    list_del(&slot->own);
    if (list_empty(&slot->host->idle)) {
        rank(slots, slot->host);
    }
}

void conn_slot_idle(struct conn_slots *slots, struct conn_slot *slot)
{
    list_del(&slot->idle);
    list_del(&slot->own);
    list_add_tail(&slots->idle, &slot->idle);
    list_add_tail(&slot->host->idle, &slot->own);
    slot->idle_ms = slots->now_ms;
    rank(slots, slot->host);
}

/* ---- eviction ---- */

static const struct conn_slot *slot_at(const struct list *link)
{
    return container_of(link, struct conn_slot, link);
}

static void log_exhausted(struct conn_slots *slots)
{
    const struct slot_host *crowd = slot_at(slots->all.next)->host;
    char name[ADDRESS_TEXT_MAX];

    LIST_FOREACH (item, &slots->all) {
        crowd = slot_at(item)->host->n > crowd->n ? slot_at(item)->host : crowd;
    }
    snprintf(name, sizeof(name), "%.*s", (int)crowd->len, crowd->name);
    log_warn("connections-exhausted",
             "client connection limit reached: evicting idle connections or rejecting "
             "new ones; find the client that leaks connections, or raise the open file "
             "limit (LimitNOFILE, ulimit -n)",
             LOG_UINT("places", slots->n_max), LOG_TEXT("client", name),
             LOG_UINT("connections-of-client", crowd->n));
}

struct conn_slot *conn_slots_find_idle(struct conn_slots *slots, const char *address)
{
    const struct slot_host *crowd = find_largest(slots);
    const struct slot_host *own =
        find_host(slots, slice_before_last(slice_str(address), ':'));
    struct conn_slot *longest;

    if (!slots->is_share &&
        (!slots->logged || slots->now_ms - slots->logged_ms >= LOG_INTERVAL_MS)) {
        slots->logged = true;
        slots->logged_ms = slots->now_ms;
        log_exhausted(slots);
    }
    if (crowd == NULL) {
        return NULL;
    }
    if (crowd->n > (own != NULL ? own->n : 0) + 1) { /* it still has as many after */
        return container_of(crowd->idle.next, struct conn_slot, own);
    }
    longest = container_of(slots->idle.next, struct conn_slot, idle);
    return slots->now_ms - longest->idle_ms >= LIMIT_IDLE_MS ? longest : NULL;
}
