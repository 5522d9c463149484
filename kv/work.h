/* The work limit: how much stored data a write command may read or copy.
 *
 * Every later entry, lease renewals included, waits while a command is applied. The size
 * of a request does not bound that time, because a few bytes can name a million keys.
 * Work is counted in bytes (base/limits.h), over both branches of every transaction, on
 * the state before the command. It depends only on replicated state, so all members
 * reject the same commands. The rules are part of cluster version 6.
 *
 * kv_estimate_work is in kv.h. */
#ifndef KVD_KV_WORK_H
#define KVD_KV_WORK_H

#include <protobuf-c/protobuf-c.h>
#include <stdint.h>

#include "api/status.h"

struct kv;

/* Of a Put, DeleteRange or Txn request. Counting stops above LIMIT_WORK_BYTES. */
uint64_t work_count(struct kv *kv, const ProtobufCMessage *request);

/* At least work_count, without reading a row. It can differ between members. */
uint64_t work_bound(struct kv *kv, const ProtobufCMessage *request);

/* API_OK or API_TOO_MUCH_WORK. */
enum api_status work_check(struct kv *kv, const ProtobufCMessage *request);

#endif
