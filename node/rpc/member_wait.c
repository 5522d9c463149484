#include "node/rpc/member_wait.h"

#include "base/check.h"
#include "base/rare_path.h"
#include "node/node_parts.h"

static uint64_t member_of(const struct call *call)
{
    if (call->method == RPC_Cluster_MemberAdd) {
        return call->command.member_add->member->id;
    }
    return call->method == RPC_Cluster_MemberPromote ? call->command.member_promote->id
                                                     : call->command.member_remove->id;
}

static bool is_committed(const struct call *call)
{
    const struct node *node = call->node;
    struct raftlog_configuration configuration =
        raftlog_committed_configuration(node->log);
    uint64_t id = member_of(call);
    const struct raftlog_member *member = raftlog_find_member(&configuration, id);

    if (call->method == RPC_Cluster_MemberAdd) {
        return member != NULL;
    }
    if (call->method == RPC_Cluster_MemberPromote) {
        return member != NULL && member->role == RAFTLOG_VOTER;
    }
    /* The leader does not replicate a removal to the removed member. */
    return (configuration.n > 0 && member == NULL) ||
           (id == node->members.self && node->members_view.dismissed);
}

/* An earlier call changed the member list, and the configuration has yet to follow. */
static bool repeats_pending_change(const struct call *call, enum api_status status)
{
    const struct kv *kv = call->node->kv;
    uint64_t id = member_of(call);
    const struct kv_member *member = kv_member(kv, id);
    bool removed = call->method == RPC_Cluster_MemberRemove &&
                   status == API_MEMBER_NOT_FOUND && kv_member_was_removed(kv, id);
    bool promoted =
        status == API_MEMBER_NOT_LEARNER && member != NULL && member->store_id != 0;

    return (removed || promoted) && !is_committed(call);
}

static bool is_late(const struct call *call)
{
    return env_mono_ms(call->node->env) >= call->limit_ms;
}

static void poll_removals(struct call *call)
{
    struct raftlog_configuration configuration =
        raftlog_committed_configuration(call->node->log);
    bool pending = false;

    for (size_t i = 0; i < configuration.n; i++) {
        pending |= kv_member_was_removed(call->node->kv, configuration.members[i].id);
    }
    if (!pending || is_late(call)) {
        call_fail(call, pending ? API_TIMEOUT : API_MEMBER_NOT_FOUND);
    }
}

static void poll_configuration(struct call *call)
{
    const struct node *node = call->node;

    if (is_committed(call)) {
        RARE_PATH_IF(node->members_view.dismissed, "a member confirms its own removal");
        call->build(call);
    } else if (call->method != RPC_Cluster_MemberRemove &&
               kv_member(node->kv, member_of(call)) == NULL) {
        call_fail(call, API_MEMBER_NOT_FOUND); /* another call has removed it */
    } else if (is_late(call)) {
        call_fail(call, API_TIMEOUT);
    }
}

void member_wait_for_commit(struct call *call, enum api_status status,
                            void (*reply)(struct call *call))
{
    const struct node *node = call->node;

    CHECK(call->method == RPC_Cluster_MemberAdd ||
          call->method == RPC_Cluster_MemberPromote ||
          call->method == RPC_Cluster_MemberRemove);
    call->limit_ms = env_mono_ms(node->env) + proposals_timeout_ms(node->proposals);
    if (status == API_OK || repeats_pending_change(call, status)) {
        call->build = reply;
        call->has_effect = true;
        call_wait(call, poll_configuration);
    } else if (status == API_MEMBER_NOT_FOUND &&
               call->method == RPC_Cluster_MemberRemove) {
        call->has_effect = true;
        call_wait(call, poll_removals);
    } else {
        call_fail(call, status);
    }
}
