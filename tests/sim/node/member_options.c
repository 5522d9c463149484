#include "tests/sim/node/member_options.h"

#include "base/mem.h"
#include "tests/sim/node/lease_keeper.h"

#define EARLY_SEEDS_PPM   500000
#define EARLY_MEMBERS_PPM 750000 /* in those seeds */

/* The seeds in NODE_SEEDS_FOUND that predate this have the remainders of the default. */
static void vary_election_timeout(struct node_cluster *cluster, uint64_t seed)
{
    static const uint32_t timeouts_ms[] = {1000, 1000, 1000, 2000, 1000, 500, 1000, 1000};
    uint32_t election_ms = timeouts_ms[seed % ARRAY_LEN(timeouts_ms)];

    for (uint32_t i = 0; i < cluster->n_members; i++) {
        cluster->members[i].config.election_ms = election_ms;
        cluster->members[i].config.heartbeat_ms = election_ms / 10;
    }
    lease_ttl_min_s = (3 * election_ms / 2 + 999) / 1000;
}

void member_options_draw(struct node_cluster *cluster,
                         const struct node_sim_options *options)
{
    struct sim_rng rng = {options->seed * 0x2545f4914f6cdd1du};
    bool is_early = sim_rng_chance(&rng, EARLY_SEEDS_PPM) && !options->no_early_commit;

    vary_election_timeout(cluster, options->seed);
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        cluster->members[i].config.batch_renewals = options->seed % 3 != 0;
    }
    for (uint32_t i = 0; is_early && i < cluster->n_members; i++) {
        cluster->members[i].config.early_commit = sim_rng_chance(&rng, EARLY_MEMBERS_PPM);
    }
}
