/* The compares of a txn, on the current state. */
#ifndef KVD_KV_COMPARE_H
#define KVD_KV_COMPARE_H

#include <stdbool.h>

#include "rpc.pb-c.h"

struct kv;
struct scan_reader;

/* Compare i of the txn only needs the values that the one before it reads. The work limit
 * depends on this, so it must not change within a cluster version. */
bool compare_repeats_reads(const Etcdserverpb__TxnRequest *req, size_t i);

/* All of them, at that revision. reader: NULL while an entry is applied. */
bool compares_hold(struct kv *kv, const Etcdserverpb__TxnRequest *req, int64_t revision,
                   struct scan_reader *reader);

#endif
