/* The set of client connections: listeners, the connection limit, and the steps of a turn
 * that concern all connections.
 *
 * Without a free slot, a new connection is reset before it receives any HTTP/2. gRPC
 * clients then try another member and back off. After a GOAWAY they would return at once.
 *
 * Enrolling connections have slots of their own and evict only each other. A connection's
 * kind is known only after its handshake, so a managed member without a free ordinary
 * slot lends it one of those until then.
 */
#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/http/conn_private.h"
#include "node/io/io_hub.h"

#define IO_BATCH_BYTES (64 * KIB) /* an I/O thread gets so much before the flush ends */

#define ENROLL_SLOTS_MAX  256
#define ENROLL_SLOTS_PART 8 /* of all slots, if that is fewer */

/* Evicts a connection if all slots are in use. False: there is no slot for stream. */
static bool make_room(struct conns *conns, struct conn_slots *slots,
                      struct stream *stream)
{
    struct conn_slot *idle;
    struct flow *excess = NULL;

    if (slots->n < slots->n_max) {
        return true;
    }
    metrics_add(conns->options.metrics, METRIC_CLIENT_REFUSED, 1);
    limits_refuse(&conns->options.metrics->limits, LIMIT_KIND_CONNECTIONS);
    idle = conn_slots_find_idle(slots, conns->net->ops->peer_address(stream));
    if (slots == &conns->slots) {
        excess = flow_find_excess(conns->options.accounts, slots->n_max);
    }
    if (idle != NULL || excess != NULL) {
        conn_evict(idle != NULL ? container_of(idle, struct conn, slot)
                                : container_of(excess, struct conn, flow));
    }
    return idle != NULL || excess != NULL;
}

static void on_accepted(void *owner, struct stream *stream, enum conn_use use)
{
    struct conns *conns = owner;
    struct conn_slots *slots = &conns->slots;

    if (slots->n == slots->n_max && conns->enroll_slots.n_max > 0) {
        slots = &conns->enroll_slots;
    }
    if (make_room(conns, slots, stream)) {
        conn_open(conns, slots, stream, use);
    } else {
        conns->net->ops->close(stream, true);
    }
}

bool conns_place(struct conn *conn)
{
    struct conns *conns = conn->conns;
    struct conn_slots *slots = conn->is_enrolling ? &conns->enroll_slots : &conns->slots;

    if (slots == conn->slots) {
        return true;
    }
    if (slots->n_max == 0 || !make_room(conns, slots, conn->stream)) {
        return false;
    }
    conn_slots_remove(conn->slots, &conn->slot);
    conn_slots_add(slots, &conn->slot, conn_address(conn));
    conn->slots = slots;
    return true;
}

void conns_reserve_for_enrollment(struct conns *conns)
{
    struct conn_slots *slots = &conns->slots;
    size_t n = u64_min(ENROLL_SLOTS_MAX, slots->n_max / ENROLL_SLOTS_PART);

    if (conns->enroll_slots.n_max == 0 && n > 0 && slots->n + n <= slots->n_max) {
        conn_slots_split(slots, n, &conns->enroll_slots);
    }
}

struct conns *conns_open(const struct conns_options *options)
{
    struct conns *conns = mem_zero(sizeof(*conns));

    conns->options = *options;
    conns->net = options->env->net;
    if (options->env->io != NULL) {
        conns->net = io_hub_net(options->env->io);
        conns->io_calls = io_hub_calls(options->env->io);
    }
    conns->listeners =
        (struct listeners){.net = conns->net, .accepted = on_accepted, .owner = conns};
    conn_slots_init(&conns->slots, conns->net, conns_now_ms(conns));
    list_init(&conns->all);
    list_init(&conns->marked);
    conns->goodbye_ms = UINT64_MAX;
    buf_init(&conns->out, 2 * LIMIT_FLUSH_BYTES);
    return conns;
}

int conns_listen(struct conns *conns, const char *address, enum net_security security,
                 enum conn_use use, struct err *err)
{
    return listeners_add(&conns->listeners, address, security, use, err);
}

