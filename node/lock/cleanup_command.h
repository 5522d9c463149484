/* Removes the hold of a lock request whose client has given up. Nobody waits for the
 * outcome.
 *
 * The client may have repeated the request on another member, and the cleanup may be
 * applied arbitrarily late. It is therefore conditional on a mod revision of the key at
 * which no other call can have reported a grant; lock_wait.h describes the other half of
 * that rule. Where it cannot be sure, it leaves a granted hold to the client's release or
 * the end of the lease. */
#ifndef KVD_NODE_LOCK_CLEANUP_COMMAND_H
#define KVD_NODE_LOCK_CLEANUP_COMMAND_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "lock.pb-c.h"

struct call;

/* What a call knows about its hold. Zeroed: nothing. */
struct hold_claim {
    struct slice key;
    int64_t token;
    int64_t written; /* revision of the call's last write of the key; 0: none */
    bool removable;  /* that write added the hold, or preceded its grant */
};

/* Call these after the call has ended and its last command has an outcome. */
void cleanup_etcd_lock(const struct call *call, const struct hold_claim *claim);
void cleanup_acquire(const struct call *call, const struct hold_claim *claim,
                     const Kvd__V1__AcquireRequest *req);

#endif
