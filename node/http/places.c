#include "node/http/places.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"

#define SAY_AGAIN_MS 60000

/* ---- how many ---- */

static size_t count_of(const struct net *net)
{
    size_t n = net->n_streams_max;

    if (n == 0 || n >= LIMIT_CONNECTIONS + LIMIT_PEER_STREAMS) {
        return LIMIT_CONNECTIONS;
    }
    return n < 2 * LIMIT_PEER_STREAMS ? n / 2 : n - LIMIT_PEER_STREAMS;
}

/* An address that clients come from, while one of them is here. */
struct place_host {
    struct map_link by_name;
    struct list crowd; /* in places->crowds, while one of it is idle */
    struct list idle;  /* its places, the one idle longest first */
    size_t n;
    size_t len;
    char name[];
};

void places_init(struct places *places, const struct net *net, uint64_t now_ms)
{
    *places = (struct places){.n_max = count_of(net), .now_ms = now_ms};
    list_init(&places->all);
    list_init(&places->idle);
    places->crowds = mem_alloc((places->n_max + 1) * sizeof(places->crowds[0]));
    for (size_t i = 0; i <= places->n_max; i++) {
        list_init(&places->crowds[i]);
    }
    if (places->n_max < LIMIT_CONNECTIONS_LOW) {
        log_warn("few-connections-possible",
                 "the open file limit is low and allows few client connections; raise it "
                 "(LimitNOFILE, ulimit -n)",
                 LOG_UINT("places", places->n_max));
    }
}

void places_close(struct places *places)
{
    CHECK(places->n == 0);
    map_close(&places->hosts);
    free(places->crowds);
    places->crowds = NULL;
}

void places_tick(struct places *places, uint64_t now_ms)
{
    places->now_ms = now_ms;
}

/* ---- hosts ---- */

static struct place_host *find_host(const struct places *places, struct slice name)
{
    struct map_link *at = map_first(&places->hosts, map_hash_bytes(&places->hosts, name));

    for (; at != NULL; at = map_next(at)) {
        struct place_host *host = container_of(at, struct place_host, by_name);

        if (slice_eq(slice_of(host->name, host->len), name)) {
            return host;
        }
    }
    return NULL;
}

static struct place_host *add_host(struct places *places, struct slice name)
{
    struct place_host *host = mem_zero(sizeof(*host) + name.len);

    host->len = name.len;
    memcpy(host->name, name.ptr, name.len);
    list_init(&host->crowd);
    list_init(&host->idle);
    map_add(&places->hosts, &host->by_name, map_hash_bytes(&places->hosts, name));
    return host;
}

/* After a change of its places. */
static void rank(struct places *places, struct place_host *host)
{
    list_del(&host->crowd);
    if (!list_empty(&host->idle)) {
        list_add_tail(&places->crowds[host->n], &host->crowd);
        places->largest = host->n > places->largest ? host->n : places->largest;
    }
}

/* Of those that have an idle one, one that has most; NULL: there is none. */
static const struct place_host *find_largest(struct places *places)
{
    while (places->largest > 0 && list_empty(&places->crowds[places->largest])) {
        places->largest--;
    }
    return places->largest > 0 ? container_of(places->crowds[places->largest].next,
                                              struct place_host, crowd)
                               : NULL;
}

/* ---- who has one ---- */

void places_add(struct places *places, struct place *place, const char *address)
{
    struct slice name = slice_before_last(slice_str(address), ':');

    CHECK(places->n < places->n_max);
    place->host = find_host(places, name);
    if (place->host == NULL) {
        place->host = add_host(places, name);
    }
    place->host->n++;
    list_add_tail(&places->all, &place->link);
    list_init(&place->idle);
    list_init(&place->own);
    place_rest(places, place);
    places->n++;
}

void places_remove(struct places *places, struct place *place)
{
    struct place_host *host = place->host;

    list_del(&place->link);
    list_del(&place->idle);
    list_del(&place->own);
    places->n--;
    host->n--;
    rank(places, host);
    if (host->n == 0) {
        map_remove(&places->hosts, &host->by_name);
        free(host);
    }
}

void place_work(struct places *places, struct place *place)
{
    list_del(&place->idle);
    list_del(&place->own);
    if (list_empty(&place->host->idle)) {
        rank(places, place->host);
    }
}

void place_rest(struct places *places, struct place *place)
{
    list_del(&place->idle);
    list_del(&place->own);
    list_add_tail(&places->idle, &place->idle);
    list_add_tail(&place->host->idle, &place->own);
    place->idle_ms = places->now_ms;
    rank(places, place->host);
}

/* ---- when all are taken ---- */

static const struct place *place_at(const struct list *link)
{
    return container_of(link, struct place, link);
}

static void say_taken(struct places *places)
{
    const struct place_host *crowd = place_at(places->all.next)->host;
    char name[ADDRESS_TEXT_MAX];

    LIST_FOREACH (item, &places->all) {
        crowd = place_at(item)->host->n > crowd->n ? place_at(item)->host : crowd;
    }
    snprintf(name, sizeof(name), "%.*s", (int)crowd->len, crowd->name);
    log_warn("connections-exhausted",
             "client connection limit reached: evicting idle connections or rejecting "
             "new ones; find the client that leaks connections, or raise the open file "
             "limit (LimitNOFILE, ulimit -n)",
             LOG_UINT("places", places->n_max), LOG_TEXT("client", name),
             LOG_UINT("connections-of-client", crowd->n));
}

struct place *places_find_idle(struct places *places, const char *address)
{
    const struct place_host *crowd = find_largest(places);
    const struct place_host *own =
        find_host(places, slice_before_last(slice_str(address), ':'));
    struct place *longest;

    if (!places->said || places->now_ms - places->said_ms >= SAY_AGAIN_MS) {
        places->said = true;
        places->said_ms = places->now_ms;
        say_taken(places);
    }
    if (crowd == NULL) {
        return NULL;
    }
    if (crowd->n > (own != NULL ? own->n : 0) + 1) { /* and still has no fewer then */
        return container_of(crowd->idle.next, struct place, own);
    }
    longest = container_of(places->idle.next, struct place, idle);
    return places->now_ms - longest->idle_ms >= LIMIT_IDLE_MS ? longest : NULL;
}
