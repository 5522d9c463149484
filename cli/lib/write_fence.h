/* Adds a fence to the requests that write keys, for client_fence_writes. */
#ifndef KVD_LIB_WRITE_FENCE_H
#define KVD_LIB_WRITE_FENCE_H

#include "rpc.pb-c.h"

union fenced_write {
    Etcdserverpb__PutRequest put;
    Etcdserverpb__DeleteRangeRequest del;
    Etcdserverpb__TxnRequest txn;
};

/* Returns a shallow copy with the fence, which is stored in *copy. Returns the message
 * itself if it writes no keys, or if fence is NULL. */
const ProtobufCMessage *write_fence_add(const ProtobufCMessage *message,
                                        Kvd__V1__Fence *fence, union fenced_write *copy);

#endif
