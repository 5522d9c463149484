#include "tests/sim/node/node_nemesis.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "node/pages/health.h"
#include "tests/sim/node/node_machines.h"
#include "tests/sim/world/sim_net.h"

#define DRIFT_PPM 10000 /* of bad clocks: 1 % */

static struct node_member *some_member(struct nemesis *nemesis)
{
    uint64_t i = sim_rng_between(&nemesis->rng, 0, nemesis->cluster->n_members - 1);

    return &nemesis->cluster->members[i];
}

/* Any member, the leader more often: most of what can go wrong goes wrong there. */
struct node_member *nemesis_victim(struct nemesis *nemesis)
{
    if (sim_rng_chance(&nemesis->rng, 500000)) {
        for (uint32_t i = 0; i < nemesis->cluster->n_members; i++) {
            struct node_member *member = &nemesis->cluster->members[i];
            struct health health;

            if (member->node != NULL && !member->doomed) {
                node_get_health(member->node, &health);
                if (health.log.role == RAFTLOG_LEADER) {
                    return member;
                }
            }
        }
    }
    return some_member(nemesis);
}

static void on_restart(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;
    struct node_member *member = &nemesis->cluster->members[number];

    if (member->node == NULL) {
        node_member_start(member);
    }
}

/* There is room again; a member that ended for want of it comes back. */
static void on_room(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;
    struct node_member *member = &nemesis->cluster->members[number];

    node_member_mend_disk(member);
    on_restart(nemesis, number);
}

static void restart_later(struct nemesis *nemesis, const struct node_member *member)
{
    sim_world_at(nemesis->world,
                 sim_world_now(nemesis->world) +
                     sim_rng_between(&nemesis->rng, 10 * SIM_MS, 3 * SIM_S),
                 on_restart, nemesis, member->number - 1);
}

static void kill_member(struct nemesis *nemesis, struct node_member *member)
{
    bool silent = sim_rng_chance(&nemesis->rng, 300000);
    bool half = sim_rng_chance(&nemesis->rng, 500000);

    if (member->node != NULL) {
        node_member_kill(member, silent, half);
        restart_later(nemesis, member);
    }
}

static void on_slow_end(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;

    sim_host_set_latency(nemesis->cluster->members[number].host, 50 * SIM_US,
                         500 * SIM_US);
}

static void split(struct nemesis *nemesis)
{
    uint64_t sides = sim_rng_next(&nemesis->rng);
    struct sim_net *net = sim_world_net(nemesis->world);

    for (uint32_t a = 1; a <= nemesis->cluster->n_members; a++) {
        for (uint32_t b = 1; b <= nemesis->cluster->n_members; b++) {
            sim_net_cut(net, a, b, (sides >> a & 1) != (sides >> b & 1));
        }
    }
}

static void isolate(struct nemesis *nemesis, uint32_t member)
{
    bool inward = sim_rng_chance(&nemesis->rng, 800000);
    bool outward = !inward || sim_rng_chance(&nemesis->rng, 700000);

    for (uint32_t other = 1; other <= nemesis->cluster->n_members; other++) {
        sim_net_cut(sim_world_net(nemesis->world), other, member,
                    inward && other != member);
        sim_net_cut(sim_world_net(nemesis->world), member, other,
                    outward && other != member);
    }
}

static void fail_disk(struct nemesis *nemesis, struct node_member *member)
{
    node_member_fail_disk(member, sim_rng_between(&nemesis->rng, 0, 200),
                          sim_rng_chance(&nemesis->rng, 500000) ? -EIO : -ENOSPC);
    sim_world_at(nemesis->world,
                 sim_world_now(nemesis->world) +
                     sim_rng_between(&nemesis->rng, SIM_S, 6 * SIM_S),
                 on_restart, nemesis, member->number - 1);
}

static void fill_disk(struct nemesis *nemesis, struct node_member *member)
{
    node_member_fill_disk(member, sim_rng_between(&nemesis->rng, 0, 200 * KIB));
    sim_world_at(nemesis->world,
                 sim_world_now(nemesis->world) +
                     sim_rng_between(&nemesis->rng, SIM_S, 6 * SIM_S),
                 on_room, nemesis, member->number - 1);
}

