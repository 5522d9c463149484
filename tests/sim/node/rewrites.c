#include "tests/sim/node/rewrites.h"

#include "node/node_parts.h"

static void request(struct rewrites *rewrites, struct node_member *member)
{
    struct node *node = member->node;

    if (!node_member_is_up(member) || node->state != NODE_SERVING) {
        return;
    }
    node->defrag.slice_bytes = (int64_t)sim_rng_between(&rewrites->rng, 1, 2 * KIB);
    if (sim_rng_chance(&rewrites->rng, 300000)) {
        node->defrag.waste_min = (int64_t)(8 * KIB);
    } else {
        (void)defrag_request(&node->defrag);
    }
    node->env->ops->wake(node->env);
}

static void on_due(void *owner, uint64_t number)
{
    struct rewrites *rewrites = owner;
    struct node_cluster *cluster = rewrites->cluster;

    (void)number;
    if (rewrites->over) {
        return;
    }
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        if (sim_rng_chance(&rewrites->rng, 400000)) {
            request(rewrites, &cluster->members[i]);
        }
    }
    sim_world_at(cluster->world,
                 sim_world_now(cluster->world) +
                     sim_rng_between(&rewrites->rng, 0, rewrites->pause_max),
                 on_due, rewrites, 0);
}

void rewrites_start(struct rewrites *rewrites, struct node_cluster *cluster,
                    uint64_t seed)
{
    *rewrites = (struct rewrites){.cluster = cluster, .rng = {seed * 7919}};
    if (sim_rng_chance(&rewrites->rng, 500000)) {
        rewrites->pause_max = sim_rng_between(&rewrites->rng, SIM_S, 6 * SIM_S);
        sim_world_at(cluster->world, sim_world_now(cluster->world) + SIM_S, on_due,
                     rewrites, 0);
    }
}

void rewrites_stop(struct rewrites *rewrites)
{
    rewrites->over = true;
}

bool rewrites_ended(const struct rewrites *rewrites)
{
    for (uint32_t i = 0; i < rewrites->cluster->n_members; i++) {
        const struct node_member *member = &rewrites->cluster->members[i];

        if (node_member_is_up(member) &&
            (member->node->defrag.phase != DEFRAG_IDLE ||
             member->node->defrag.n_ended < member->node->defrag.requested)) {
            return false;
        }
    }
    return true;
}
