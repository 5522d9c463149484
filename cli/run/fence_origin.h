/* Keeps $KVD_FENCE from being used in another cluster than that of its lock. A fence
 * consists of a name and a revision, so another cluster can have a holder that matches.
 */
#ifndef KVD_CLI_RUN_FENCE_ORIGIN_H
#define KVD_CLI_RUN_FENCE_ORIGIN_H

#include "base/err.h"
#include "lock.pb-c.h"

/* `lock` is the fenced lock in the cluster that would receive the write. Returns
 * ERR_STALE if the fence is that of the enclosing kvctl, whose lock is elsewhere. */
int fence_check_origin(const Kvd__V1__Fence *fence,
                       const Kvd__V1__LockInspectResponse *lock, struct err *err);

#endif