void conns_accept(struct conns *conns)
{
    listeners_accept(&conns->listeners);
}

void conns_answer(struct conns *conns)
{
    if (conns->answers) {
        return;
    }
    conns->answers = true;
    LIST_FOREACH (item, &conns->all) {
        conn_answer(container_of(item, struct conn, link));
    }
}

/* Clients that did not answer the goodbye are not waited for: their open calls are. */
static void conns_press(struct conns *conns)
{
    conns->goodbye_ms = UINT64_MAX;
    LIST_FOREACH (item, &conns->all) {
        struct conn *conn = container_of(item, struct conn, link);

        if (conn->state == CONN_HTTP2) {
            wire_go_away_now(conn->wire);
            conn_mark(conn);
        }
    }
}

void conns_flush(struct conns *conns)
{
    const struct pool *unsent = &conns->options.limits.memory->unsent;
    struct io_hub *io = conns->options.env->io;
    size_t held = unsent->held;
    size_t n_pages = 0;
    struct list batch;

    if (conns_now_ms(conns) >= conns->goodbye_ms) {
        conns_press(conns);
    }
    conns->n_begun = 0;
    list_init(&batch);
    list_splice_tail(&batch, &conns->marked);
    while (!list_empty(&batch)) {
        struct conn *conn = container_of(batch.next, struct conn, marked);

        list_del(&conn->marked);
        if (conn_asks_for_page(conn) && ++n_pages > LIMIT_PAGES) {
            conn_mark(conn); /* pages cost more than answers, and nobody waits for them */
        } else {
            conn_flush(conn);
        }
        if (io != NULL) {
            io_hub_flush(io, IO_BATCH_BYTES);
        }
    }
    if (io != NULL) {
        io_hub_flush(io, 0);
    }
    /* Calls may be waiting for the memory that was released. */
    wire_memory_grant(conns->options.limits.memory);
    if (!list_empty(&conns->marked) ||
        (held > LIMIT_CLIENT_SMALL && unsent->held < held)) {
        conns->options.env->ops->wake(conns->options.env);
    }
}

void conns_tick(struct conns *conns, uint64_t now_ms)
{
    conn_slots_tick(&conns->slots, now_ms);
    conn_slots_tick(&conns->enroll_slots, now_ms);
    LIST_FOREACH (item, &conns->all) {
        conn_tick(container_of(item, struct conn, link), now_ms);
    }
}

void conns_woke(struct conns *conns, uint64_t now_ms)
{
    LIST_FOREACH (item, &conns->all) {
        struct conn *conn = container_of(item, struct conn, link);

        conn->since_ms = now_ms;
        flow_woke(&conn->flow, now_ms);
        webs_woke(&conn->webs, now_ms);
        if (conn->http1 != NULL) {
            http1_woke(conn->http1, now_ms);
        }
    }
}

uint64_t conns_deadline_ms(const struct conns *conns)
{
    return conns->goodbye_ms;
}

void conns_go_away(struct conns *conns)
{
    conns->going_away = true;
    conns->goodbye_ms = conns_now_ms(conns) + LIMIT_GOODBYE_MS;
    listeners_close(&conns->listeners);
    LIST_FOREACH (item, &conns->all) {
        struct conn *conn = container_of(item, struct conn, link);

        if (conn->state == CONN_HTTP2) {
            wire_go_away(conn->wire);
            pipeline_finish(&conn->pipeline);
        } else if (conn->state == CONN_HTTP1) {
            http1_finish(conn->http1);
        }
        conn_mark(conn);
    }
}

size_t conns_count(const struct conns *conns)
{
    return conns->slots.n + conns->enroll_slots.n;
}

size_t conns_count_max(const struct conns *conns)
{
    return conns->slots.n_max + conns->enroll_slots.n_max;
}

void conns_close(struct conns *conns)
{
    listeners_close(&conns->listeners);
    LIST_FOREACH_SAFE (item, &conns->all) {
        conn_free(container_of(item, struct conn, link), false);
    }
    buf_close(&conns->out);
    conn_slots_close(&conns->slots);
    conn_slots_close(&conns->enroll_slots);
    free(conns);
}
