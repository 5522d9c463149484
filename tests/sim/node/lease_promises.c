#include "tests/sim/node/lease_promises.h"

#include "base/minmax.h"
#include "node/node_parts.h"
#include "raftlog/core.h"
#include "tests/sim/node/node_cluster.h"

#define ROUNDING_NS ((int64_t)(2 * SIM_MS)) /* clocks drop fractions of a millisecond */

static int64_t fastest_ns(const struct node_cluster *cluster, uint64_t at)
{
    return (int64_t)(at + at / 1000 * cluster->drift_ppm / 1000);
}

static void tighten(struct clock_bound *bound, int64_t offset_ns)
{
    bound->offset_ns = bound->is_known ? i64_min(bound->offset_ns, offset_ns) : offset_ns;
    bound->is_known = true;
}

/* How far that cluster time is ahead of the fastest clock at that moment. */
static int64_t offset_ns(const struct node_cluster *cluster, uint64_t cluster_ms,
                         uint64_t at)
{
    return (int64_t)(cluster_ms * SIM_MS) - fastest_ns(cluster, at);
}

static void observe_leader(struct node_cluster *cluster, const struct raftlog *log)
{
    struct lease_promises *promises = &cluster->promises;

    if (log->lead_term > promises->term) {
        promises->term = log->lead_term;
        promises->latest = (struct clock_bound){0};
    }
    if (log->lead_term != promises->term ||
        log->propose.looked_ms != env_mono_ms(log->env)) {
        return;
    }
    tighten(&promises->latest,
            offset_ns(cluster, log->propose.cluster_ms, sim_world_now(cluster->world)));
    if (core_settled(log)) {
        tighten(&promises->bound, promises->latest.offset_ns);
    }
}

void lease_promises_observe(const struct node_member *member, struct cover_view *view)
{
    struct node_cluster *cluster = member->cluster;
    struct lease_promises *promises = &cluster->promises;
    const struct node *node = member->node;

    promises->applied_index =
        u64_max(promises->applied_index, kv_applied_index(node->kv));
    if (node->log->role == RAFTLOG_LEADER) {
        observe_leader(cluster, node->log);
    }
    if (node->cover.cluster_ms != 0 && node->cover.read_ms == view->asked_ms) {
        tighten(&promises->bound,
                offset_ns(cluster, node->cover.cluster_ms, view->asked_at));
    }
    if (node->cover.asked_ms != view->asked_ms) {
        *view = (struct cover_view){node->cover.asked_ms, sim_world_now(cluster->world)};
    }
}

uint64_t lease_promises_commit(struct node_cluster *cluster, uint64_t term,
                               uint64_t cluster_ms)
{
    struct lease_promises *promises = &cluster->promises;
    int64_t excess_ns;

    /* With early commit, a follower knows this before the leader does. */
    if (term == promises->term && promises->latest.is_known) {
        tighten(&promises->bound, promises->latest.offset_ns);
    }
    excess_ns = offset_ns(cluster, cluster_ms, sim_world_now(cluster->world)) -
                promises->bound.offset_ns;
    return promises->bound.is_known && excess_ns > ROUNDING_NS
               ? (uint64_t)excess_ns / SIM_MS
               : 0;
}

/* NULL if all members that had the latest state have crashed. */
static const struct kv *find_latest_state(const struct node_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct node_member *member = &cluster->members[i];

        if (node_member_is_up(member) && !member->doomed &&
            kv_is_whole(member->node->kv) &&
            kv_applied_index(member->node->kv) == cluster->promises.applied_index) {
            return member->node->kv;
        }
    }
    return NULL;
}

uint64_t lease_promises_excess_ms(const struct node_cluster *cluster, int64_t id,
                                  uint64_t sent_ms, uint64_t ttl_ms)
{
    const struct kv *kv = find_latest_state(cluster);
    uint64_t deadline_ms;
    int64_t excess_ns;

    if (kv == NULL || !cluster->promises.bound.is_known ||
        (sent_ms + ttl_ms) * SIM_MS <= sim_world_now(cluster->world)) {
        return 0;
    }
    /* A fast clock shortens the TTL itself, so only the time before the request counts at
     * the fastest rate. */
    deadline_ms = kv_cluster_ms(kv) + kv_lease_left_ms(kv, id, 0);
    excess_ns = cluster->promises.bound.offset_ns + (int64_t)(ttl_ms * SIM_MS) -
                offset_ns(cluster, deadline_ms, sent_ms * SIM_MS);
    return excess_ns > ROUNDING_NS ? (uint64_t)excess_ns / SIM_MS : 0;
}
