/* One seed runs each scenario once: a healthy cluster of three or five members serves
 * busy or occasional clients, and then its disks slow down for a minute.
 *
 * A scenario fails if leadership changes too often, if a leader that must be replaced
 * stays too long, or if a request fails although the leader has not changed. The
 * invariants of node_observer.h and linearizability are checked as well. */
#include "tests/sim/node/slow_disks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "node/node_parts.h"
#include "tests/checkers/linear.h"
#include "tests/sim/node/node_client.h"
#include "tests/sim/node/node_cluster.h"
#include "tests/sim/node/node_observer.h"
#include "tests/sim/node/scenario_campaign.h"

#define CLIENTS_MAX       6
#define FIRST_CLIENT_HOST 20
#define KEYS              20
#define TIMEOUT_MS        10000
#define SETTLE            (5 * SIM_S)
#define DURATION          (60 * SIM_S)
#define CRASH_AFTER       (10 * SIM_S)
#define PAUSE             (4 * SIM_S)
#define ELECTION_SECONDS  12
#define HUNG_MS           1000000
#define TIMELY_MS         1000       /* with shorter syncs, no request may time out */
#define EACH_FOLLOWER     UINT32_MAX /* one change per follower */

struct delay {
    uint64_t low_ms;
    uint64_t high_ms;
};

enum incident {
    INCIDENT_NONE,
    INCIDENT_CRASH,    /* the leader's process or host dies */
    INCIDENT_RECOVERY, /* the disks are fast again after a few seconds */
};

static const struct scenario {
    const char *name;
    struct delay leader;
    struct delay followers;
    uint32_t changes_max;
    uint64_t
        replaced_ms; /* from the leader's crash or first slow write; 0: it may stay */
    enum incident incident;
} scenarios[] = {
    {"constant", {600, 600}, {600, 600}, 0},
    {"varying", {300, 900}, {300, 900}, EACH_FOLLOWER},
    {"widely-varying", {50, 900}, {50, 900}, EACH_FOLLOWER},
    {"very-slow", {1000, 2900}, {1000, 2900}, 0},
    {"shared-pause", {5000, 5100}, {5000, 5100}, 0, 0, INCIDENT_RECOVERY},
    {"slow-followers", {0, 1}, {300, 900}, 0},
    {"slow-leader", {700, 900}, {0, 1}, 1, 1000},
    {"hung-leader", {HUNG_MS, HUNG_MS}, {0, 1}, 1, 1000},
    {"hung-leader-constant", {HUNG_MS, HUNG_MS}, {600, 600}, 1, 10000},
    {"hung-leader-varying", {HUNG_MS, HUNG_MS}, {300, 900}, EACH_FOLLOWER, 10000},
    /* Syncs beyond the election timeout have no bound, but must end with a leader. */
    {"hung-leader-very-slow", {HUNG_MS, HUNG_MS}, {2200, 2200}, 1, DURATION / SIM_MS},
    {"crash-constant", {600, 600}, {600, 600}, 1, 12000, INCIDENT_CRASH},
    {"crash-varying", {300, 900}, {300, 900}, EACH_FOLLOWER, 12000, INCIDENT_CRASH},
};

struct run {
    const struct scenario *scenario;
    struct sim_world *world;
    struct sim_rng rng;
    struct node_cluster cluster;
    struct node_observer *observer;
    struct history history;
    uint64_t next_value;
    uint32_t n_clients;
    struct node_client *clients[CLIENTS_MAX];
    struct sim_host *client_hosts[CLIENTS_MAX];
    const char *addresses[CLUSTER_MEMBERS_MAX];
    struct node_member *leader; /* the latest that has committed an entry of its term */
    uint64_t term;              /* of that leader */
    struct node_member *faulty; /* the leader that must be replaced; or NULL */
    uint64_t faulty_since;      /* 0: it has not written yet */
    uint64_t replaced_ms;
    uint32_t changes;
};

struct totals {
    uint64_t failures;
    uint64_t changes;
    uint64_t changes_max;
    uint64_t replaced_ms;
    uint64_t replaced_max_ms;
};

/* ---- the cluster and its clients ---- */

static void client_turn(void *owner)
{
    node_client_step(owner);
}

static uint64_t client_deadline(void *owner)
{
    return node_client_due_ms(owner);
}

static const struct sim_program client_program = {client_turn, client_deadline, NULL};

