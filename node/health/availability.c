#include "node/health/availability.h"

#include "base/log.h"
#include "base/minmax.h"
#include "node/node_parts.h"

#define LAG_ELECTIONS 3 /* election timeouts without applying a committed entry */

static bool makes_progress(const struct node *node)
{
    uint64_t applied = kv_applied_index(node->kv);

    return applied >= node->status.leader_commit ||
           applied != node->availability.applied_index ||
           proposals_unfinished(node->proposals);
}

/* A member with a full disk accepts no entries, so waiting would not help. */
static bool lacks_space_for_entries(const struct node *node)
{
    return (node->disk_health.lacks & DISK_FULL) != 0 &&
           node->status.leader_commit > node->status.last_index;
}

static enum api_status assess(const struct node *node, uint64_t now_ms)
{
    uint64_t stalled_ms = now_ms - node->availability.progress_ms;

    if (readiness_is_alone(node, now_ms)) {
        return API_NO_LEADER;
    }
    if (lacks_space_for_entries(node)) {
        return API_DISK_FULL;
    }
    return stalled_ms >= LAG_ELECTIONS * (uint64_t)node->config->election_ms ? API_LAGGING
                                                                             : API_OK;
}

static void log_change(const struct node *node, enum api_status status)
{
    if (status == API_OK) {
        log_info("member-available", "this member serves linearizable reads again");
    } else {
        log_warn("member-unavailable",
                 "this member rejects linearizable reads, lease calls and lock requests",
                 LOG_TEXT("reason", api_status_text(status)),
                 LOG_UINT("applied_index", kv_applied_index(node->kv)),
                 LOG_UINT("commit_index", node->status.leader_commit));
    }
}

static void watch_commits(struct node *node, uint64_t now_ms)
{
    struct availability *availability = &node->availability;
    uint64_t commit = u64_max(node->status.commit_index, node->status.leader_commit);

    if (commit != availability->commit_index || !availability->has_waiting_entries ||
        node->status.leader == 0) {
        availability->committing_ms = now_ms;
    }
    availability->commit_index = commit;
    availability->has_waiting_entries = commit < node->status.last_index;
    if (!availability->has_waiting_entries || commit >= availability->marked_index) {
        availability->uncommitted_since_ms = availability->marked_ms;
        availability->marked_index = node->status.last_index;
        availability->marked_ms = now_ms;
    }
}

bool availability_commits_are_stuck(const struct node *node)
{
    const struct availability *availability = &node->availability;

    return availability->has_waiting_entries && node->status.leader != 0 &&
           node->turn_ms >= u64_max(availability->committing_ms, node->woke_ms) +
                                proposals_timeout_ms(node->proposals);
}

void availability_turn(struct node *node, uint64_t now_ms)
{
    struct availability *availability = &node->availability;
    enum api_status status;

    /* Time without a leader, or in which the process was suspended, is not lag. */
    if (makes_progress(node) || node->status.leader == 0 ||
        availability->progress_ms < node->woke_ms || availability->progress_ms == 0) {
        availability->progress_ms = now_ms;
    }
    availability->applied_index = kv_applied_index(node->kv);
    watch_commits(node, now_ms);
    status = assess(node, now_ms);
    if (status != availability->status) {
        log_change(node, status);
        availability->status = status;
    }
    if (status != API_OK) {
        calls_fail_unavailable(&node->calls, availability_rejects, status);
    }
}

bool availability_rejects(const struct call *call)
{
    enum api_status status = call->node->availability.status;
    bool lagging = status != API_OK && status != API_NO_LEADER;

    if (call->method == RPC_Watch_Watch) {
        return lagging;
    }
    /* A lagging member forwards renewals and ends their stream itself (rpc_lease.c). */
    if (call->method == RPC_Lease_LeaseKeepAlive && lagging) {
        return false;
    }
    /* Its client can repeat the write on a member that is able to answer. */
    if (status == API_LAGGING && call->command.request_id.len > 0 &&
        (call->applied == NULL || call->proposing)) {
        return true;
    }
    return status != API_OK && (rpc_get(call->method)->flags & RPC_QUORUM) != 0;
}
