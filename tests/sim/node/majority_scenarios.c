#include "tests/sim/node/majority_scenarios.h"

#include <stdio.h>

#include "node/node_parts.h"
#include "tests/sim/world/sim_net.h"

#define DURATION (24 * SIM_S)

static void set_syncs(struct majority_run *run, uint32_t place, uint64_t low_ms,
                      uint64_t high_ms)
{
    sim_host_set_latency(run->places[place]->host, low_ms * SIM_MS, high_ms * SIM_MS);
}

static void expect_commits(struct majority_run *run, uint64_t duration)
{
    uint64_t before = majority_run_commit(run);

    majority_run_for(run, duration);
    if (majority_run_commit(run) == before && run->cluster.failure[0] == '\0') {
        (void)snprintf(run->cluster.failure, sizeof(run->cluster.failure),
                       "nothing was committed");
    }
}

/* ---- a slow majority ---- */

/* The minority dies, and all but one of the others sync for longer than any election. */
static void elect_with_slow_voters(struct majority_run *run)
{
    uint32_t n = run->pattern.n_voters;

    majority_run_probe(run);
    for (uint32_t i = n / 2; i < n - 1; i++) {
        set_syncs(run, i, 2500, 2500);
    }
    majority_run_for(run, sim_rng_between(&run->rng, 3 * SIM_S, 6 * SIM_S));
    for (uint32_t i = 0; i < n / 2; i++) {
        majority_run_set_state(run, i, VOTER_KILLED);
    }
    majority_run_for(run, DURATION);
    expect_commits(run, DURATION / 2);
}

/* Every voter lacks a link, so any leader has a voter that agrees to depose it. Only the
 * commit timeout may start an election here. `sim disks` bounds the handovers of a leader
 * whose write lags behind. */
static void cut_ring(struct majority_run *run, uint64_t low_ms, uint64_t high_ms)
{
    uint32_t n = run->pattern.n_voters;

    for (uint32_t i = 0; i < n; i++) {
        set_syncs(run, i, low_ms, high_ms);
        run->places[i]->node->disk_health.handed_ms = UINT64_MAX;
    }
    majority_run_set_link(run, 0, 3, LINK_CUT);
    majority_run_set_link(run, 1, 4, LINK_CUT);
    majority_run_set_link(run, 2, 3, LINK_CUT);
    for (int i = 0; i < 3; i++) {
        expect_commits(run, 60 * SIM_S);
    }
}

static void load_slow_disks(struct majority_run *run)
{
    majority_run_probe(run);
    cut_ring(run, 1000, 5000);
}

static void load_crawling_disks(struct majority_run *run)
{
    majority_run_probe(run);
    cut_ring(run, 2000, 12000);
}

/* The disks are idle between the writes, so they do not look stalled. */
static void touch_slow_disks(struct majority_run *run)
{
    majority_clients_write(run->clients, 1, 1, 9000);
    cut_ring(run, 1000, 5000);
}

/* The commit of a burst's first entry queues for seconds behind the other entries. */
static void fill_slow_links(struct majority_run *run)
{
    sim_net_set_speed(sim_world_net(run->world), 4000); /* 250 kB/s */
    majority_clients_write(run->clients, MAJORITY_WRITERS_MAX, 32 * KIB, 12000);
    expect_commits(run, DURATION);
}

/* ---- a leader that appends nothing ---- */

/* The leader still hears a quorum, which includes the voter in place 1. */
static void cut_two_links(struct majority_run *run)
{
    majority_run_set_link(run, 0, 2, LINK_CUT);
    majority_run_set_link(run, 0, 3, LINK_CUT);
}

/* It reaches its limit of unapplied entries just before it can no longer commit. */
static void block_leader(struct majority_run *run)
{
    cut_two_links(run);
    majority_run_for(run, 5 * SIM_S);
    majority_run_set_state(run, 0, VOTER_HUNG_DATABASE);
    majority_clients_write(run->clients, MAJORITY_WRITERS_MAX, 1, 3600000);
    majority_run_for(run, 600 * SIM_MS);
    majority_run_set_state(run, 1, VOTER_FULL);
    majority_run_probe(run);
    majority_run_for(run, DURATION);
}

/* It never learns that two of the three full voters have space again. */
static void free_unreachable_disks(struct majority_run *run)
{
    for (uint32_t i = 1; i <= 3; i++) {
        majority_run_set_state(run, i, VOTER_FULL);
    }
    majority_run_for(run, sim_rng_between(&run->rng, SIM_S, 2 * SIM_S));
    cut_two_links(run);
    node_member_mend_disk(run->places[2]);
    node_member_mend_disk(run->places[3]);
    majority_run_probe(run);
    majority_run_for(run, DURATION);
}

/* ---- a leader that must stay ---- */

/* No majority can commit, so an election would only end the linearizable reads. */
static void hang_leader_beside_full_voter(struct majority_run *run)
{
    majority_run_probe(run);
    majority_run_set_link(run, 0, 1, LINK_CUT);
    majority_run_set_state(run, 1, VOTER_FULL);
    majority_run_set_state(run, 0, VOTER_HUNG_LOG);
    majority_run_for(run, DURATION);
}

/* Only the removed leader reaches a quorum, so a successor could not be elected. */
static void remove_only_possible_leader(struct majority_run *run)
{
    majority_run_set_state(run, 1, VOTER_KILLED);
    majority_run_set_state(run, 2, VOTER_KILLED);
    majority_run_set_link(run, 3, 4, LINK_CUT);
    majority_clients_remove(run->clients, run->places[0],
                            sim_world_now(run->world) + SIM_S);
    majority_run_probe(run);
    majority_run_for(run, DURATION);
}

const struct majority_scenario majority_scenarios[] = {
    {"slow-voter", elect_with_slow_voters, 3, true, 0, 3},
    {"slow-voters", elect_with_slow_voters, 5, true, 0, 3},
    {"slow-ring", load_slow_disks, 5, true, 0, 0},
    {"crawling-ring", load_crawling_disks, 5, true, 0, 1},
    {"idle-ring", touch_slow_disks, 5, true, 0, 0},
    {"slow-links", fill_slow_links, 3, false, 0, 0},
    {"blocked-leader", block_leader, 5, true, 8000, 3},
    {"freed-disks", free_unreachable_disks, 5, true, 8000, 3},
    {"no-successor", hang_leader_beside_full_voter, 3, true, 0, 0},
    {"removed-leader", remove_only_possible_leader, 5, true, 2000, 0},
    {NULL},
};