static void start_clients(struct run *run, bool is_busy)
{
    run->n_clients = is_busy ? CLIENTS_MAX : 1;
    for (uint32_t i = 0; i < run->n_clients; i++) {
        struct sim_host *host = sim_host_new(run->world, FIRST_CLIENT_HOST + i, NULL);
        struct node_client_options options = {
            .number = i,
            .env = sim_host_env(host),
            .addresses = run->addresses,
            .n_addresses = run->cluster.n_members,
            .n_keys = KEYS,
            .next_value = &run->next_value,
            .history = &run->history,
            .think_ms_max = is_busy ? 300 : 3000,
            .timeout_ms = TIMEOUT_MS,
            .rng = sim_rng_split(&run->rng),
        };

        sim_host_keep_true_time(host);
        run->client_hosts[i] = host;
        run->clients[i] = node_client_open(&options);
        sim_host_run(host, &client_program, run->clients[i]);
    }
}

static void ignore_event(void *owner, struct node_member *leader)
{
    (void)owner;
    (void)leader;
}

static void open_run(struct run *run, uint64_t seed)
{
    run->world = sim_world_new(seed);
    run->rng = sim_rng_split(sim_world_rng(run->world));
    node_cluster_open(&run->cluster, run->world, seed % 3 == 0 ? 5 : 3);
    run->observer = node_observer_new(&run->cluster, ignore_event, NULL);
    for (uint32_t i = 0; i < run->cluster.n_members; i++) {
        run->addresses[i] = run->cluster.members[i].client_address;
        node_member_start(&run->cluster.members[i]);
    }
}

static void close_run(struct run *run)
{
    for (uint32_t i = 0; i < run->n_clients; i++) {
        sim_host_run(run->client_hosts[i], NULL, NULL);
        node_client_close(run->clients[i]);
    }
    node_observer_free(run->observer);
    node_cluster_close(&run->cluster);
    history_close(&run->history);
    sim_world_free(run->world);
}

/* ---- one scenario ---- */

static void observe_leader(struct run *run)
{
    uint64_t now = sim_world_now(run->world);

    if (run->faulty != NULL && run->faulty_since == 0 &&
        run->faulty->node->status.writing_ms > 1) {
        run->faulty_since = now - run->faulty->node->status.writing_ms * SIM_MS;
    }
    for (uint32_t i = 0; i < run->cluster.n_members; i++) {
        struct node_member *member = &run->cluster.members[i];
        const struct node *node = member->node;

        if (node != NULL && node->status.ready && node->status.term > run->term) {
            run->leader = member;
            run->term = node->status.term;
            run->changes++;
        }
    }
    if (run->faulty != NULL && run->faulty_since != 0) {
        run->replaced_ms = (now - run->faulty_since) / SIM_MS;
        run->faulty = run->leader == run->faulty ? run->faulty : NULL;
    }
}

static void run_for(struct run *run, uint64_t duration)
{
    uint64_t end = sim_world_now(run->world) + duration;

    while (run->cluster.failure[0] == '\0' && sim_world_step(run->world, end)) {
        observe_leader(run);
    }
}

static void set_delays(struct run *run, struct delay leader, struct delay followers)
{
    for (uint32_t i = 0; i < run->cluster.n_members; i++) {
        const struct node_member *member = &run->cluster.members[i];
        struct delay delay = member == run->leader ? leader : followers;

        sim_host_set_latency(member->host, delay.low_ms * SIM_MS, delay.high_ms * SIM_MS);
    }
}

static void play(struct run *run, bool is_busy)
{
    const struct scenario *scenario = run->scenario;

    run_for(run, SETTLE);
    run->changes = 0;
    set_delays(run, scenario->leader, scenario->followers);
    start_clients(run, is_busy);
    switch (scenario->incident) {
    case INCIDENT_NONE:
        run->faulty = scenario->replaced_ms != 0 ? run->leader : NULL;
        run_for(run, scenario->replaced_ms != 0 ? DURATION / 2 : DURATION);
        return;
    case INCIDENT_CRASH:
        run_for(run, CRASH_AFTER);
        run->faulty = run->leader;
        run->faulty_since = sim_world_now(run->world);
        run->changes = 0;
        node_member_kill(run->leader, sim_rng_chance(&run->rng, 500000), false);
        run_for(run, DURATION / 2);
        return;
    case INCIDENT_RECOVERY:
        run_for(run, PAUSE);
        set_delays(run, (struct delay){0, 1}, (struct delay){0, 1});
        run_for(run, 2 * PAUSE);
        return;
    }
}

