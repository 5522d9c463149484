/* The KV service.
 *
 * Reads wait for a read gate, unless they are serializable, and are answered from the
 * applied state; writes go through the log and are answered when they are applied here.
 * What can fail before that: the field checks of kv.h, the quota, the size. */
#include "base/check.h"
#include "node/node_parts.h"
#include "node/rpc/authz.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"

#define COMMAND_BYTES                                                                    \
    32 /* that count toward a request's size beside its own, at most                     \
        */

/* ---- reads ---- */

static void range_now(struct call *call)
{
    const Etcdserverpb__RangeRequest *req =
        (const Etcdserverpb__RangeRequest *)call->request;
    Etcdserverpb__RangeResponse *reply = NULL;
    enum api_status status = authz_range(call, req->key, req->range_end);

    if (status == API_OK) {
        status = kv_range(call->node->kv, req, &call->arena, &reply, &call->scan);
    }
    call_finish_read(call, status, (ProtobufCMessage *)reply);
}

void rpc_range(struct call *call)
{
    const Etcdserverpb__RangeRequest *req =
        (const Etcdserverpb__RangeRequest *)call->request;
    enum api_status status = kv_check_range(req);

    if (status != API_OK) {
        call_fail(call, status);
    } else if (req->serializable) {
        call_when_writable(call, range_now);
    } else {
        call_read_index(call, range_now);
    }
}

static void txn_read_now(struct call *call)
{
    const Etcdserverpb__TxnRequest *req = (const Etcdserverpb__TxnRequest *)call->request;
    Etcdserverpb__TxnResponse *reply = NULL;
    enum api_status status = authz_txn(call, req);

    if (status == API_OK) {
        status = kv_txn_read(call->node->kv, req, &call->arena, &reply, &call->scan);
    }
    call_finish_read(call, status, (ProtobufCMessage *)reply);
}

/* ---- writes ---- */

/* The fence of the metadata, for clients that cannot set the field of the request. */
static enum api_status take_fence(struct call *call, Kvd__V1__Fence **field)
{
    if (call->fence == NULL) {
        return API_OK;
    }
    if (*field != NULL) {
        return API_TWO_FENCES;
    }
    *field = call->fence;
    return API_OK;
}

/* What a prefix quota would make of the write in this member's state. A write that is too
 * large gets that error instead, from proposals_submit. */
static enum api_status predict_quota(struct call *call, char *text)
{
    const struct kv_quota *const *quotas;

    if (kv_quotas(call->node->kv, &quotas) == 0 ||
        protobuf_c_message_get_packed_size(call->request) + COMMAND_BYTES >
            call->node->config->max_request_bytes) {
        return API_OK;
    }
    call_make_command(call, call->request);
    return kv_quota_predict(call->node->kv, &call->command, text);
}

static void reject_or_propose(struct call *call)
{
    char text[KV_QUOTA_REFUSAL_MAX];
    enum api_status status = predict_quota(call, text);

    if (status == API_OK) {
        call_propose(call, call->request, call_answer);
    } else {
        call_fail_text(call, api_status_code(status), text);
    }
}

/* Keeps a write that is over its quota out of the Raft log. This member may lag, so the
 * rejection is a linearizable read. */
static void propose_within_quota(struct call *call)
{
    if (predict_quota(call, NULL) == API_OK) {
        call_propose(call, call->request, call_answer);
    } else {
        call_read_index(call, reject_or_propose);
    }
}

void rpc_put(struct call *call)
{
    Etcdserverpb__PutRequest *req = (Etcdserverpb__PutRequest *)call->request;
    struct node *node = call->node;
    enum api_status status =
        quota_ask(&node->quota, &node->upkeep.stats, quota_need_put(node->kv, req));

    if (status == API_OK) {
        status = take_fence(call, &req->fence);
    }
    if (status == API_OK) {
        status = kv_check_put(req);
    }
    if (status != API_OK) {
        call_fail(call, status);
        return;
    }
    if (req->prev_kv || req->ignore_value) {
        call->op.work = kv_estimate_work(node->kv, call->request);
    }
    propose_within_quota(call);
}

void rpc_delete_range(struct call *call)
{
    Etcdserverpb__DeleteRangeRequest *req =
        (Etcdserverpb__DeleteRangeRequest *)call->request;
    enum api_status status = take_fence(call, &req->fence);

    if (status == API_OK) {
        status = kv_check_delete(req);
    }
    if (status != API_OK) {
        call_fail(call, status);
        return;
    }
    call->op.work = kv_estimate_work(call->node->kv, call->request);
    call_propose(call, call->request, call_answer);
}

void rpc_txn(struct call *call)
{
    Etcdserverpb__TxnRequest *req = (Etcdserverpb__TxnRequest *)call->request;
    struct node *node = call->node;
    enum api_status status =
        quota_ask(&node->quota, &node->upkeep.stats, quota_need_txn(node->kv, req));

    if (status == API_OK) {
        status = take_fence(call, &req->fence);
    }
    if (status == API_OK) {
        status = kv_check_txn(req, node->config->max_txn_ops);
    }
    if (status != API_OK) {
        call_fail(call, status);
        return;
    }
    if (kv_txn_is_read_only(req)) {
        if (kv_txn_is_serializable(req)) {
            call_when_writable(call, txn_read_now);
        } else {
            call_read_index(call, txn_read_now);
        }
        return;
    }
    call->op.work = kv_estimate_work(node->kv, call->request);
    propose_within_quota(call);
}

/* ---- compaction ---- */

/* A physical compaction is answered when this member's database files have lost the old
 * rows. While the database is being copied, its file cannot change, possibly for longer
 * than clients wait. The answer then comes once the removal is committed. */
static void compact_removed(struct call *call)
{
    Etcdserverpb__CompactionResponse reply = ETCDSERVERPB__COMPACTION_RESPONSE__INIT;
    const struct node *node = call->node;
    bool is_copied = node->snapshot_install.copy.state == COPY_FILLING;

    if (is_copied ? kv_compaction_done(node->kv) : kv_compaction_erased(node->kv)) {
        call_reply(call, &reply.base);
    }
}

static void compact_applied(struct call *call, enum api_status status,
                            ProtobufCMessage *response)
{
    const Etcdserverpb__CompactionRequest *req =
        (const Etcdserverpb__CompactionRequest *)call->request;

    if (status != API_OK) {
        call_fail(call, status);
    } else if (req->physical) {
        call->has_effect = true;
        call_wait(call, compact_removed);
    } else {
        call_reply(call, response);
    }
}

void rpc_compact(struct call *call)
{
    call_propose(call, call->request, compact_applied);
}
