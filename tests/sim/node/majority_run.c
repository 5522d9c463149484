#include "tests/sim/node/majority_run.h"

#include <stdio.h>

#include "base/check.h"
#include "base/minmax.h"
#include "node/node_parts.h"
#include "raftlog/liveness_bugs.h"
#include "tests/sim/node/healthy_majority.h"
#include "tests/sim/world/sim_net.h"

#define PROBE_HOST   20
#define CLIENTS_HOST 21
#define APPLY_LAG    12 /* so small that the probe's writes reach it */
#define STAGE        (4 * SIM_S)
#define FOREVER      (3600 * SIM_S)
#define FOUNDING     (30 * SIM_S)

/* ---- the cluster ---- */

void majority_run_open(struct majority_run *run, uint64_t seed)
{
    *run = (struct majority_run){.world = sim_world_new(seed)};
    run->rng = sim_rng_split(sim_world_rng(run->world));
}

void majority_run_for(struct majority_run *run, uint64_t duration)
{
    uint64_t end = sim_world_now(run->world) + duration;

    while (run->cluster.failure[0] == '\0' && sim_world_step(run->world, end)) {
    }
}

static void ignore_event(void *owner, struct node_member *leader)
{
}

static void configure(struct majority_run *run, unsigned bugs)
{
    const struct pattern *pattern = &run->pattern;
    struct node_cluster *cluster = &run->cluster;

    node_cluster_open(cluster, run->world, pattern->n_voters);
    if (pattern->change != CHANGE_NONE) {
        node_cluster_add_machines(cluster, pattern->n_voters + 1);
    }
    if (pattern->short_logs) {
        node_cluster_shorten_logs(cluster, 5, 5, 10);
    }
    cluster->apply_lag = APPLY_LAG;
    cluster->waiting_bytes = LIMIT_UNCOMMITTED_BYTES;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        struct config *config = &cluster->members[i].config;

        cluster->members[i].liveness_bugs = bugs;
        config->early_commit = pattern->early_commit;
        config->strict_reconfig = false;
        if (pattern->election_ms != 0) {
            config->election_ms = pattern->election_ms;
            config->heartbeat_ms = pattern->election_ms / 10;
        }
    }
}

/* Early commit and membership changes need the latest cluster version. */
static uint32_t await_leader(struct majority_run *run)
{
    for (;;) {
        majority_run_for(run, SIM_S);
        CHECK(run->cluster.failure[0] == '\0');
        CHECK(sim_world_now(run->world) < FOUNDING);
        for (uint32_t i = 0; i < run->pattern.n_voters; i++) {
            const struct node_member *member = &run->cluster.members[i];

            if (member->node->status.ready && node_member_is_raised(member)) {
                return i;
            }
        }
    }
}

static uint64_t majority_term(const struct majority_run *run)
{
    uint64_t term = 0;

    for (uint32_t i = run->pattern.n_voters / 2; i < run->pattern.n_voters; i++) {
        const struct node *node = run->places[i]->node;

        term = u64_max(term, node != NULL ? node->status.term : 0);
    }
    return term;
}

uint64_t majority_run_commit(const struct majority_run *run)
{
    uint64_t commit = 0;

    for (uint32_t i = run->pattern.n_voters / 2; i < run->pattern.n_voters; i++) {
        const struct node *node = run->places[i]->node;

        commit = u64_max(commit, node != NULL ? node->status.commit_index : 0);
    }
    return commit;
}

void majority_run_start(struct majority_run *run, unsigned bugs)
{
    uint32_t n = run->pattern.n_voters;
    uint32_t first;

    configure(run, bugs);
    run->observer = node_observer_new(&run->cluster, ignore_event, NULL);
    for (uint32_t i = 0; i < n; i++) {
        node_member_start(&run->cluster.members[i]);
    }
    first = await_leader(run) + !run->pattern.has_leader;
    for (uint32_t i = 0; i < n; i++) {
        struct node_member *member = &run->cluster.members[(first + i) % n];

        run->places[i] = member;
        if (i >= n / 2) {
            run->addresses[i - n / 2] = member->client_address;
        } else if (run->pattern.old_minority) {
            member->liveness_bugs = LIVENESS_BUGS_OF_0_9;
            node_set_liveness_bugs(member->node, member->liveness_bugs);
        }
    }
    run->clients = majority_clients_open(&run->cluster, CLIENTS_HOST, run->addresses,
                                         n / 2 + 1, sim_rng_split(&run->rng));
    run->first_term = majority_term(run);
}

void majority_run_probe(struct majority_run *run)
{
    run->probe = commit_probe_start(run->world, PROBE_HOST, run->addresses,
                                    run->pattern.n_voters / 2 + 1, &run->rng);
}

/* ---- faults ---- */

void majority_run_set_state(struct majority_run *run, uint32_t place,
                            enum voter_state state)
{
    static const unsigned lanes[VOTER_NSTATES] = {
        [VOTER_HUNG_LOG] = 1U << ENV_LANE_LOG,
        [VOTER_HUNG_VOTE] = 1U << ENV_LANE_VOTE,
        [VOTER_HUNG_DATABASE] = 1U << ENV_LANE_STATE | 1U << ENV_LANE_MARK,
        [VOTER_HUNG_DISK] = ~0U,
    };
    struct node_member *member = run->places[place];

