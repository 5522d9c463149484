#include "tests/sim/node/shared_stalls.h"

#include "base/minmax.h"
#include "raftlog/lease_bugs.h"

#define SEEDS_PERCENT 25
#define MIXED_PERCENT 25 /* of those seeds */

static uint64_t draw(struct shared_stalls *stalls, uint64_t low, uint64_t high)
{
    return sim_rng_between(&stalls->rng, low, high);
}

static bool percent(struct shared_stalls *stalls, uint32_t chance)
{
    return sim_rng_chance(&stalls->rng, chance * 10000);
}

static void set_syncs(struct node_cluster *cluster, uint64_t low, uint64_t high)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        sim_host_set_latency(cluster->members[i].host, low, high);
    }
}

static void on_fast_again(void *owner, uint64_t number)
{
    set_syncs(((struct shared_stalls *)owner)->nemesis->cluster, 50 * SIM_US,
              500 * SIM_US);
}

static void on_stall(void *owner, uint64_t until)
{
    sim_host_stall(owner, until);
}

static void on_power_failure(void *owner, uint64_t number)
{
    struct nemesis *nemesis = ((struct shared_stalls *)owner)->nemesis;

    if (nemesis_may_strike(nemesis)) {
        nemesis_strike(nemesis, FAULT_KILL_ALL, NULL);
    }
}

static void stall_all(struct shared_stalls *stalls, uint64_t now, uint64_t until)
{
    struct node_cluster *cluster = stalls->nemesis->cluster;
    uint64_t apart = percent(stalls, 30) ? 500 * SIM_MS : 0;

    for (uint32_t i = 0; i < cluster->n_members; i++) {
        sim_world_at(cluster->world, now + draw(stalls, 0, apart), on_stall,
                     cluster->members[i].host, until);
    }
    if (percent(stalls, 40)) {
        sim_world_at(cluster->world, until - SIM_MS, on_power_failure, stalls, 0);
    }
}

static void on_fault(void *owner, uint64_t number)
{
    struct shared_stalls *stalls = owner;
    struct sim_world *world = stalls->nemesis->world;
    uint64_t now = sim_world_now(world);
    uint64_t until = u64_min(now + draw(stalls, SIM_S, 12 * SIM_S), stalls->end);
    uint64_t sync = draw(stalls, SIM_S, 3 * SIM_S);

    if (until < now + SIM_S || !nemesis_may_strike(stalls->nemesis)) {
        return;
    }
    if (percent(stalls, 25) && until > now + 2 * sync) {
        set_syncs(stalls->nemesis->cluster, sync * 4 / 5, sync);
        sim_world_at(world, until - sync, on_fast_again, stalls, 0);
    } else {
        stall_all(stalls, now, until);
    }
    sim_world_at(world, until + draw(stalls, 0, 5 * SIM_S), on_fault, stalls, 0);
}

void shared_stalls_draw(struct shared_stalls *stalls, struct node_cluster *cluster,
                        uint64_t seed, bool always)
{
    *stalls = (struct shared_stalls){.rng = {seed * 0x9fb21c651e98df25U}};
    stalls->active = percent(stalls, SEEDS_PERCENT) || always;
    if (!stalls->active || !percent(stalls, MIXED_PERCENT)) {
        return;
    }
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        cluster->members[i].lease_bugs |= percent(stalls, 50) ? LEASE_BUGS_OF_0_10 : 0;
    }
}

void shared_stalls_start(struct shared_stalls *stalls, struct nemesis *nemesis,
                         uint64_t end)
{
    stalls->nemesis = nemesis;
    stalls->end = end;
    if (stalls->active) {
        sim_world_at(nemesis->world,
                     sim_world_now(nemesis->world) + draw(stalls, 2 * SIM_S, 6 * SIM_S),
                     on_fault, stalls, 0);
    }
}
