#include "tests/sim/node/disaster.h"

#include "node/node_parts.h"
#include "tests/sim/node/node_machines.h"

#define POLL (100 * SIM_MS)

static void after(struct disaster *disaster, uint64_t low, uint64_t high,
                  void (*run)(void *owner, uint64_t number))
{
    struct sim_world *world = disaster->admin->cluster->world;

    sim_world_at(world, sim_world_now(world) + sim_rng_between(&disaster->rng, low, high),
                 run, disaster, 0);
}

/* ---- a lost member returns ---- */

static void on_departure(void *owner, uint64_t number)
{
    struct disaster *disaster = owner;
    struct node_member *member = disaster->returner;

    if (member->node != NULL) {
        node_member_kill(member, false, false);
    }
    member->absent = true;
    disaster->admin->busy[member->number - 1] = false;
}

static void let_return(struct disaster *disaster)
{
    disaster->returner->absent = false;
    node_member_start(disaster->returner);
    after(disaster, SIM_S, 3 * SIM_S, on_departure);
}

/* ---- the conversion ---- */

static void on_poll(void *owner, uint64_t number)
{
    struct disaster *disaster = owner;
    struct node_member *survivor = disaster->survivor;

    if (disaster->is_converted && survivor->node == NULL) {
        survivor->config.force_new_cluster = false;
        survivor->config.ignore_live_quorum = false;
        disaster->has_recovered = true;
        disaster->admin->is_paused = false;
        node_member_start(survivor);
        if (disaster->returner != NULL && !survivor->has_rival) {
            let_return(disaster);
        }
        return;
    }
    /* The operator has stopped the rival, and follows the advice of the refusal. */
    if (survivor->has_rival && disaster->returner->absent && survivor->node == NULL) {
        survivor->config.ignore_live_quorum = survivor->lacks_urls;
        node_member_start(survivor);
    }
    /* A fault may have restarted it with the option still set. */
    if (node_member_is_up(survivor) && !survivor->stopping && !survivor->doomed &&
        node_ready(survivor->node)) {
        disaster->is_converted = true;
        node_observer_restart(disaster->observer, survivor);
        node_member_stop(survivor);
    }
    after(disaster, POLL, POLL, on_poll);
}

/* ---- the loss ---- */

/* The command refuses a member whose log removes it. */
static bool can_survive(const struct node_member *member)
{
    return node_member_is_up(member) && node_ready(member->node) && !member->doomed &&
           !member->harmed && !member->needs_state &&
           !node_cluster_may_leave(member->cluster, member->node->members.self);
}

/* Alone it has no quorum, so the former cluster cannot continue. */
static bool can_return(const struct node_member *member)
{
    const struct raftlog_configuration *now;
    size_t n_voters = 0;

    if (!can_survive(member)) {
        return false;
    }
    now = raftlog_configuration(member->node->log);
    for (size_t i = 0; i < now->n; i++) {
        n_voters += now->members[i].role == RAFTLOG_VOTER;
    }
    return n_voters >= 3;
}

static void lose(struct disaster *disaster, struct node_member *member)
{
    struct member_admin *admin = disaster->admin;

    if (disaster->returner == NULL && can_return(member) &&
        !admin->busy[member->number - 1]) {
        disaster->returner = member;
        admin->busy[member->number - 1] = true;
    }
    if (member->node != NULL) {
        node_member_kill(member, true, false);
    }
    member->absent = true;
    joiner_abandon(&admin->managed->joiners[member->number - 1]);
}

static void on_strike(void *owner, uint64_t number)
{
    struct disaster *disaster = owner;
    struct member_admin *admin = disaster->admin;
    struct node_cluster *cluster = admin->cluster;
    struct node_member *survivor =
        &cluster->members[sim_rng_between(&disaster->rng, 0, cluster->n_members - 1)];

    if (admin->over) {
        return;
    }
    if (!can_survive(survivor)) {
        after(disaster, 0, POLL, on_strike);
        return;
    }
    disaster->survivor = survivor;
    cluster->history_lost = true;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        if (&cluster->members[i] != survivor) {
            lose(disaster, &cluster->members[i]);
        }
    }
    member_admin_forget(admin);
    managed_run_disconnect(admin->managed);
    ledger_rewind(&admin->managed->ledger, survivor);
    node_observer_restart(disaster->observer, NULL);
    node_member_kill(survivor, false, true);
    survivor->has_rival =
        disaster->returner != NULL && sim_rng_chance(&disaster->rng, 500000);
    if (survivor->has_rival) {
        let_return(disaster);
    }
    survivor->config.force_new_cluster = true;
    node_member_start(survivor);
    after(disaster, POLL, POLL, on_poll);
}

/* A survivor that lags has entries which the conversion must look into. */
static void on_omen(void *owner, uint64_t number)
{
    struct disaster *disaster = owner;
    struct node_cluster *cluster = disaster->admin->cluster;
    uint64_t lag = sim_rng_between(&disaster->rng, 0, 2 * SIM_S);

    node_cluster_stall_followers(cluster, &disaster->rng, lag);
    after(disaster, lag, lag, on_strike);
}

void disaster_start(struct disaster *disaster, uint64_t seconds)
{
    after(disaster, SIM_S, seconds * SIM_S / 2, on_omen);
}

bool disaster_is_open(const struct disaster *disaster)
{
    return disaster->survivor != NULL && !disaster->has_recovered;
}
