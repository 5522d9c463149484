/* The Upgrade service: reports the cluster version and raises it early on request. */
#include "base/check.h"
#include "node/node_parts.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"
#include "upgrade.pb-c.h"

static void fill_member(const struct node *node, const struct member *member,
                        Kvd__V1__MemberVersion *out)
{
    kvd__v1__member_version__init(out);
    out->id = member->id;
    out->name = (char *)member->name;
    out->knows = member->id == node->members.self
                     ? node->versions.max
                     : peers_cluster_version(node->peers, member->id);
}

void rpc_upgrade_status(struct call *call)
{
    const struct node *node = call->node;
    Kvd__V1__UpgradeStatusResponse reply = KVD__V1__UPGRADE_STATUS_RESPONSE__INIT;
    Kvd__V1__MemberVersion *items =
        arena_alloc(&call->arena, node->members.n * sizeof(*items));

    reply.version = kv_cluster_version(node->kv);
    reply.next = upgrade_version(node);
    reply.hold_ms = (int64_t)upgrade_hold_ms(node, env_mono_ms(node->env));
    reply.n_members = node->members.n;
    reply.members = arena_alloc(&call->arena, node->members.n * sizeof(*reply.members));
    for (size_t i = 0; i < node->members.n; i++) {
        fill_member(node, &node->members.items[i], &items[i]);
        reply.members[i] = &items[i];
    }
    call_reply(call, &reply.base);
}

static void raised(struct call *call, enum api_status status, ProtobufCMessage *response)
{
    Kvd__V1__UpgradeFinishResponse reply = KVD__V1__UPGRADE_FINISH_RESPONSE__INIT;

    (void)response;
    reply.version = kv_cluster_version(call->node->kv);
    call_answer(call, status, &reply.base);
}

void rpc_upgrade_finish(struct call *call)
{
    uint32_t version = upgrade_version(call->node);
    Kvd__Command__Raise *raise = arena_alloc(&call->arena, sizeof(*raise));

    if (version == 0) {
        call_fail_text(call, GRPC_FAILED_PRECONDITION,
                       "kvd: the version of a member is unknown because it has not "
                       "connected since this member started; start it first");
        return;
    }
    if (version <= kv_cluster_version(call->node->kv)) {
        raised(call, API_OK, NULL);
        return;
    }
    upgrade_fill(call->node, version, &call->arena, raise);
    call_propose(call, &raise->base, raised);
}
