/* Oversized replies are counted apart from the pool, so that a slow reader of a huge
 * range takes nothing from ordinary reads, not even from those of its own user. */
#include "node/rpc/reply_memory.h"

#include "base/limits.h"
#include "base/minmax.h"
#include "kv/scan.h"
#include "node/node_parts.h"
#include "node/rpc/calls.h"
#include "node/rpc/large_reply.h"
#include "node/rpc/reply_budget.h"

#define PART_SHARE 8 /* a part may take this fraction of the spare memory */

/* Many streams may wait for each other's client, so their minimum is lower. */
#define STREAM_PART_MIN (32 * KIB)
#define UNARY_PART_MIN  (128 * KIB)

static size_t built_bytes(const struct call *call)
{
    size_t bytes = arena_used_since(&call->arena, call->unbuilt) + call->charge.window;
    bool in_parts =
        call->large != NULL || call->charge.window > 0 || bytes >= LARGE_REPLY;

    return bytes + (in_parts ? LARGE_REPLY_SENDER : 0) +
           (call->scan != NULL ? call->scan->outside_bytes : 0);
}

static size_t rest_of(size_t max, size_t used)
{
    return used < max ? max - used : 0;
}

static void set_charge(struct call *call, size_t pooled, size_t oversized, bool complete)
{
    struct reply_charge *charge = &call->charge;
    struct flow *flow = call->flow;

    flow->building -= charge->complete ? 0 : charge->pooled;
    flow->n_oversized -= charge->complete && charge->oversized > 0;
    pool_set(&call->node->calls.memory.unsent, &flow->client.unsent, &charge->pooled,
             pooled);
    account_set_oversized(call_account(call), &charge->oversized, oversized);
    charge->complete = complete;
    flow->building += complete ? 0 : pooled;
    flow->n_oversized += complete && oversized > 0;
}

/* Whether the call's charge in the pool may become so many bytes. */
static bool fits(const struct call *call, size_t bytes)
{
    struct pool pool = call->node->calls.memory.unsent;
    struct pool_share share = call->flow->client.unsent;
    size_t user = pool_user_held(&share);
    size_t pooled = call->charge.pooled;

    share.user = share.user != NULL ? &user : NULL;
    pool_set(&pool, &share, &pooled, 0); /* on copies */
    return bytes <= pool_room(&pool, &share) ||
           (bytes <= LIMIT_CLIENT_SMALL &&
            (pool_allows(&pool, share.own, user) ||
             (!call->is_stream && flow_takes_small(call->flow))));
}

static bool may_be_oversized(struct call *call)
{
    const struct calls *calls = &call->node->calls;

    return call_account(call)->oversized == 0 &&
           calls->accounts.n_oversized < LIMIT_OVERSIZED &&
           flow_user_unsent(call->flow) <= calls->memory.unsent.max;
}

static struct reply_budget budget_of(const struct call *call)
{
    return reply_budget_of(call->node->config, call->node->upkeep.stats.index_bytes);
}

static bool fits_beyond_pool(const struct call *call, size_t bytes)
{
    const struct calls *calls = &call->node->calls;
    struct reply_budget budget = budget_of(call);
    size_t others =
        calls->memory.unsent.excess + calls->accounts.oversized - call->charge.oversized;

    return u64_min(bytes, budget.response) <= rest_of(budget.beyond_pool, others);
}

static bool try_charge(struct call *call, size_t bytes)
{
    bool is_oversized = call->charge.oversized > 0;

    if (!is_oversized && (bytes <= call->charge.pooled || fits(call, bytes))) {
        set_charge(call, u64_max(bytes, call->charge.pooled), 0, false);
    } else if ((is_oversized || may_be_oversized(call)) &&
               fits_beyond_pool(call, bytes)) {
        set_charge(call, 0, u64_max(bytes, 1), false);
    } else {
        return false;
    }
    return true;
}

