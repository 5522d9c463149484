/* State hashes, for comparing members. Also served by a member that is out of service
 * because it diverged. */
#include "node/node_parts.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"

/* Hashes all replicated state; equal on all members at the same applied index. */
void rpc_hash(struct call *call)
{
    Etcdserverpb__HashResponse reply = ETCDSERVERPB__HASH_RESPONSE__INIT;

    reply.hash = (uint32_t)kv_state_hash(call->node->kv);
    call_reply(call, &reply.base);
}

static void hash_now(struct call *call)
{
    const Etcdserverpb__HashKVRequest *req =
        (const Etcdserverpb__HashKVRequest *)call->request;
    ProtobufCMessage *reply = NULL;
    enum api_status status =
        kv_hash(call->node->kv, req->revision, &call->arena, &reply, &call->scan);

    call_finish_read(call, status, reply);
}

void rpc_hash_kv(struct call *call)
{
    call_when_writable(call, hash_now);
}