static void slow_disk(struct nemesis *nemesis, struct node_member *member)
{
    if (sim_rng_chance(&nemesis->rng, 500000)) {
        sim_host_set_latency(member->host, 20 * SIM_MS, 600 * SIM_MS);
    } else {
        sim_host_set_latency(member->host, 100 * SIM_MS, 3 * SIM_S);
    }
    sim_world_at(nemesis->world,
                 sim_world_now(nemesis->world) +
                     sim_rng_between(&nemesis->rng, SIM_S, 4 * SIM_S),
                 on_slow_end, nemesis, member->number - 1);
}

static void leave_for_long(struct nemesis *nemesis, struct node_member *member)
{
    if (member->node != NULL) {
        node_member_kill(member, sim_rng_chance(&nemesis->rng, 300000), false);
    }
    sim_world_at(nemesis->world,
                 sim_world_now(nemesis->world) +
                     sim_rng_between(&nemesis->rng, 2 * SIM_S, 12 * SIM_S),
                 on_restart, nemesis, member->number - 1);
}

/* Cut off from the other members, and not from clients. */
static void cut_off(struct nemesis *nemesis, uint32_t member, bool cut)
{
    struct sim_net *net = sim_world_net(nemesis->world);

    for (uint32_t other = 1; other <= nemesis->cluster->n_members; other++) {
        sim_net_cut(net, other, member, cut && other != member);
        sim_net_cut(net, member, other, cut && other != member);
    }
}

static void on_lag_end(void *owner, uint64_t number)
{
    cut_off(owner, (uint32_t)number + 1, false);
}

static void fall_behind(struct nemesis *nemesis, const struct node_member *member)
{
    cut_off(nemesis, member->number, true);
    sim_world_at(nemesis->world,
                 sim_world_now(nemesis->world) +
                     sim_rng_between(&nemesis->rng, SIM_S, 6 * SIM_S),
                 on_lag_end, nemesis, member->number - 1);
}

static void harm_state(struct nemesis *nemesis, struct node_member *member, bool rot)
{
    member->expendable = nemesis->cluster->changes && node_member_is_one_of(member, 2);
    if (member->node != NULL) {
        node_member_kill(member, false, false);
    }
    if (rot) {
        node_member_rot(member, &nemesis->rng);
    } else {
        node_member_lose_state(member);
    }
    restart_later(nemesis, member);
}

/* ---- machines that are rolled back ---- */

static bool is_calm(const struct nemesis *nemesis)
{
    return sim_world_now(nemesis->world) < nemesis->calm_until;
}

static bool is_well(const struct node_member *member)
{
    return member->node != NULL && !member->doomed && !member->stopping &&
           !member->disk_fails && !member->disk_full && !member->harmed &&
           !member->needs_state && !member->rolled_back && !node_member_is_old(member);
}

/* This member answers whoever asks it. */
static void make_reachable(struct nemesis *nemesis, struct node_member *member)
{
    struct sim_net *net = sim_world_net(nemesis->world);

    sim_net_heal(net);
    sim_net_set_delay(net, 50 * SIM_US, 500 * SIM_US);
    sim_net_set_speed(net, SIM_NET_NS_PER_BYTE);
    sim_host_freeze(member->host, 0);
}

/* All that this member knows the starts of come back with old disks at the same time,
 * when it has given up to lead them: if they were not told, they would outvote it. */
static void on_roll_back(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;
    struct node_member *witness = &nemesis->cluster->members[number];
    uint64_t back = sim_world_now(nemesis->world) + 3 * SIM_S;

    if (nemesis->over || is_calm(nemesis) || !is_well(witness)) {
        return;
    }
    nemesis->calm_until = back + 2 * SIM_S;
    make_reachable(nemesis, witness);
    for (uint32_t i = 0; i < nemesis->cluster->n_members; i++) {
        struct node_member *member = &nemesis->cluster->members[i];

        if (member != witness && member->copy != NULL && is_well(member) &&
            node_member_knows(witness, member)) {
            node_member_kill(member, false, false);
            node_member_roll_back(member);
            sim_world_at(nemesis->world,
                         back + sim_rng_between(&nemesis->rng, 0, 20 * SIM_MS),
                         on_restart, nemesis, i);
        }
    }
}

