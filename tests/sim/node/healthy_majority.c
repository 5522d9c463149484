#include "tests/sim/node/healthy_majority.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/minmax.h"
#include "node/node_parts.h"
#include "tests/sim/world/sim_net.h"

#define WAIT_ELECTIONS 8

/* The limits for silent connections do not shrink with shorter timeouts. */
#define ELECTION_MIN_MS 1000

static uint64_t now_ms(const struct node_cluster *cluster)
{
    return sim_world_now(cluster->world) / SIM_MS;
}

static bool is_healthy(const struct node_member *member)
{
    return node_member_is_up(member) && !member->doomed && !member->stopping &&
           !member->disk_fails && !member->disk_full && !member->harmed &&
           !member->rolled_back && member->reader == NULL &&
           sim_world_now(member->cluster->world) >= member->stalled_until &&
           sim_host_is_healthy(member->host);
}

static void observe(struct healthy_majority *health, const struct node_cluster *cluster)
{
    const struct sim_net *net = sim_world_net(cluster->world);

    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct node_member *member = &cluster->members[i];
        uint64_t epoch = node_member_is_up(member) ? member->node->epoch : 0;
        bool has_restarted = epoch != health->epochs[i];

        health->epochs[i] = epoch;
        for (uint32_t k = 0; k <= i; k++) {
            if (k < i ? sim_net_is_healthy(net, i + 1, k + 1)
                      : is_healthy(member) && !has_restarted) {
                continue;
            }
            health->faulty_ms[i][k] = now_ms(cluster);
            if (has_restarted || (!member->absent && !cluster->members[k].absent)) {
                health->any_fault_ms = now_ms(cluster);
            }
        }
    }
}

/* `set` has a bit per machine. During a membership change, it must be a majority in the
 * configuration of each of its members. */
static bool is_majority(const struct node_cluster *cluster, unsigned set)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct raftlog_configuration *voters;
        size_t n_voters = 0;
        size_t n_here = 0;

        if ((set >> i & 1) == 0) {
            continue;
        }
        voters = raftlog_configuration(cluster->members[i].node->log);
        for (size_t v = 0; v < voters->n; v++) {
            n_voters += voters->members[v].role == RAFTLOG_VOTER;
        }
        for (uint32_t k = 0; k < cluster->n_members; k++) {
            const struct raftlog_member *voter =
                set >> k & 1
                    ? raftlog_find_member(voters, cluster->members[k].node->members.self)
                    : NULL;

            n_here += voter != NULL && voter->role == RAFTLOG_VOTER;
        }
        if (n_here <= n_voters / 2) {
            return false;
        }
    }
    return true;
}

/* UINT64_MAX if a member of the set is down. */
static uint64_t last_fault_ms(const struct healthy_majority *health,
                              const struct node_cluster *cluster, unsigned set)
{
    uint64_t last_ms = 0;

    for (uint32_t i = 0; i < cluster->n_members; i++) {
        if (set >> i & 1 && !node_member_is_up(&cluster->members[i])) {
            return UINT64_MAX;
        }
        for (uint32_t k = 0; k <= i; k++) {
            if (set >> i & set >> k & 1) {
                last_ms = u64_max(last_ms, health->faulty_ms[i][k]);
            }
        }
    }
    return last_ms;
}

/* How long the same majority has been healthy, at best. */
static uint64_t healthy_ms(const struct healthy_majority *health,
                           const struct node_cluster *cluster)
{
    uint64_t since_ms = now_ms(cluster);

    for (unsigned set = 1; set < 1U << cluster->n_members; set++) {
        uint64_t last_ms = last_fault_ms(health, cluster, set);

        if (last_ms < since_ms && is_majority(cluster, set)) {
            since_ms = last_ms;
        }
    }
    return now_ms(cluster) - since_ms;
}

void healthy_majority_check(struct healthy_majority *health,
                            const struct node_cluster *cluster, uint64_t waiting_ms,
                            char *complaint, size_t size)
{
    uint64_t max_ms = healthy_majority_wait_max_ms(cluster);

    observe(health, cluster);
    if (complaint[0] == '\0' && waiting_ms > max_ms &&
        healthy_ms(health, cluster) > max_ms) {
        (void)snprintf(complaint, size,
                       "a healthy majority has committed nothing for %" PRIu64 " ms",
                       max_ms);
    }
}

uint64_t healthy_majority_wait_max_ms(const struct node_cluster *cluster)
{
    return WAIT_ELECTIONS *
           u64_max(cluster->members[0].config.election_ms, ELECTION_MIN_MS);
}