/* The scenario may end during a permitted change of the leader. */
static void await_leader(struct run *run)
{
    for (int i = 0; i < ELECTION_SECONDS && run->leader->node != NULL &&
                    !run->leader->node->status.ready;
         i++) {
        run_for(run, SIM_S);
    }
}

static bool has_failed_request(const struct run *run)
{
    for (size_t i = 0; i < run->history.n; i++) {
        enum op_outcome outcome = run->history.ops[i].outcome;

        if (outcome == OP_REFUSED || outcome == OP_UNKNOWN) {
            return true;
        }
    }
    return false;
}

/* Returns the reason for the failure, or NULL. */
static const char *judge(const struct run *run)
{
    const struct scenario *scenario = run->scenario;
    uint32_t key;
    size_t stuck;

    if (run->cluster.failure[0] != '\0') {
        return run->cluster.failure;
    }
    if (run->changes > u64_min(scenario->changes_max, run->cluster.n_members - 1)) {
        return "too many leader changes";
    }
    if (run->faulty != NULL || run->replaced_ms > scenario->replaced_ms) {
        return "the leader was not replaced in time";
    }
    if (!run->leader->node->status.ready) {
        return "the last leader has stepped down";
    }
    if (run->changes == 0 && scenario->followers.high_ms < TIMELY_MS &&
        has_failed_request(run)) {
        return "a request failed without a leader change";
    }
    return linear_check(&run->history, &key, &stuck) != LINEAR_YES
               ? "the history is not linearizable"
               : NULL;
}

static void run_seed(const struct scenario *scenario, uint64_t seed,
                     struct totals *totals)
{
    struct run *run = mem_zero(sizeof(*run));
    const char *failure;

    run->scenario = scenario;
    open_run(run, seed);
    play(run, seed % 2 == 0);
    await_leader(run);
    failure = judge(run);
    if (failure != NULL) {
        printf("seed %" PRIu64 ": %s (%" PRIu32 " changes, %" PRIu64
               " ms; --scenario %s)\n",
               seed, failure, run->changes, run->replaced_ms, scenario->name);
        totals->failures++;
    }
    totals->changes += run->changes;
    totals->changes_max = u64_max(totals->changes_max, run->changes);
    totals->replaced_ms += run->replaced_ms;
    totals->replaced_max_ms = u64_max(totals->replaced_max_ms, run->replaced_ms);
    close_run(run);
    free(run);
}

/* ---- the command ---- */

static bool parse(struct scenario_campaign *campaign, int argc, char **argv)
{
    bool is_valid = scenario_campaign_parse(campaign, argc, argv);
    bool selects_any = false;

    for (size_t i = 0; i < ARRAY_LEN(scenarios); i++) {
        selects_any |= scenario_campaign_selects(campaign, scenarios[i].name);
    }
    return is_valid && selects_any && campaign->plant == NULL;
}

static uint64_t run_scenario(const struct scenario_campaign *campaign,
                             const struct scenario *scenario)
{
    struct totals totals = {0};

    for (uint64_t i = 0; i < campaign->n_seeds; i++) {
        run_seed(scenario, campaign->first_seed + i, &totals);
    }
    printf("%-21s %" PRIu64 " leader changes, at most %" PRIu64 " in a seed",
           scenario->name, totals.changes, totals.changes_max);
    if (scenario->replaced_ms != 0) {
        printf("; replaced in %" PRIu64 " ms on average, at most %" PRIu64 " ms",
               totals.replaced_ms / campaign->n_seeds, totals.replaced_max_ms);
    }
    puts("");
    return totals.failures;
}

int slow_disks_main(int argc, char **argv)
{
    static struct scenario_campaign campaign;
    uint64_t failures = 0;

    if (!parse(&campaign, argc, argv)) {
        fputs("usage: sim disks [--seeds N] [--from S] [--scenario NAME] [--verbose]\n",
              stderr);
        return 2;
    }
    for (size_t i = 0; i < ARRAY_LEN(scenarios); i++) {
        if (scenario_campaign_selects(&campaign, scenarios[i].name)) {
            failures += run_scenario(&campaign, &scenarios[i]);
        }
    }
    printf("disks: %" PRIu64 " seeds, %" PRIu64 " failures\n", campaign.n_seeds,
           failures);
    return failures > 0;
}
