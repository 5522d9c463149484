/* Reads stay unfenced, so that a command can still find out what it has written. */
#include "cli/lib/write_fence.h"

#include <stdbool.h>

/* A nested transaction counts as a write. */
static bool has_write(Etcdserverpb__RequestOp *const *ops, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
            return true;
        }
    }
    return false;
}

const ProtobufCMessage *write_fence_add(const ProtobufCMessage *message,
                                        Kvd__V1__Fence *fence, union fenced_write *copy)
{
    if (fence == NULL) {
        return message;
    }
    if (message->descriptor == &etcdserverpb__put_request__descriptor) {
        copy->put = *(const Etcdserverpb__PutRequest *)message;
        copy->put.fence = fence;
        return &copy->put.base;
    }
    if (message->descriptor == &etcdserverpb__delete_range_request__descriptor) {
        copy->del = *(const Etcdserverpb__DeleteRangeRequest *)message;
        copy->del.fence = fence;
        return &copy->del.base;
    }
    if (message->descriptor != &etcdserverpb__txn_request__descriptor) {
        return message;
    }
    copy->txn = *(const Etcdserverpb__TxnRequest *)message;
    copy->txn.fence = fence;
    if (has_write(copy->txn.success, copy->txn.n_success) ||
        has_write(copy->txn.failure, copy->txn.n_failure)) {
        return &copy->txn.base;
    }
    return message;
}
