/* The fingerprint covers the method, the fence header and the request's bytes. It is
 * taken before handlers fill in what differs between attempts, such as a lease ID or a
 * password's salt. Also serves NewRequestID. */
#include "node/rpc/request_id.h"

#include "node/node_parts.h"
#include "node/rpc/handlers.h"

enum api_status request_id_take(struct call *call, const struct wire_metadata *metadata)
{
    const struct rpc_method *method = rpc_get(call->method);
    uint8_t *id;

    /* etcd's Go client authenticates with the metadata of the write that it retries. */
    if ((method->flags & RPC_REQUEST_ID) == 0) {
        return method->needs == RPC_NEEDS_WRITE || method->needs == RPC_NEEDS_ADMIN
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
