#include "node/lock/etcd_lock.h"

#include "base/check.h"
#include "node/lock/cleanup_command.h"
#include "node/lock/txn_build.h"
#include "node/node_parts.h"
#include "node/propose/cluster_clock.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"

#define LEASE_TTL 60 /* seconds, of a lease that the member grants */

void etcd_lock_fail(struct call *call, enum api_status status)
{
    bool try_another_member = status == API_DISK_FULL;

    call_fail_as(call, try_another_member ? GRPC_UNAVAILABLE : GRPC_UNKNOWN, status);
}

static struct etcd_lock *etcd_lock_of(struct call *call)
{
    return call->owner;
}

/* ---- waiting ---- */

static void on_granted(struct call *call)
{
    struct etcd_lock *etcd_lock = etcd_lock_of(call);

    etcd_lock->type->won(etcd_lock);
}

static void on_gone(struct call *call)
{
    call_fail_text(call, GRPC_UNKNOWN, etcd_lock_of(call)->type->lost);
}

static void enter(struct etcd_lock *etcd_lock);

static void enter_again(struct call *call)
{
    etcd_lock_of(call)->token = 0;
    enter(etcd_lock_of(call));
}

static const struct lock_wait_events wait_events = {
    .granted = on_granted, .gone = on_gone, .again = enter_again};

void etcd_lock_wait(struct etcd_lock *etcd_lock)
{
    lock_wait_start(&etcd_lock->wait, &wait_events, UINT64_MAX);
}

/* ---- the end ---- */

static void give_up(struct call *call)
{
    struct etcd_lock *etcd_lock = etcd_lock_of(call);

    if (etcd_lock->abandoned && !call->proposing) {
        cleanup_etcd_lock(call, &etcd_lock->wait.claim);
    }
}

/* A client that an unavailable member turns away may not ask again. If it does so before
 * the member recovers, it keeps its place. */
static void on_ended(struct call *call)
{
    struct etcd_lock *etcd_lock = etcd_lock_of(call);

    lock_wait_end(&etcd_lock->wait);
    etcd_lock->abandoned =
        call->canceled || call->disconnected || availability_rejects(call);
    give_up(call);
}

/* Returns the existing key's value. */
static struct slice note_hold(struct etcd_lock *etcd_lock,
                              const Etcdserverpb__TxnResponse *res)
{
    struct slice value = {0};

    etcd_lock->first_revision = res->header->revision;
    etcd_lock->token = res->header->revision;
    if (!res->succeeded) {
        const Etcdserverpb__RangeResponse *range = res->responses[0]->response_range;

        CHECK(range->n_kvs == 1);
        etcd_lock->token =
            range->kvs[0]->lease == etcd_lock->lease ? range->kvs[0]->create_revision : 0;
        value = slice_of(range->kvs[0]->value.data, range->kvs[0]->value.len);
    }
    lock_wait_init(&etcd_lock->wait, etcd_lock->call, etcd_lock->key, etcd_lock->token,
                   res->succeeded ? etcd_lock->token : 0);
    return value;
}

static void on_late_result(struct call *call, enum api_status status,
                           ProtobufCMessage *response)
{
    struct etcd_lock *etcd_lock = etcd_lock_of(call);

    if (etcd_lock->token != 0) {
        lock_wait_note_write(&etcd_lock->wait, status, response);
    } else if (etcd_lock->key.len > 0 && status == API_OK) {
        note_hold(etcd_lock, (const Etcdserverpb__TxnResponse *)response);
    }
    give_up(call);
}

static void on_gate_failed(struct call *call)
{
    lock_wait_again(&etcd_lock_of(call)->wait);
}

static const struct call_events etcd_lock_events = {.on_close = on_ended,
                                                    .on_late_result = on_late_result,
                                                    .on_read_failed = on_gate_failed};

/* ---- entering ---- */

static void on_entered(struct call *call, enum api_status status,
                       ProtobufCMessage *response)
{
    const Etcdserverpb__TxnResponse *res = (const Etcdserverpb__TxnResponse *)response;
    struct etcd_lock *etcd_lock = etcd_lock_of(call);
    struct slice value;

    if (status != API_OK) {
        etcd_lock_fail(call, status);
        return;
    }
    value = note_hold(etcd_lock, res);
    if (etcd_lock->token == 0) {
        etcd_lock_fail(call, API_LOCK_KEY_TAKEN);
    } else if (etcd_lock->type->joined != NULL) {
        etcd_lock->type->joined(etcd_lock, !res->succeeded, value);
    } else {
        etcd_lock_wait(etcd_lock);
    }
}

static void enter(struct etcd_lock *etcd_lock)
{
    struct call *call = etcd_lock->call;
    struct arena *arena = &call->arena;
    struct node *node = call->node;
    Etcdserverpb__TxnRequest *txn;
    enum api_status status;

    etcd_lock->key = kv_lock_key(arena, etcd_lock->name, etcd_lock->lease);
    txn = txn_build(arena, txn_if_created(arena, etcd_lock->key, 0),
                    txn_put(arena, etcd_lock->key, etcd_lock->value, etcd_lock->lease),
                    txn_get(arena, etcd_lock->key));
    status = quota_ask(&node->quota, &node->upkeep.stats, quota_need_txn(node->kv, txn));
    if (status != API_OK) {
        etcd_lock_fail(call, status);
        return;
    }
    call_propose_delayed(call, &txn->base, lock_wait_patience_ms(node, etcd_lock->name),
                         on_entered);
}

static void grant_lease(struct etcd_lock *etcd_lock);

static void on_lease(struct call *call, enum api_status status,
                     ProtobufCMessage *response)
{
    struct etcd_lock *etcd_lock = etcd_lock_of(call);

    if (status == API_LEASE_EXIST) {
        grant_lease(etcd_lock); /* another member chose the same id meanwhile */
    } else if (status != API_OK) {
        etcd_lock_fail(call, status);
    } else {
        etcd_lock->lease = call->command.lease_grant->id;
        enter(etcd_lock);
    }
}

static void grant_lease(struct etcd_lock *etcd_lock)
{
    struct call *call = etcd_lock->call;
    Etcdserverpb__LeaseGrantRequest *grant = arena_alloc(&call->arena, sizeof(*grant));

    etcdserverpb__lease_grant_request__init(grant);
    grant->id =
        cluster_clock_free_id(&call->node->next_lease, call->node->env, call->node->kv);
    grant->ttl = LEASE_TTL;
    call_propose(call, &grant->base, on_lease);
}

void etcd_lock_enter(struct call *call, const struct etcd_lock_type *type,
                     struct slice name, int64_t lease, struct slice value)
{
    struct etcd_lock *etcd_lock = arena_zero(&call->arena, sizeof(*etcd_lock));

    if (lease == 0 && !rpc_lease_admit(call)) {
        return;
    }
    etcd_lock->call = call;
    etcd_lock->type = type;
    etcd_lock->name = name;
    etcd_lock->lease = lease;
    etcd_lock->value = value;
    call->owner = etcd_lock;
    call->events = &etcd_lock_events;
    if (lease == 0) {
        grant_lease(etcd_lock);
    } else {
        enter(etcd_lock);
    }
}
