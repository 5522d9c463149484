/* Enforces --quota-backend-bytes against this member's database size, before a write
 * enters the Raft log.
 *
 * Deletes, compaction and lease renewals are never rejected. A reserve above the quota
 * keeps leases, locks, elections, service registration and the rollback of configuration
 * releases working while an operator frees space. The alarm is raised when a write does
 * not fit and clears automatically when space is available. */
#ifndef KVD_NODE_RPC_QUOTA_H
#define KVD_NODE_RPC_QUOTA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/status.h"
#include "kv/kv.h"
#include "node/config/config.h"
#include "rpc.pb-c.h"

/* What a request adds to the database. */
struct quota_need {
    size_t bytes; /* estimate; 0: never rejected */
    bool passing; /* small, and leased or a release switch; may use the reserve */
};

struct quota_need quota_need_put(const struct kv *kv,
                                 const Etcdserverpb__PutRequest *req);
struct quota_need quota_need_txn(const struct kv *kv,
                                 const Etcdserverpb__TxnRequest *req);

/* The space needed by a lease, or by a lock hold whose names have this many bytes. */
struct quota_need quota_need_lease(size_t bytes);

struct quota {
    const struct config *config; /* private from here on */
    bool exceeded;
    size_t wanted; /* the largest rejected request */
};

void quota_init(struct quota *quota, const struct config *config);

/* API_OK or API_NO_SPACE. */
enum api_status quota_ask(struct quota *quota, const struct kv_stats *stats,
                          struct quota_need need);

/* The part of this member's free space that a prefix with a quota may use, in the arena.
 * NULL if no prefix has a quota or the database size is unlimited. */
Kvd__Command__QuotaSpace *quota_space(const struct quota *quota, const struct kv *kv,
                                      const struct kv_stats *stats, struct arena *arena);

/* How many leases one user may own, given this member's free space. At least 1. */
size_t quota_leases_max(const struct quota *quota, const struct kv_stats *stats);

/* Raises or clears the alarm. Call once per loop iteration. */
void quota_update(struct quota *quota, const struct kv_stats *stats);
bool quota_is_exceeded(const struct quota *quota);

/* Clears the alarm until another write does not fit. */
void quota_disarm(struct quota *quota);

#endif
