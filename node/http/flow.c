/* A connection that holds much memory and makes no progress is closed once that memory is
 * short. One user's shortage does not close the connections of other users. */
#include "node/http/flow.h"

#include "base/check.h"
#include "base/mem.h"

#define LAST_PART 8 /* with less than this part free, a pool is short for every user */

/* A connection with at most this part of the pool in unsent replies may be slow, as long
 * as other connections can still get twice as much. */
#define MODEST_PART 32

void flow_open(struct flow *flow, struct wire_memory *memory, uint64_t now_ms)
{
    *flow = (struct flow){.memory = memory, .moved_ms = now_ms};
    list_init(&flow->link);
}

void flow_close(struct flow *flow)
{
    flow_set_buffered(flow, 0);
    CHECK(flow->client.received.own == 0);
    CHECK(flow->client.unsent.own == 0);
    CHECK(flow->n_oversized == 0);
    flow_charge(flow, NULL);
}

void flow_charge(struct flow *flow, struct account *account)
{
    struct account *before = flow->account;

    if (account == before) {
        return;
    }
    pool_move(&flow->memory->received, &flow->client.received,
              account != NULL ? &account->received : NULL);
    pool_move(&flow->memory->unsent, &flow->client.unsent,
              account != NULL ? &account->unsent : NULL);
    list_del(&flow->link);
    flow->account = account;
    if (before != NULL) {
        before->n_flows--;
        account_drop(before);
    }
    if (account != NULL) {
        const struct account *crowded = account->all->crowded;

        list_add_tail(&account_hold(account)->flows, &flow->link);
        account->n_flows++;
        if (crowded == NULL || account->n_flows > crowded->n_flows) {
            account->all->crowded = account;
        }
    }
}

void flow_set_buffered(struct flow *flow, size_t bytes)
{
    pool_set(&flow->memory->unsent, &flow->client.unsent, &flow->buffered, bytes);
}

bool flow_takes_more(const struct flow *flow)
{
    return pool_allows(&flow->memory->unsent, flow->client.unsent.own,
                       pool_user_held(&flow->client.unsent));
}

bool flow_takes_small(const struct flow *flow)
{
    return flow->answered + flow->building + flow->buffered <= LIMIT_CLIENT_SMALL;
}

size_t flow_user_unsent(const struct flow *flow)
{
    return flow->account != NULL ? flow->account->unsent : flow->memory->unsent.held;
}

/* ---- stalled clients ---- */

static bool is_short_for(const struct pool *pool, const struct pool_share *share)
{
    if (share->user == NULL) {
        return pool_is_short(pool);
    }
    return *share->user > pool->max / 2 || pool_left(pool) < pool->max / LAST_PART;
}

/* gRPC opens its window in steps of several MiB, so a steady reader can look stalled. */
static bool hoards_replies(const struct flow *flow)
{
    const struct pool *pool = &flow->memory->unsent;
    const struct pool_share *share = &flow->client.unsent;
    size_t unsent = share->own - flow->building;
    size_t modest = pool->max / MODEST_PART;

    return unsent > LIMIT_CLIENT_SMALL && is_short_for(pool, share) &&
           (unsent > modest || pool_room(pool, share) < 2 * modest);
}

/* The connection holds scarce memory that only its client can release. */
static bool hoards(const struct flow *flow)
{
    const struct wire_client *client = &flow->client;
    size_t expected = client->partial - client->waiting;

    return flow->n_oversized > 0 || client->overdrawn ||
           (expected > LIMIT_CLIENT_SMALL &&
            is_short_for(&flow->memory->received, &client->received)) ||
           hoards_replies(flow);
}

const char *flow_why_stalled(struct flow *flow, uint64_t n_moved, size_t backlog,
                             uint64_t now_ms)
{
    bool hoarding = hoards(flow);

    if ((backlog == 0 && !hoarding) || n_moved - flow->n_moved > LIMIT_CLIENT_SMALL) {
        flow->n_moved = n_moved;
        flow->moved_ms = now_ms;
    }
    if (backlog > 0 && now_ms - flow->moved_ms >= LIMIT_STALLED_MS) {
        return "the client has read almost none of its responses for two minutes";
    }
    if (hoarding && now_ms - flow->moved_ms >= LIMIT_HOARD_MS) {
        return "the client is too slow to send requests or read responses, and other "
               "clients need the memory";
    }
    return NULL;
}

void flow_woke(struct flow *flow, uint64_t now_ms)
{
    flow->moved_ms = now_ms;
}

struct flow *flow_find_excess(const struct accounts *accounts, size_t n_max)
{
    const struct account *crowded = accounts->crowded;

    if (crowded == NULL || crowded->n_flows == 0 ||
        account_may_grow(crowded, crowded->n_flows, crowded->n_flows, n_max)) {
        return NULL;
    }
    return container_of(crowded->flows.prev, struct flow, link);
}
