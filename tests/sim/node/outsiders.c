#include "tests/sim/node/outsiders.h"

/* A separate random stream leaves those of the other parts unchanged. */
void outsiders_draw(struct outsiders *outsiders, struct node_cluster *cluster,
                    uint64_t seed)
{
    *outsiders = (struct outsiders){.cluster = cluster, .rng = {~seed}};
    if (sim_rng_chance(&outsiders->rng, 500000)) {
        cluster->wal_start = sim_rng_between(&outsiders->rng, 16 * KIB, 256 * KIB);
    }
    if (cluster->wal_start != 0 && sim_rng_chance(&outsiders->rng, 700000)) {
        outsiders->pause_max = sim_rng_between(&outsiders->rng, 100 * SIM_MS, 3 * SIM_S);
        outsiders->stay_max = sim_rng_between(&outsiders->rng, 100 * SIM_MS, 10 * SIM_S);
    }
}

static void on_leave(void *owner, uint64_t number)
{
    struct outsiders *outsiders = owner;

    if (!outsiders->over) {
        node_member_read_no_more(&outsiders->cluster->members[number]);
    }
}

static void on_visit(void *owner, uint64_t number)
{
    struct outsiders *outsiders = owner;
    struct sim_world *world = outsiders->cluster->world;
    uint64_t now = sim_world_now(world);
    uint64_t visited =
        sim_rng_between(&outsiders->rng, 0, outsiders->cluster->n_members - 1);

    (void)number;
    if (outsiders->over) {
        return;
    }
    node_member_read(&outsiders->cluster->members[visited]);
    sim_world_at(world, now + sim_rng_between(&outsiders->rng, 0, outsiders->stay_max),
                 on_leave, outsiders, visited);
    sim_world_at(world, now + sim_rng_between(&outsiders->rng, 0, outsiders->pause_max),
                 on_visit, outsiders, 0);
}

void outsiders_start(struct outsiders *outsiders)
{
    struct sim_world *world = outsiders->cluster->world;

    if (outsiders->pause_max != 0) {
        sim_world_at(world, sim_world_now(world) + SIM_S, on_visit, outsiders, 0);
    }
}

void outsiders_stop(struct outsiders *outsiders)
{
    outsiders->over = true;
}

void outsiders_end(struct outsiders *outsiders)
{
    for (uint32_t i = 0; i < outsiders->cluster->n_members; i++) {
        node_member_read_no_more(&outsiders->cluster->members[i]);
    }
}
