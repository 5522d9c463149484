/* Each attempt reads the sources and targets of a batch, checks them, and moves them on
 * condition that none has changed. A batch that the server finds too large is halved. */
#include "cli/cmd/transfer_move.h"

#include "base/minmax.h"
#include "cli/errors.h"
#include "cli/lib/refusal.h"
#include "cli/print/print_ops.h"
#include "cli/release/lock_state.h"
#include "cli/requests.h"
#include "cli/txn/txn_build.h"

#define BATCH_KEYS (LIMIT_TXN_OPS / 2)
#define REREADS    5 /* of a batch, after conflicts */

/* The reply has the source and then the target of each key. */
static int read_batch(struct client *client, const struct transfer_key *keys, size_t n,
                      struct arena *arena, Etcdserverpb__TxnResponse **res,
                      struct err *err)
{
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__RangeRequest gets[LIMIT_TXN_OPS];
    Etcdserverpb__RequestOp *ops[LIMIT_TXN_OPS];
    int rc;

    for (size_t i = 0; i < 2 * n; i++) {
        etcdserverpb__range_request__init(&gets[i]);
        gets[i].key = api_bytes(i % 2 == 0 ? keys[i / 2].source : keys[i / 2].target);
        ops[i] = op_of_get(arena, &gets[i]);
    }
    txn.success = ops;
    txn.n_success = 2 * n;
    rc = client_call(client, &client_txn_read, &txn.base, arena, res, err);
    for (size_t i = 0; rc == 0 && i < 2 * n; i++) {
        if (i >= (*res)->n_responses ||
            (*res)->responses[i]->response_case !=
                ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE) {
            return err_set(err, ERR_CORRUPT, "the reply to a read is incomplete");
        }
    }
    return rc;
}

static const Mvccpb__KeyValue *find_result(const Etcdserverpb__TxnResponse *res, size_t i)
{
    const Etcdserverpb__RangeResponse *range = res->responses[i]->response_range;

    return range->n_kvs > 0 ? range->kvs[0] : NULL;
}

/* Adds the move of a key, unless it is skipped. source and target are NULL if absent. */
static int add_move(const struct transfer *transfer, const struct transfer_key *key,
                    const Mvccpb__KeyValue *source, const Mvccpb__KeyValue *target,
                    struct txn_build *txn, struct err *err)
{
    bool skip = true;
    bool same;
    int rc = source != NULL ? transfer_check_source(transfer, source, &skip, err) : 0;

    if (rc != 0 || skip) {
        return rc;
    }
    if (lock_state_is_leased_or_record(key->target, key_state_of_message(target))) {
        return transfer_check_target(key->target, RECOVER_LOCK, err);
    }
    same = target != NULL && slice_eq(api_slice(target->value), api_slice(source->value));
    if (target != NULL && !same && !transfer->options->overwrite) {
        return transfer_check_target(key->target, RECOVER_KEPT, err);
    }
    txn_build_if_mod(txn, key->source, source->mod_revision);
    txn_build_if_mod(txn, key->target, target != NULL ? target->mod_revision : 0);
    if (!same) {
        txn_build_put(txn, key->target, api_slice(source->value));
    }
    txn_build_del(txn, key->source, slice_of(NULL, 0));
    return 0;
}

static int try_batch(struct transfer *transfer, const struct transfer_key *keys, size_t n,
                     struct arena *arena, struct err *err)
{
    Etcdserverpb__TxnResponse *res;
    struct txn_build txn;
    int rc = read_batch(transfer->client, keys, n, arena, &res, err);

    txn_build_init(&txn, arena);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = add_move(transfer, &keys[i], find_result(res, 2 * i),
                      find_result(res, 2 * i + 1), &txn, err);
    }
    if (rc != 0 || txn.request.n_success == 0) {
        return rc;
    }
    rc = client_call(transfer->client, &client_txn, &txn.request.base, arena, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (!res->succeeded) {
        return transfer_fail(
            err, ERR_CONFLICT, keys->source,
            "was not moved, because other clients keep changing the keys "
            "of its transaction");
    }
    transfer->done += txn.request.n_compare / 2;
    return 0;
}

static int move_keys(void *owner, const struct transfer_key *keys, size_t n,
                     struct err *err)
{
    size_t batch_max = BATCH_KEYS;
    int rereads = 0;

    for (size_t at = 0; at < n;) {
        struct arena arena = {.max = LIMIT_CLIENT_ARENA};
        size_t count = u64_min(n - at, batch_max);
        int rc = try_batch(owner, keys + at, count, &arena, err);

        arena_close(&arena);
        if (rc == 0) {
            at += count;
            rereads = 0;
        } else if (refusal_txn_too_large(rc, err)) {
            batch_max = count / 2;
        } else if (rc != ERR_CONFLICT || rereads++ == REREADS) {
            return rc;
        }
        if (batch_max == 0) {
            return transfer_fail(err, ERR_TOO_BIG, keys[at].source,
                                 "is too large to move within the cluster's request size "
                                 "limit (--max-request-bytes)");
        }
    }
    return 0;
}

static int refuse_leftover(void *owner, const struct transfer_key *keys, size_t n,
                           struct err *err)
{
    return transfer_fail(err, ERR_CONFLICT, keys->source,
                         "remains, because another client wrote it during the move");
}

size_t transfer_move_envelope(const struct transfer *transfer, struct slice target,
                              size_t value_len)
{
    /* Only the lengths matter, because the request is never packed. */
    struct slice source =
        slice_of("", transfer->source.len + target.len - transfer->target.len);
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct txn_build txn;
    size_t size;

    txn_build_init(&txn, &arena);
    txn_build_if_mod(&txn, source, transfer->revision);
    txn_build_if_mod(&txn, target, transfer->revision);
    txn_build_put(&txn, target, slice_of("", value_len));
    txn_build_del(&txn, source, slice_of(NULL, 0));
    size = protobuf_c_message_get_packed_size(&txn.request.base) -
           protobuf_c_message_get_packed_size(&txn.request.success[0]->request_put->base);
    arena_close(&arena);
    return size;
}

int transfer_move(struct transfer *transfer, struct err *err)
{
    int rc = transfer_scan(transfer, move_keys, transfer, err);

    if (rc != 0) {
        return rc;
    }
    transfer->revision = 0;
    transfer->progress = (struct progress){0};
    rc = transfer_scan(transfer, refuse_leftover, NULL, err);
    if (rc == 0 && transfer->done == 0) {
        return transfer_fail(err, ERR_NOT_FOUND, transfer->source,
                             "no longer has a key to move");
    }
    return rc;
}