/* The copies are of an earlier start: so much every other member knows. */
static void copy_disks(struct nemesis *nemesis, const struct node_member *witness)
{
    for (uint32_t i = 0; i < nemesis->cluster->n_members; i++) {
        struct node_member *member = &nemesis->cluster->members[i];

        if (member != witness && is_well(member)) {
            node_member_kill(member, false, false);
            node_member_copy_disk(member);
            restart_later(nemesis, member);
        }
    }
    sim_world_at(nemesis->world,
                 sim_world_now(nemesis->world) +
                     sim_rng_between(&nemesis->rng, 4 * SIM_S, 8 * SIM_S),
                 on_roll_back, nemesis, witness->number - 1);
}

/* In the middle of a stream to a member. */
static void on_stage(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;
    struct node_member *member = &nemesis->cluster->members[number];
    uint64_t dice = sim_rng_between(&nemesis->rng, 0, 99);

    if (nemesis->over || !member->needs_state || is_calm(nemesis)) {
        return;
    }
    if (dice < 25) {
        kill_member(nemesis, member);
    } else if (dice < 45) {
        kill_member(nemesis, nemesis_victim(nemesis));
    } else if (dice < 55) {
        fill_disk(nemesis, some_member(nemesis));
    } else if (dice < 60) {
        fail_disk(nemesis, some_member(nemesis));
    } else if (dice < 80) {
        for (uint32_t other = 1; other <= nemesis->cluster->n_members; other++) {
            sim_net_reset(sim_world_net(nemesis->world), member->number, other);
        }
    } else {
        sim_net_cut(sim_world_net(nemesis->world), nemesis_victim(nemesis)->number,
                    member->number, true);
    }
}

/* A member needs a state, begins to get one, or has got it. */
static void on_changed(void *owner, struct node_member *member)
{
    struct nemesis *nemesis = owner;
    uint64_t most = sim_rng_chance(&nemesis->rng, 300000) ? 1
                    : member->fetching                    ? 80
                                                          : 600;
    uint64_t delay = sim_rng_between(&nemesis->rng, 0, most * SIM_MS);

    if (member->needs_state && sim_rng_chance(&nemesis->rng, 500000)) {
        sim_world_at(nemesis->world, sim_world_now(nemesis->world) + delay, on_stage,
                     nemesis, member->number - 1);
    }
}

static void slow_net(struct nemesis *nemesis)
{
    struct sim_net *net = sim_world_net(nemesis->world);

    sim_net_set_delay(net, 100 * SIM_US,
                      sim_rng_between(&nemesis->rng, SIM_MS, 80 * SIM_MS));
    if (sim_rng_chance(&nemesis->rng, 500000)) {
        sim_net_set_speed(net, sim_rng_between(&nemesis->rng, 50, 2000)); /* 500 KB/s */
    }
}

static void stop_member(struct nemesis *nemesis, struct node_member *member)
{
    if (member->node != NULL) {
        node_member_stop(member);
        sim_world_at(nemesis->world, sim_world_now(nemesis->world) + 7 * SIM_S,
                     on_restart, nemesis, member->number - 1);
    }
}

static struct node_member *next_of(struct nemesis *nemesis,
                                   const struct node_member *member)
{
    return &nemesis->cluster->members[member->number % nemesis->cluster->n_members];
}

static void hand_over(struct node_member *from, const struct node_member *to)
{
    if (from->node != NULL) {
        node_member_hand_over(from, to);
    }
}

static void on_return(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;
    struct node_member *member = &nemesis->cluster->members[number];

    hand_over(next_of(nemesis, member), member);
}

static void on_delivery(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;
    struct node_member *member = &nemesis->cluster->members[number];
    struct node_member *speaker = next_of(nemesis, next_of(nemesis, member));

    sim_net_cut(sim_world_net(nemesis->world), speaker->number, member->number, false);
}

static void on_departure(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;
    struct node_member *member = &nemesis->cluster->members[number];

    hand_over(member, next_of(nemesis, member));
}

/* Leadership goes to the next member and comes back. What the one after that said to the
 * leader before arrives only then. */
