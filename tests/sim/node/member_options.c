#include "tests/sim/node/member_options.h"

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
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

static void set_snapshot_rate(struct node_cluster *cluster, uint64_t bytes_per_second)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        cluster->members[i].config.state_rate = bytes_per_second;
    }
}

/* Small ones are reached. */
static void draw_limits(struct node_cluster *cluster,
                        const struct node_sim_options *options, struct sim_rng *rng)
{
    uint64_t most = options->mix == MIX_WATCHES ? 20 : 100;

    if (most < 100 || sim_rng_chance(rng, 850000)) {
        node_cluster_shorten_logs(cluster, sim_rng_between(rng, 1, most),
                                  sim_rng_between(rng, 1, most),
                                  sim_rng_between(rng, 1, 2 * most));
    }
    if (sim_rng_chance(rng, 700000)) {
        cluster->state_chunk = sim_rng_between(rng, 2 * KIB, 64 * KIB);
    }
    if (sim_rng_chance(rng, 500000)) {
        uint64_t rate = sim_rng_between(rng, 20 * KIB, 500 * KIB);
        size_t chunk = cluster->state_chunk ? cluster->state_chunk : LIMIT_STATE_CHUNK;

        /* These rates are below the minimum of --state-stream-rate, at which every stream
         * gets a chunk before it times out. Chunks must shrink to keep that true. */
        cluster->state_chunk = u64_min(chunk, 2 * rate);
        set_snapshot_rate(cluster, rate);
    }
    if (sim_rng_chance(rng, 700000)) {
        cluster->watch_ring = KIB * sim_rng_between(rng, 1, 32);
    }
    if (options->mix == MIX_CIRCLES || sim_rng_chance(rng, 300000)) {
        cluster->lock_steps = sim_rng_between(rng, 20, 80);
    }
}

/* Most entries are applied in parts. With draws of its own, as outsiders_draw. */
static void draw_pause(struct node_cluster *cluster,
                       const struct node_sim_options *options)
{
    struct sim_rng rng = {options->seed ^ INT64_MAX};

    if (sim_rng_chance(&rng, 600000)) {
        cluster->pause = sim_rng_between(&rng, 1, 12);
    }
}

void member_options_draw_limits(struct node_cluster *cluster,
                                const struct node_sim_options *options,
                                struct sim_rng *rng)
{
    draw_limits(cluster, options, rng);
    draw_pause(cluster, options);
    if (options->focus || options->core) {
        set_snapshot_rate(cluster, 10 * MIB); /* these modes wait only briefly */
    }
}
