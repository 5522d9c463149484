/* Reports diagnostic events to the owner (kv_options.fact). The state machine knows why a
 * lock was lost only while it applies the entry that released it. */
#ifndef KVD_KV_FACTS_H
#define KVD_KV_FACTS_H

#include "kv/kv.h"

struct lease;
struct lock_hold;

/* Why keys are currently being deleted; all zero for an explicit delete. */
struct ending {
    enum kv_cause cause;
    const struct lease *lease; /* the lease being revoked, or NULL */
    const char *reason;        /* of a forced release, or NULL */
};

/* Reports that the hold was granted, or that a granted hold left the wait queue. The
 * newest version of its key must already reflect the change. */
void fact_lock(struct kv *kv, enum kv_fact_kind kind, const struct lock_hold *hold);

/* Called before the lease's keys are deleted. */
void fact_lease(struct kv *kv, const struct lease *lease, enum kv_cause cause);

/* Reports a change to a listed member. Called before a removal, and after the others. */
void fact_member(struct kv *kv, enum kv_fact_kind kind, uint64_t id);

#endif