static void move_around(struct nemesis *nemesis, const struct node_member *leader)
{
    struct node_member *speaker = next_of(nemesis, next_of(nemesis, leader));
    uint64_t at = sim_world_now(nemesis->world);

    sim_net_cut(sim_world_net(nemesis->world), speaker->number, leader->number, true);
    at += sim_rng_between(&nemesis->rng, 0, 100 * SIM_MS);
    sim_world_at(nemesis->world, at, on_departure, nemesis, leader->number - 1);
    at += sim_rng_between(&nemesis->rng, 50 * SIM_MS, 400 * SIM_MS);
    sim_world_at(nemesis->world, at, on_return, nemesis, leader->number - 1);
    at += sim_rng_between(&nemesis->rng, 0, 400 * SIM_MS);
    sim_world_at(nemesis->world, at, on_delivery, nemesis, leader->number - 1);
}

static void strike_net(struct nemesis *nemesis, enum nemesis_fault fault,
                       struct node_member *member)
{
    struct sim_net *net = sim_world_net(nemesis->world);

    if (fault == FAULT_CUT_ONE_WAY) {
        sim_net_cut(net, member->number, some_member(nemesis)->number, true);
    } else if (fault == FAULT_ISOLATE) {
        isolate(nemesis, member->number);
    } else if (fault == FAULT_SPLIT) {
        split(nemesis);
    } else if (fault == FAULT_HEAL) {
        sim_net_heal(net);
    } else if (fault == FAULT_RESET) {
        sim_net_reset(net, member->number, some_member(nemesis)->number);
    } else {
        slow_net(nemesis);
    }
}

void nemesis_strike(struct nemesis *nemesis, enum nemesis_fault fault,
                    struct node_member *member)
{
    uint64_t now = sim_world_now(nemesis->world);

    switch (fault) {
    case FAULT_KILL:
        kill_member(nemesis, member);
        return;
    case FAULT_KILL_ALL:
        for (uint32_t i = 0; i < nemesis->cluster->n_members; i++) {
            kill_member(nemesis, &nemesis->cluster->members[i]);
        }
        return;
    case FAULT_STOP:
        stop_member(nemesis, member);
        return;
    case FAULT_FREEZE:
        sim_host_freeze(member->host,
                        now + sim_rng_between(&nemesis->rng, 50 * SIM_MS, 4 * SIM_S));
        return;
    case FAULT_SLOW_DISK:
        slow_disk(nemesis, member);
        return;
    case FAULT_DISK_ERROR:
        fail_disk(nemesis, member);
        return;
    case FAULT_FULL_DISK:
        fill_disk(nemesis, member);
        return;
    case FAULT_AWAY:
        leave_for_long(nemesis, member);
        return;
    case FAULT_LAG:
        fall_behind(nemesis, member);
        return;
    case FAULT_LOSE_STATE:
    case FAULT_ROT:
        harm_state(nemesis, member, fault == FAULT_ROT);
        return;
    case FAULT_FREEZE_CLIENT:
        services_freeze(nemesis->services,
                        now + sim_rng_between(&nemesis->rng, 100 * SIM_MS, 10 * SIM_S));
        return;
    case FAULT_MOVE:
        move_around(nemesis, member);
        return;
    case FAULT_ROLL_BACK:
        copy_disks(nemesis, member);
        return;
    case FAULT_CUT_ONE_WAY:
    case FAULT_ISOLATE:
    case FAULT_SPLIT:
    case FAULT_HEAL:
    case FAULT_RESET:
    case FAULT_SLOW_NET:
        strike_net(nemesis, fault, member);
        return;
    case FAULT_NFAULTS:
        break;
    }
    UNREACHABLE();
}

static void on_fault(void *owner, uint64_t number)
{
    struct nemesis *nemesis = owner;
    uint32_t total = 0;
    uint64_t dice;

    (void)number;
    if (nemesis->over) {
        return;
    }
    for (int i = 0; i < FAULT_NFAULTS; i++) {
        total += nemesis->weights[i];
    }
    dice = sim_rng_between(&nemesis->rng, 0, total - 1);
    for (int i = 0; i < FAULT_NFAULTS && !is_calm(nemesis); i++) {
        if (dice < nemesis->weights[i]) {
            nemesis_strike(nemesis, (enum nemesis_fault)i, nemesis_victim(nemesis));
            break;
        }
        dice -= nemesis->weights[i];
    }
    sim_world_at(nemesis->world,
                 sim_world_now(nemesis->world) +
                     sim_rng_between(&nemesis->rng, 20 * SIM_MS, nemesis->pause_max),
                 on_fault, nemesis, 0);
}

