#include "tests/sim/node/lasting_minority.h"

#include "tests/sim/node/commit_probe.h"
#include "tests/sim/node/healthy_majority.h"
#include "tests/sim/world/sim_net.h"

#define FOREVER (3600 * SIM_S)
#define REPEAT  (20 * SIM_MS)

enum lasting_fault { LASTING_DEAD, LASTING_FROZEN, LASTING_HUNG_DISK, LASTING_NONE };

struct faulty_member {
    struct node_member *member;
    enum lasting_fault fault;
    uint64_t cuts; /* two bits per other member, one for each direction */
};

static struct faulty_member draw_fault(struct node_member *member, struct sim_rng *rng)
{
    struct faulty_member faulty = {member, sim_rng_between(rng, 0, LASTING_NONE)};

    if (faulty.fault == LASTING_NONE || sim_rng_chance(rng, 500000)) {
        faulty.cuts = sim_rng_between(rng, 0, 0xfff);
    }
    return faulty;
}

/* Called repeatedly, because the ends of earlier faults would undo it. */
static void keep_faulty(const struct faulty_member *faulty)
{
    struct node_member *member = faulty->member;
    struct sim_world *world = member->cluster->world;

    if (faulty->fault == LASTING_DEAD && member->node != NULL) {
        node_member_kill(member, faulty->cuts & 1, false);
        member->absent = true;
    } else if (faulty->fault == LASTING_FROZEN) {
        sim_host_freeze(member->host, sim_world_now(world) + FOREVER);
    } else if (faulty->fault == LASTING_HUNG_DISK) {
        sim_host_set_latency(member->host, FOREVER, FOREVER);
    }
    for (uint32_t i = 1; i <= member->cluster->n_members; i++) {
        sim_net_cut(sim_world_net(world), member->number, i, faulty->cuts >> 2 * i & 1);
        sim_net_cut(sim_world_net(world), i, member->number, faulty->cuts >> 2 * i & 2);
    }
}

void lasting_minority_check(struct node_cluster *cluster, uint32_t host,
                            struct sim_rng *rng)
{
    struct sim_world *world = cluster->world;
    uint32_t n_faulty = (cluster->n_members - 1) / 2;
    uint32_t first = (uint32_t)sim_rng_between(rng, 0, cluster->n_members - 1);
    uint64_t end =
        sim_world_now(world) + 3 * healthy_majority_wait_max_ms(cluster) * SIM_MS;
    struct faulty_member faulty[CLUSTER_MEMBERS_MAX];
    const char *addresses[CLUSTER_MEMBERS_MAX];
    struct healthy_majority health = {0};
    struct commit_probe *probe;

    for (uint32_t i = 0; i < cluster->n_members; i++) {
        struct node_member *member = &cluster->members[(first + i) % cluster->n_members];

        if (i < n_faulty) {
            faulty[i] = draw_fault(member, rng);
        } else {
            addresses[i - n_faulty] = member->client_address;
        }
    }
    probe =
        commit_probe_start(world, host, addresses, cluster->n_members - n_faulty, rng);
    while (cluster->failure[0] == '\0' && sim_world_now(world) < end) {
        uint64_t next = sim_world_now(world) + REPEAT;

        for (uint32_t i = 0; i < n_faulty; i++) {
            keep_faulty(&faulty[i]);
        }
        while (cluster->failure[0] == '\0' && sim_world_step(world, next)) {
        }
        healthy_majority_check(&health, cluster, commit_probe_waiting_ms(probe),
                               cluster->failure, sizeof(cluster->failure));
    }
    commit_probe_close(probe);
}
