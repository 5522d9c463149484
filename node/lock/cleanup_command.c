#include "node/lock/cleanup_command.h"

#include <stdlib.h>

#include "api/bytes.h"
#include "base/mem.h"
#include "node/lock/txn_build.h"
#include "node/node_parts.h"
#include "node/propose/proposals.h"

#define LEAVE_TRIES 5

struct cleanup {
    struct node *node;
    struct proposal op;
    Kvd__Command__Command command;
    Kvd__Command__Client client;
    Kvd__Command__LockLeave leave; /* of an Acquire */
    struct slice key;
    bool is_acquire;
    bool shares_key;    /* other hold IDs of the lease use the key too */
    struct arena arena; /* of the command and its response */
    int leave_tries;
};

static bool is_lost(enum api_status status)
{
    return status == API_TIMEOUT || status == API_TIMEOUT_LEADER_FAIL ||
           status == API_TIMEOUT_CONNECTION_LOST;
}

/* Removes the hold unless it is granted, whichever call added it. */
static void submit_leave(struct cleanup *cleanup)
{
    cleanup->command.request_case = KVD__COMMAND__COMMAND__REQUEST_LOCK_LEAVE;
    cleanup->command.lock_leave = &cleanup->leave;
    cleanup->leave_tries++;
    proposals_submit(cleanup->node->proposals, &cleanup->op);
}

static struct slice other_holds(struct cleanup *cleanup)
{
    return kv_lock_value_without(cleanup->node->kv, cleanup->key, cleanup->leave.hold,
                                 &cleanup->arena);
}

/* A key with one hold ID changes only when a retry takes the hold over. */
static bool may_be_shared(struct cleanup *cleanup)
{
    return cleanup->is_acquire &&
           (cleanup->shares_key || !kv_is_whole(cleanup->node->kv) ||
            other_holds(cleanup).len > 0);
}

static void on_done(struct proposal *op, enum api_status status,
                    ProtobufCMessage *response)
{
    struct cleanup *cleanup = container_of(op, struct cleanup, op);
    bool conditional = cleanup->leave_tries == 0;

    /* The conditional command is harmless however late it is, so it outlasts a partition.
     */
    if (conditional && is_lost(status)) {
        proposals_submit(cleanup->node->proposals, op);
    } else if (conditional ? status == API_OK &&
                                 !((Etcdserverpb__TxnResponse *)response)->succeeded &&
                                 may_be_shared(cleanup)
                           : is_lost(status) && cleanup->leave_tries < LEAVE_TRIES) {
        submit_leave(cleanup);
    } else {
        arena_close(&cleanup->arena);
        free(cleanup);
    }
}

/* The connection may be gone, so the client is that of the call's last command. */
static struct cleanup *cleanup_new(const struct call *call,
                                   const struct hold_claim *claim)
{
    struct cleanup *cleanup = mem_zero(sizeof(*cleanup));
    struct arena *arena = &cleanup->arena;

    cleanup->node = call->node;
    arena_init(arena, LIMIT_CALL_ARENA + LIMIT_RESPONSE_BYTES);
    cleanup->key = arena_dup(arena, claim->key);
    cleanup->client = call->client;
    cleanup->client.user = arena_text(arena, call->client.user);
    cleanup->client.address = arena_text(arena, call->client.address);
    cleanup->client.certificate = arena_text(arena, call->client.certificate);
    kvd__command__command__init(&cleanup->command);
    cleanup->command.client = &cleanup->client;
    cleanup->command.internal = claim->token != 0; /* the call had the permission */
    if (cleanup->command.internal) {
        cleanup->client.key = 0; /* a revoked key's waiter must leave the queue too */
    }
    cleanup->op.command = &cleanup->command;
    cleanup->op.arena = arena;
    cleanup->op.done = on_done;
    cleanup->op.despite_full_disk = true;
    return cleanup;
}

/* The mod revision at which the hold may be removed; 0 if there is none. */
static int64_t removable_at(const struct hold_claim *claim)
{
    return claim->removable ? claim->written : 0;
}

/* remaining: the key's value without this hold; empty to delete the key. */
static void submit_removal(struct cleanup *cleanup, int64_t revision,
                           struct slice remaining)
{
    struct arena *arena = &cleanup->arena;

    cleanup->command.request_case = KVD__COMMAND__COMMAND__REQUEST_TXN;
    cleanup->command.txn =
        txn_build(arena, txn_if_modified(arena, cleanup->key, revision),
                  remaining.len > 0 ? txn_put(arena, cleanup->key, remaining, 0)
                                    : txn_delete(arena, cleanup->key),
                  NULL);
    proposals_submit(cleanup->node->proposals, &cleanup->op);
}

void cleanup_etcd_lock(const struct call *call, const struct hold_claim *claim)
{
    int64_t revision = removable_at(claim);

    if (revision != 0) {
        submit_removal(cleanup_new(call, claim), revision, slice_of("", 0));
    }
}

void cleanup_acquire(const struct call *call, const struct hold_claim *claim,
                     const Kvd__V1__AcquireRequest *req)
{
    const struct kv *kv = call->node->kv;
    int64_t revision = removable_at(claim);
    struct cleanup *cleanup = cleanup_new(call, claim);
    bool is_current = revision != 0 && kv_is_whole(kv) &&
                      kv_lock_modified(kv, claim->key, claim->token) == revision;

    cleanup->is_acquire = true;
    kvd__command__lock_leave__init(&cleanup->leave);
    cleanup->leave.name = api_bytes(arena_dup(&cleanup->arena, api_slice(req->name)));
    cleanup->leave.lease = req->lease;
    cleanup->leave.hold = arena_text(&cleanup->arena, req->hold);
    if (is_current) {
        struct slice remaining = other_holds(cleanup);

        cleanup->shares_key = remaining.len > 0;
        submit_removal(cleanup, revision, remaining);
    } else if (revision != 0 && revision == claim->token && !kv_is_whole(kv)) {
        submit_removal(cleanup, revision, slice_of("", 0)); /* a new key has one hold */
    } else {
        submit_leave(cleanup); /* such as after a stale attempt has written the key */
    }
}
