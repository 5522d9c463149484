/* The fingerprint covers the method, the fence header and the request's bytes. It is
 * taken before handlers fill in what differs between attempts, such as a lease ID or a
 * password's salt. Also serves NewRequestID. */
#include "node/rpc/request_id.h"

#include "node/node_parts.h"
#include "node/rpc/handlers.h"

/* Each proposes one command and replies with its result; see kv/request/requests.c. */
static const bool takes_id[RPC_NMETHODS] = {
    [RPC_KV_Put] = true,
    [RPC_KV_DeleteRange] = true,
    [RPC_KV_Txn] = true,
    [RPC_KV_Compact] = true,
    [RPC_Lease_LeaseGrant] = true,
    [RPC_Lease_LeaseRevoke] = true,
    [RPC_Auth_UserAdd] = true,
    [RPC_Auth_UserDelete] = true,
    [RPC_Auth_UserChangePassword] = true,
    [RPC_Auth_UserGrantRole] = true,
    [RPC_Auth_UserRevokeRole] = true,
    [RPC_Auth_RoleAdd] = true,
    [RPC_Auth_RoleDelete] = true,
    [RPC_Auth_RoleGrantPermission] = true,
    [RPC_Auth_RoleRevokePermission] = true,
    [RPC_KvdLock_Release] = true,
    [RPC_KvdLock_ForceRelease] = true,
};

enum api_status request_id_take(struct call *call, const struct wire_metadata *metadata)
{
    enum rpc_need needs = rpc_get(call->method)->needs;
    uint8_t *id;

    /* etcd's Go client authenticates with the metadata of the write that it retries. */
    if (!takes_id[call->method]) {
        return needs == RPC_NEEDS_WRITE || needs == RPC_NEEDS_ADMIN
                   ? API_REQUEST_ID_UNUSED
                   : API_OK;
    }
    id = arena_alloc(&call->arena, KV_REQUEST_ID_BYTES);
    if (!kv_request_id_parse(metadata->request_id, id)) {
        return API_BAD_REQUEST_ID;
    }
    kv_request_id_cover(id, slice_str(metadata->path));
    if (metadata->fence != NULL) {
        kv_request_id_cover(id, slice_str(metadata->fence));
    }
    call->command.request_id = (ProtobufCBinaryData){KV_REQUEST_ID_BYTES, id};
    return API_OK;
}

void request_id_cover(struct call *call, struct slice message)
{
    /* A fast hash of a password in the Raft log would defeat bcrypt. */
    if (call->method == RPC_Auth_UserAdd) {
        message = slice_str(((Etcdserverpb__AuthUserAddRequest *)call->request)->name);
    } else if (call->method == RPC_Auth_UserChangePassword) {
        message = slice_str(
            ((Etcdserverpb__AuthUserChangePasswordRequest *)call->request)->name);
    }
    kv_request_id_cover(call->command.request_id.data, message);
}

/* No ReadIndex is needed: an old position only makes the ID expire sooner. */
void rpc_new_request_id(struct call *call)
{
    Kvd__V1__NewRequestIDResponse reply = KVD__V1__NEW_REQUEST_IDRESPONSE__INIT;
    char text[KV_REQUEST_ID_TEXT];

    if (!kv_request_id_new(call->node->kv, env_random_u64(call->node->env), text)) {
        call_fail(call, API_NEEDS_VERSION_6);
        return;
    }
    reply.id = text;
    call_reply(call, &reply.base);
}
