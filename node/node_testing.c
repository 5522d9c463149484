/* The settings of node.h that only tests use: injected bugs and small limits. */
#include "base/injected.h"
#include "node/node.h"
#include "node/node_parts.h"
#include "node/peer/peer_link.h"
#include "node/trust/trust_keeper_private.h"

void node_set_plants(struct node *node, unsigned log_plants, unsigned kv_plants)
{
    raftlog_set_plants(node->log, log_plants);
    node->reconfigure.plants = log_plants;
    node->plants = log_plants;
    node->peers->plants = log_plants;
    node->rollback.plants = log_plants;
    proposals_plant(node->proposals, log_plants);
    kv_set_plants(node->kv, kv_plants);
    node->authn.plants = kv_plants;
    if (node->keeper != NULL) {
        node->keeper->plants = kv_plants;
    }
    node->renewals.planted =
        INJECTED(kv_plants, KV_PLANT_EARLY_RENEWAL) ? node->kv : NULL;
}

void node_set_liveness_bugs(struct node *node, unsigned bugs)
{
    raftlog_set_liveness_bugs(node->log, bugs);
    node->disk_health.bugs = bugs;
}

void node_set_lease_bugs(struct node *node, unsigned bugs)
{
    raftlog_set_lease_bugs(node->log, bugs);
    node->cover.bugs = bugs;
}

void node_set_watch_ring(struct node *node, size_t bytes)
{
    watch_set_ring(node->kv, bytes);
    /* With the smallest rings, a few keys suffice to catch up through short bitmaps. */
    if (bytes != 0 && bytes <= 16 * KIB) {
        watch_set_merged_keys(node->kv, 2);
        watch_set_mark_bytes(node->kv, bytes / 16);
    }
}

void node_set_lock_steps(struct node *node, size_t steps)
{
    kv_set_lock_steps(node->kv, steps);
}

void node_set_state_chunk(struct node *node, size_t bytes)
{
    snapshot_send_set_chunk(&node->snapshot_install.server, bytes);
}

void node_set_pause(struct node *node, size_t steps)
{
    proposals_set_pause(node->proposals, steps);
}