/* ---- public ---- */

void nemesis_draw(struct nemesis *nemesis)
{
    for (int i = 0; i < FAULT_NFAULTS; i++) {
        bool used = sim_rng_chance(&nemesis->rng, 600000);

        nemesis->weights[i] = used ? (uint32_t)sim_rng_between(&nemesis->rng, 1, 10) : 0;
    }
    nemesis->weights[FAULT_LAG] += 2;
    nemesis->weights[FAULT_ROLL_BACK] /= 2; /* it takes long */
    if (nemesis->mix == MIX_WATCHES || nemesis->mix == MIX_LAGS) {
        nemesis->weights[FAULT_LAG] = 20;
    }
    if (nemesis->cluster->changes) {
        nemesis->weights[FAULT_ROLL_BACK] = 0;
        nemesis->weights[FAULT_ROT] = 0; /* the others may leave before it is found */
    }
    nemesis->weights[FAULT_HEAL] = (uint32_t)sim_rng_between(&nemesis->rng, 5, 30);
    nemesis->pause_max = sim_rng_between(&nemesis->rng, 100 * SIM_MS, 3 * SIM_S);
    if (nemesis->cluster->changes) {
        nemesis->pause_max *= 2; /* else nearly all changes are refused */
    }
    if (nemesis->mix == MIX_LAGS) {
        nemesis->weights[FAULT_FREEZE] = 40;
        nemesis->pause_max = SIM_S;
    }
    if (nemesis->mix == MIX_MOVES) {
        memset(nemesis->weights, 0, sizeof(nemesis->weights));
        nemesis->weights[FAULT_MOVE] = 1;
        nemesis->pause_max = 2 * SIM_S;
    }
    if (nemesis->mix == MIX_COPIES) {
        memset(nemesis->weights, 0, sizeof(nemesis->weights));
        nemesis->weights[FAULT_ROLL_BACK] = 1;
        nemesis->pause_max = 9 * SIM_S;
    }
    if (sim_rng_chance(&nemesis->rng, 300000)) {
        node_cluster_shorten_io(nemesis->cluster,
                                (uint32_t)sim_rng_between(&nemesis->rng, 1000, 300000));
    }
    if (sim_rng_chance(&nemesis->rng, 400000)) {
        node_cluster_drift(nemesis->cluster, DRIFT_PPM);
    }
}

void nemesis_thin_out(struct nemesis *nemesis, uint32_t per_million)
{
    for (int i = 0; i < FAULT_NFAULTS; i++) {
        if (i != FAULT_HEAL && !sim_rng_chance(&nemesis->rng, per_million)) {
            nemesis->weights[i] = 0;
        }
    }
}

bool nemesis_may_strike(const struct nemesis *nemesis)
{
    return !nemesis->over && !is_calm(nemesis);
}

void nemesis_start(struct nemesis *nemesis)
{
    nemesis->cluster->changed = on_changed;
    nemesis->cluster->owner = nemesis;
    sim_world_at(nemesis->world, sim_world_now(nemesis->world) + 2 * SIM_S, on_fault,
                 nemesis, 0);
}

void nemesis_end(struct nemesis *nemesis)
{
    nemesis->over = true;
    services_thaw(nemesis->services);
    sim_net_heal(sim_world_net(nemesis->world));
    sim_net_set_delay(sim_world_net(nemesis->world), 50 * SIM_US, 500 * SIM_US);
    sim_net_set_speed(sim_world_net(nemesis->world), SIM_NET_NS_PER_BYTE);
    for (uint32_t i = 0; i < nemesis->cluster->n_members; i++) {
        struct node_member *member = &nemesis->cluster->members[i];

        sim_host_set_latency(member->host, 50 * SIM_US, 500 * SIM_US);
        sim_host_freeze(member->host, 0);
        node_member_mend_disk(member);
        member->n_old = 0;
        if (member->node == NULL || member->stopping || node_member_is_old(member)) {
            if (member->node != NULL) {
                node_member_kill(member, false, false);
            }
            node_member_start(member);
        }
    }
}
