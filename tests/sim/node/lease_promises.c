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

/* The commands of an entry can be answered before it is applied completely. */
static uint64_t progress_of(const struct node *node)
{
    return 2 * kv_applied_index(node->kv) + proposals_unfinished(node->proposals);
}

void lease_promises_observe(const struct node_member *member, struct cover_view *view)
{
    struct node_cluster *cluster = member->cluster;
    struct lease_promises *promises = &cluster->promises;
    const struct node *node = member->node;

    promises->progress = u64_max(promises->progress, progress_of(node));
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

/* The latest committed deadline; 0 if the members that knew it may have crashed. */
static uint64_t find_deadline_ms(const struct node_cluster *cluster, int64_t id)
{
    uint64_t deadline_ms = 0;
    uint64_t progress = 0;

    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct node_member *member = &cluster->members[i];

        if (node_member_is_up(member) && !member->doomed) {
            const struct kv *kv = member->node->kv;

            progress = u64_max(progress, progress_of(member->node));
            deadline_ms =
                u64_max(deadline_ms, kv_cluster_ms(kv) + kv_lease_left_ms(kv, id, 0));
        }
    }
    return progress == cluster->promises.progress ? deadline_ms : 0;
}

uint64_t lease_promises_excess_ms(const struct node_cluster *cluster, int64_t id,
                                  uint64_t sent_ms, uint64_t ttl_ms)
{
    uint64_t deadline_ms = find_deadline_ms(cluster, id);
    int64_t excess_ns;

    if (deadline_ms == 0 || !cluster->promises.bound.is_known ||
        (sent_ms + ttl_ms) * SIM_MS <= sim_world_now(cluster->world)) {
        return 0;
    }
    /* A fast clock shortens the TTL itself, so only the time before the request counts at
     * the fastest rate. */
    excess_ns = cluster->promises.bound.offset_ns + (int64_t)(ttl_ms * SIM_MS) -
                offset_ns(cluster, deadline_ms, sent_ms * SIM_MS);
    return excess_ns > ROUNDING_NS ? (uint64_t)excess_ns / SIM_MS : 0;
}