    sim_host_hang(member->host, lanes[state]);
    if (state == VOTER_FULL) {
        node_member_fill_disk(member, 8 * MIB);
    } else if (state == VOTER_SLOW) {
        sim_host_set_latency(member->host, 300 * SIM_MS, 900 * SIM_MS);
    } else if (state == VOTER_VERY_SLOW) {
        sim_host_set_latency(member->host, SIM_S, 5 * SIM_S);
    } else if (state == VOTER_PAUSED) {
        sim_host_freeze(member->host, sim_world_now(run->world) + FOREVER);
    } else if (state >= VOTER_KILLED && member->node != NULL) {
        node_member_kill(member, state == VOTER_POWERED_OFF, false);
    }
}

/* The bytes of link: whether to cut it, and its two hosts. */
static void on_flap(void *owner, uint64_t link)
{
    struct majority_run *run = owner;
    struct sim_net *net = sim_world_net(run->world);
    uint64_t next = sim_rng_between(&run->rng, 100 * SIM_MS, 2500 * SIM_MS);

    sim_net_cut(net, link >> 8 & 0xff, link >> 16, link & 1);
    sim_net_cut(net, link >> 16, link >> 8 & 0xff, link & 1);
    sim_world_at(run->world, sim_world_now(run->world) + next, on_flap, run, link ^ 1);
}

void majority_run_set_link(struct majority_run *run, uint32_t a, uint32_t b,
                           enum link_state state)
{
    struct sim_net *net = sim_world_net(run->world);
    uint32_t near = run->places[a]->number;
    uint32_t far = run->places[b]->number;

    sim_net_cut(net, near, far, state == LINK_CUT || state == LINK_MUTE);
    sim_net_cut(net, far, near, state == LINK_CUT || state == LINK_DEAF);
    if (state == LINK_LOSSY) {
        sim_net_set_loss(net, near, far, 300000);
    } else if (state == LINK_FLAPPING) {
        on_flap(run, near << 16 | far << 8 | 1);
    }
}

static void set_states(struct majority_run *run)
{
    for (uint32_t i = 0; i < run->pattern.n_voters / 2; i++) {
        majority_run_set_state(run, i, run->pattern.states[i]);
    }
}

static void set_links(struct majority_run *run)
{
    for (uint32_t i = 0; i < run->pattern.n_voters / 2; i++) {
        for (uint32_t k = i + 1; k < run->pattern.n_voters; k++) {
            majority_run_set_link(run, i, k, run->pattern.links[i][k]);
        }
    }
}

/* Half of the requests race with the first fault, which is `delay` away. */
static void plan_change(struct majority_run *run, uint64_t delay)
{
    uint64_t at = sim_world_now(run->world) + delay - 20 * SIM_MS;
    uint32_t faulty = sim_rng_between(&run->rng, 0, run->pattern.n_voters / 2 - 1);

    at += sim_rng_between(&run->rng, 0,
                          sim_rng_chance(&run->rng, 500000) ? 20 * SIM_MS : 2 * STAGE);
    if (run->pattern.change == CHANGE_ADD) {
        majority_clients_add(run->clients, &run->cluster.members[run->pattern.n_voters],
                             at);
    } else if (run->pattern.change == CHANGE_REMOVE_FAULTY) {
        majority_clients_remove(run->clients, run->places[faulty], at);
    }
}

void majority_run_play(struct majority_run *run)
{
    const struct pattern *pattern = &run->pattern;
    uint64_t delay = sim_rng_between(&run->rng, SIM_S, 2 * SIM_S);
    uint64_t stage = pattern->order == ORDER_TOGETHER
                         ? 0
                         : sim_rng_between(&run->rng, STAGE / 16, STAGE);
    bool links_first = pattern->order >= ORDER_LINKS_FIRST;

    plan_change(run, delay);
    if (!pattern->is_idle) {
        majority_run_probe(run);
    }
    if (pattern->large_writes) {
        majority_clients_write(run->clients, 1, MIB, 2000);
    }
    majority_run_for(run, delay);
    (links_first ? set_links : set_states)(run);
    majority_run_for(run, pattern->order == ORDER_LINKS_EARLY ? stage + STAGE : stage);
    (links_first ? set_states : set_links)(run);
    if (run->probe != NULL) {
        commit_probe_forgive(run->probe); /* the second fault may strike an election */
    } else {
        majority_run_for(run, sim_rng_between(&run->rng, 0, STAGE));
        majority_run_probe(run);
    }
    majority_run_for(run, 3 * healthy_majority_wait_max_ms(&run->cluster) * SIM_MS);
}

/* ---- the end ---- */

void majority_run_close(struct majority_run *run, struct majority_outcome *outcome)
{
    *outcome = (struct majority_outcome){.terms = majority_term(run) - run->first_term};
    (void)snprintf(outcome->failure, sizeof(outcome->failure), "%s",
                   run->cluster.failure);
    if (outcome->failure[0] == '\0' && majority_clients_await_change(run->clients)) {
        (void)snprintf(outcome->failure, sizeof(outcome->failure),
                       "the membership change was never committed");
    }
    if (run->probe != NULL) {
        outcome->wait_ms = commit_probe_worst_ms(run->probe, 0);
        commit_probe_close(run->probe);
    }
    majority_clients_close(run->clients);
    node_observer_free(run->observer);
    node_cluster_close(&run->cluster);
    sim_world_free(run->world);
}
