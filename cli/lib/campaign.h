/* Queues a candidate and waits until it leads.
 *
 * This does not use the Campaign RPC. etcd, and kvd up to 0.3.0, delete the candidate's
 * key when the connection of that call closes. A member that was paused or partitioned
 * does so late, when the candidate may already have been elected through another member.
 * The calls used here leave nothing behind on a member. */
#ifndef KVD_LIB_CAMPAIGN_H
#define KVD_LIB_CAMPAIGN_H

#include "cli/lib/claim.h"

/* Arms the claim once it leads. wait_ms -1: no limit. KVD_BUSY: the time is over;
 * KVD_LOST: the lease or the key is gone. After a failure the key may still be queued. */
int campaign_run(struct claim *claim, struct kvd_bytes value, int64_t wait_ms,
                 struct kvd_error *err);

#endif
