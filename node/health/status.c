/* Reports the member's status to systemd, the health endpoints and the metrics page, also
 * while the member is still joining or loading its database. Declared in node/node.h. */
#include <stdio.h>

#include "base/minmax.h"
#include "kv/standby.h"
#include "node/health/voters.h"
#include "node/node_parts.h"

/* For node_held_bytes, rather too much than too little. */
#define CONNECTION_BYTES (64 * KIB)
#define CALL_BYTES       (8 * KIB)
#define ITEM_BYTES       512        /* a watcher, lease or auth token */
#define TASK_BYTES       (16 * MIB) /* a second database, or its copy */

/* The state machine is not open yet. */
static bool is_loading(const struct node *node)
{
    return node->proposals == NULL;
}

static void describe_loading(const struct node *node, char *text, size_t size)
{
    unsigned percent = node->read_percent;

    if (node->joins) {
        snprintf(text, size, "waiting to join the cluster: see the server log");
    } else if (percent == 0) {
        snprintf(text, size, "loading the database");
    } else {
        snprintf(text, size, "loading the database, %u %%", percent);
    }
}

static void describe_store(const struct kv *kv, struct health *out)
{
    out->n_quotas = kv_quotas(kv, &out->quotas);
    out->standby = kv_is_standby(kv);
    out->standby_lag_ms = kv_standby_lag_ms(kv);
}

bool node_started(const struct node *node)
{
    return !is_loading(node) && readiness_started(node);
}

void node_describe(const struct node *node, char text[NODE_TEXT_MAX])
{
    if (is_loading(node)) {
        describe_loading(node, text, NODE_TEXT_MAX);
    } else if (!readiness_describe(node, text, NODE_TEXT_MAX)) {
        snprintf(text, NODE_TEXT_MAX, "serving clients%s",
                 node->disk_health.lacks & DISK_FULL ? ", but the disk is full"
                 : voters_lack_space(node) ? ", but too few voters have disk space"
                 : quota_is_exceeded(&node->quota) ? ", alarm NOSPACE"
                                                   : "");
    }
}

static void get_loading_health(struct node *node, struct health *out)
{
    struct disk *disk = node->env->disk;

    *out = (struct health){
        .no_state = true,
        .disk_space = i64_max(disk->ops->space(disk, node->config->data_dir), 0),
        .quota_bytes = node->config->quota_bytes,
        .n_connections = conns_count(node->conns),
        .n_connections_max = conns_count_max(node->conns),
        .cluster_id = node->members.cluster_id,
        .member_id = node->members.self,
        .name = node->config->name,
        .api_version = node->config->api_version,
    };
    describe_loading(node, out->waits_for, sizeof(out->waits_for));
}

void node_get_health(struct node *node, struct health *out)
{
    const struct err *renewal = &node->metrics.reload_errors[METRIC_RELOAD_MANAGED];

    if (is_loading(node)) {
        get_loading_health(node, out);
        return;
    }
    *out = (struct health){
        .log = node->status,
        .kv = node->upkeep.stats,
        .revision = kv_revision(node->kv),
        .compact_revision = kv_compact_revision(node->kv),
        .history_ms = compactor_history_ms(node),
        .applied_index = kv_applied_index(node->kv),
        .has_leader = node->status.leader != 0,
        .diverged = state_check_stops(&node->state_check),
        .no_state = !node->readiness.state,
        .lagging = node->availability.status != API_OK && node->status.leader != 0,
        .stopping = node->state >= NODE_STOPPING,
        .quota_bytes = node->config->quota_bytes,
        .read_only = kv_is_read_only(node->kv),
        .quota_exceeded = quota_is_exceeded(&node->quota),
        .disk_full = node->disk_health.lacks & DISK_FULL,
        .disk_stalled = node->disk_health.lacks & DISK_STALLED,
        .write_hangs = node->disk_health.stalled,
        .learner = node_is_learner(node),
        .rewrites = node->defrag.phase == DEFRAG_RUNNING,
        .quorum_full = voters_lack_space(node),
        .quorum_stores = voters_can_store(node),
        .n_members = node->members.n,
        .n_voters_disconnected = voters_disconnected(node),
        .disk_space = node->disk_health.space,
        .pending_calls = proposals_pending(node->proposals),
        .n_connections = conns_count(node->conns),
        .n_connections_max = conns_count_max(node->conns),
        .memory = node->calls.memory,
        .n_calls = node->calls.n,
        .oversized_bytes = node->calls.accounts.oversized,
        .n_watch_streams = node->watching.n_streams,
        .cluster_id = node->members.cluster_id,
        .cluster_version = kv_cluster_version(node->kv),
        .member_id = node->members.self,
        .name = node->config->name,
        .api_version = node->config->api_version,
        .n_issuers_failing = node->authn.issuers.n_failing,
        .n_key_commands = node->authn.issuers.n_runs,
        .renewal_error = renewal->text,
        .renewal_fails = renewal->code != 0,
        .backups = node->backups.news,
        .wall_ms = env_wall_ms(node->env),
    };
    describe_store(node->kv, out);
    out->needs_state = snapshot_install_needed(node);
    readiness_describe(node, out->waits_for, sizeof(out->waits_for));
    watch_get_stats(node->kv, &out->watches);
}

/* The size of the rows stands for the users, roles and request IDs among them. */
uint64_t node_held_bytes(const struct node *node)
{
    const struct kv_stats *kv = &node->upkeep.stats;
    const struct calls *calls = &node->calls;
    const struct snapshot_install *install = &node->snapshot_install;
    uint64_t n_tasks = (uint64_t)(node->defrag.phase == DEFRAG_RUNNING) +
                       snapshot_install_needed(node) + (install->copy.id != 0) +
                       !discards_idle(&install->discards) + node->n_backups;
    struct watch_stats watches;

    watch_get_stats(node->kv, &watches);
    return kv->index_bytes + kv->cache_bytes + (uint64_t)kv->db_bytes_in_use +
           watches.bytes + proposals_pending_bytes(node->proposals) +
           calls->memory.received.held + calls->memory.unsent.held +
           calls->accounts.oversized + conns_count(node->conns) * CONNECTION_BYTES +
           calls->n * CALL_BYTES + n_tasks * TASK_BYTES +
           (watches.watches + kv->leases + authn_count_tokens(&node->authn)) * ITEM_BYTES;
}
