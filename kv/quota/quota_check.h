/* Admits or rejects a command's writes by the prefix quotas, before any of them is made.
 *
 * A command is rejected if its net effect raises a prefix's live bytes or keys above the
 * limit, so a prefix that is over its quota can still shrink. It is throttled if the
 * prefix's history and the new rows exceed the allowance that the command carries
 * (QuotaSpace in command.proto). The decision depends only on the state and the command.
 */
#ifndef KVD_KV_QUOTA_QUOTA_CHECK_H
#define KVD_KV_QUOTA_QUOTA_CHECK_H

#include <stddef.h>

#include "api/status.h"
#include "kv/reply.h"
#include "rpc.pb-c.h"

struct kv;

/* Both return API_OK, API_PREFIX_QUOTA or API_PREFIX_THROTTLED. After API_OK the caller
 * must make the writes. */
enum api_status quota_check_put(struct kv *kv, const Etcdserverpb__PutRequest *req);

/* ops: all operations on a transaction's path, in any order; reordered here. */
enum api_status quota_check_ops(struct kv *kv, const Etcdserverpb__RequestOp **ops,
                                size_t n);

/* The same between commands, for kv_quota_predict. It changes no replicated state. */
enum api_status quota_check_predict(struct kv *kv, const Etcdserverpb__RequestOp **ops,
                                    size_t n, char *text);

/* The Refusal that explains why the current command was rejected here, or NULL. */
ProtobufCMessage *quota_check_take_refusal(struct kv *kv, struct reply *reply);

#endif