bool reply_memory_grow(struct call *call)
{
    size_t bytes = built_bytes(call);

    if (!call->is_long && call->scan == NULL && bytes <= LIMIT_CLIENT_SMALL) {
        return true; /* the connection was found to take a reply, and it is sent at once
                      */
    }
    if (try_charge(call, bytes)) {
        return true;
    }
    /* Doubling bounds the work that repeated attempts waste. */
    call->charge.wanted = call->scan != NULL ? 2 * bytes : bytes;
    return false;
}

bool reply_memory_reserve(struct call *call)
{
    return try_charge(call, call->charge.wanted);
}

void reply_memory_keep(struct call *call)
{
    size_t bytes = built_bytes(call);
    bool pooled = bytes <= call->charge.pooled || fits(call, bytes);

    set_charge(call, pooled ? bytes : 0, pooled ? 0 : bytes, true);
}

void reply_memory_awaits_client(struct call *call, bool awaits)
{
    set_charge(call, call->charge.pooled, call->charge.oversized, awaits);
}

void reply_memory_release(struct call *call)
{
    call->charge.window = 0;
    if (call->charge.pooled > 0 || call->charge.oversized > 0) {
        set_charge(call, 0, 0, false);
        call->node->env->ops->wake(call->node->env); /* reads may be waiting for it */
    }
}

void reply_memory_ended(struct call *call)
{
    call->charge.answered = call->is_stream ? 0 : wire_queued(call->stream);
    call->flow->answered += call->charge.answered;
}

void reply_memory_closed(struct call *call)
{
    call->flow->answered -= call->charge.answered;
    if (call->charge.answered > 0 && !flow_takes_more(call->flow)) {
        call->node->env->ops->wake(call->node->env); /* reads may be waiting for it */
    }
}

size_t reply_memory_for_part(const struct call *call)
{
    const struct pool *pool = &call->node->calls.memory.unsent;
    size_t spare = rest_of(pool->max / SPARE_PART, pool->held - call->charge.pooled);

    return u64_max(u64_min(spare / PART_SHARE, LIMIT_RANGE_BYTES),
                   call->is_stream ? STREAM_PART_MIN : UNARY_PART_MIN);
}

/* largest: the limit of one response. */
static size_t user_headroom(const struct call *call, size_t largest)
{
    const struct calls *calls = &call->node->calls;
    const struct account *account =
        call->account != NULL ? call->account : &calls->accounts.anonymous;

    return rest_of(calls->memory.unsent.max + largest,
                   flow_user_unsent(call->flow) + account->oversized);
}

static size_t member_headroom(const struct call *call)
{
    const struct calls *calls = &call->node->calls;

    return rest_of(calls->memory.unsent.max + budget_of(call).beyond_pool,
                   calls->memory.unsent.held + calls->accounts.oversized);
}

size_t reply_memory_for_write(struct call *call)
{
    const struct calls *calls = &call->node->calls;
    size_t for_all =
        rest_of(calls->memory.unsent.max + LIMIT_OVERSIZED * calls->response_max,
                calls->accounts.oversized);
    size_t room = u64_min(user_headroom(call, calls->response_max),
                          u64_min(for_all, member_headroom(call)));
    size_t share = pool_room(&calls->memory.unsent, &call->flow->client.unsent);

    /* Another user's excess reduces the headroom, but not the share. */
    return u64_min(u64_max(u64_max(room, share), LIMIT_CLIENT_SMALL),
                   calls->response_max);
}

bool reply_memory_is_overdrawn(const struct call *call)
{
    return user_headroom(call, call->node->calls.response_max) == 0;
}

size_t reply_memory_events_max(const struct call *call)
{
    return budget_of(call).events;
}

/* A user that holds more than the whole pool leaves room for other users' events. */
size_t reply_memory_for_events(const struct call *call)
{
    size_t max = reply_memory_events_max(call);
    size_t excess =
        rest_of(flow_user_unsent(call->flow), call->node->calls.memory.unsent.max);
    size_t room = rest_of(member_headroom(call), u64_min(excess, LIMIT_WATCH_RING));

    return u64_min(u64_min(room, user_headroom(call, max)), max);
}
