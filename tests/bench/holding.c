/* Mode hold: each connection is an idle holder, which renews one lease three times per
 * TTL. The holders' renewals are evenly spread. */
#include <stdlib.h>

#include "base/mem.h"
#include "tests/bench/lease.h"
#include "tests/bench/modes.h"

struct holder {
    struct connection *connection; /* NULL until its stream has begun */
    uint64_t lease;
    uint64_t asked_ns;
};

struct holding {
    uint64_t n_connected;
    uint64_t n_granted;
    uint64_t next;   /* index of the holder that renews next ... */
    uint64_t due_ns; /* ... at this time */
    struct holder holders[];
};

static void open_holding(struct load *load)
{
    struct holding *h =
        mem_zero(sizeof(*h) + load->o.connections * sizeof(h->holders[0]));

    h->due_ns = load_clock();
    load->state = h;
    load_connect(load, load->o.connections, 1, 0);
}

static void connected(struct load *load, struct connection *c)
{
    struct holding *h = load->state;

    c->slots[0].owner = &h->holders[h->n_connected++];
    connection_call(c, &c->slots[0], METHOD_GRANT, lease_grant_request(load->o.ttl),
                    load->now_ns);
}

static bool heard(struct connection *c, struct slot *slot, struct slice message)
{
    struct load *load = c->owner;
    struct holder *holder = slot->owner;

    if (slot->method == METHOD_GRANT) {
        return lease_granted(message, load->o.ttl, &holder->lease);
    }
    if (!lease_kept(message, holder->lease)) {
        load_call_error(load, c, slot, OUTCOME_WRONG);
        return false;
    }
    load_count(load, holder->asked_ns, 1);
    return true;
}

static void done(struct connection *c, struct slot *slot, enum outcome outcome)
{
    struct load *load = c->owner;

    if (outcome != OUTCOME_OK || slot->method != METHOD_GRANT) {
        load_call_error(load, c, slot, outcome);
        return;
    }
    connection_start(c, slot, METHOD_KEEP_ALIVE, load->now_ns);
    ((struct holder *)slot->owner)->connection = c;
    ((struct holding *)load->state)->n_granted++;
}

static void renew_due(struct load *load)
{
    struct holding *h = load->state;

    while (h->due_ns <= load->now_ns && load->first_error[0] == '\0') {
        struct holder *holder = &h->holders[h->next];

        if (holder->connection != NULL) {
            holder->asked_ns = load->now_ns;
            connection_say(holder->connection, &holder->connection->slots[0],
                           lease_keep_alive_request(holder->lease));
        }
        h->next = (h->next + 1) % load->o.connections;
        h->due_ns += load->o.ttl * UINT64_C(1000000000) / 3 / load->o.connections;
    }
}

static bool is_ready(const struct load *load)
{
    return ((const struct holding *)load->state)->n_granted == load->o.connections;
}

static void close_holding(struct load *load)
{
    free(load->state);
}

const struct mode mode_hold = {
    .name = "hold",
    .unit = "renewals",
    .help = "keep one lease alive on each connection",
    .lasting = true,
    .background = true,
    .tick_ms = 1,
    .open = open_holding,
    .connected = connected,
    .heard = heard,
    .done = done,
    .ready = is_ready,
    .tick = renew_due,
    .close = close_holding,
};
