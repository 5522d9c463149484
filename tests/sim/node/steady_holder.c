#include "tests/sim/node/steady_holder.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "rpc.pb-c.h"
#include "tests/sim/node/lease_keeper.h"
#include "tests/sim/node/node_cluster.h"
#include "tests/sim/world/sim_caller.h"

#define LEASE_ID 0x57ead1
#define TTL_S    3
#define RENEW_MS 500
#define GRANT_MS 1000 /* timeout of a grant, and the pause before the next one */
#define NOT_YET  UINT64_MAX

struct steady_holder {
    struct env *env;
    struct sim_caller caller;
    struct lease_keeper keepers[CLUSTER_MEMBERS_MAX];
    uint32_t n_keepers;
    struct lease_life life;
    uint64_t grant_ms;    /* when to try the grant again */
    uint64_t alive_since; /* when the first renewal was acknowledged */
    bool stopped;
};

/* A grant can expire before any renewal has found it; it is repeated until one has. */
static void on_granted(void *owner, int code, const char *text, struct slice reply)
{
    struct steady_holder *holder = owner;

    holder->grant_ms = env_mono_ms(holder->env) + GRANT_MS;
}

static void grant(struct steady_holder *holder)
{
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

    for (size_t i = 0; i < holder->life.n_asks; i++) {
        if (holder->life.asks[i].outcome == LEASE_DONE) {
            holder->alive_since =
                u64_min(holder->alive_since, holder->life.asks[i].answered);
        }
    }
    sim_caller_step(&holder->caller);
    if (holder->alive_since == NOT_YET && sim_caller_ready(&holder->caller) &&
        env_mono_ms(holder->env) >= holder->grant_ms) {
        request.id = LEASE_ID;
        request.ttl = TTL_S;
        sim_caller_call(&holder->caller, "/etcdserverpb.Lease/LeaseGrant", &request.base,
                        GRANT_MS);
    }
}

static void turn(void *owner)
{
    struct steady_holder *holder = owner;

    if (holder->alive_since == NOT_YET && !holder->stopped) {
        grant(holder);
    }
    for (uint32_t i = 0; i < holder->n_keepers; i++) {
        lease_keeper_step(&holder->keepers[i]);
    }
}

static uint64_t deadline_ms(void *owner)
{
    const struct steady_holder *holder = owner;
    uint64_t due_ms = UINT64_MAX;

    for (uint32_t i = 0; i < holder->n_keepers; i++) {
        due_ms = u64_min(due_ms, lease_keeper_due_ms(&holder->keepers[i]));
    }
    return due_ms;
}

static void stop(void *owner)
{
    struct steady_holder *holder = owner;

    holder->stopped = true;
    for (uint32_t i = 0; i < holder->n_keepers; i++) {
        lease_keeper_rest(&holder->keepers[i]);
    }
}

static bool idle(const void *owner)
{
    return ((const struct steady_holder *)owner)->stopped;
}

static const char *complaint(const void *owner)
{
    const struct steady_holder *holder = owner;
    bool gone = false;

    for (uint32_t i = 0; i < holder->n_keepers; i++) {
        if (holder->keepers[i].complaint[0] != '\0') {
            return holder->keepers[i].complaint;
        }
        gone |= holder->keepers[i].gone;
    }
    for (size_t i = 0; gone && i < holder->life.n_asks; i++) {
        const struct lease_ask *ask = &holder->life.asks[i];

        if (ask->outcome == LEASE_GONE && ask->sent > holder->alive_since) {
            return "a lease expired although it was renewed in time through every member";
        }
    }
    return NULL;
}

static void close_holder(void *owner)
{
    struct steady_holder *holder = owner;

    for (uint32_t i = 0; i < holder->n_keepers; i++) {
        lease_keeper_close(&holder->keepers[i]);
    }
    sim_caller_close(&holder->caller);
    lease_life_close(&holder->life);
    free(holder);
}

const struct sim_actor steady_holder_actor = {
    {turn, deadline_ms, NULL}, stop, idle, complaint, close_holder};

struct steady_holder *steady_holder_open(struct sim_place *place)
{
    struct steady_holder *holder = mem_zero(sizeof(*holder));

    holder->env = place->env;
    holder->life = (struct lease_life){.id = LEASE_ID, .ttl = TTL_S};
    holder->alive_since = NOT_YET;
    holder->n_keepers = place->n_addresses;
    sim_caller_open(&holder->caller, place, on_granted, holder);
    for (uint32_t i = 0; i < holder->n_keepers; i++) {
        struct sim_place one = {place->env, &place->addresses[i], 1,
                                sim_rng_split(&place->rng)};

        lease_keeper_open(&holder->keepers[i], &one);
        lease_keeper_keep(&holder->keepers[i], &holder->life, RENEW_MS);
    }
    return holder;
}
