/* Etcd's etcd_lock for locks and elections, done for a client by the member it asks: the
 * key NAME/<lease in hex> is made, unless it is there, and the call waits until it is
 * first.
 *
 * Happy path: etcd_lock_enter; a txn makes the key; joined, if there is one, may do more
 * before the waiting (and goes on with etcd_lock_wait); won answers the call. All errors
 * end the call as Unknown with their text, as they leave etcd. The lease must be kept
 * alive by the client; without one the member grants one of 60 s. A client that goes away
 * takes its key with it; a member that stops leaves it, and the
 * client finds its place again with the same lease. */
#ifndef KVD_NODE_LOCK_ETCD_LOCK_H
#define KVD_NODE_LOCK_ETCD_LOCK_H

#include <stdbool.h>
#include <stdint.h>

#include "api/status.h"
#include "base/slice.h"
#include "node/lock/lock_wait.h"
#include "rpc.pb-c.h"

struct call;
struct etcd_lock;

struct etcd_lock_type {
    /* The txn was applied. existed: with this value, by a call of the same lease. NULL:
     * etcd_lock_wait. */
    void (*joined)(struct etcd_lock *etcd_lock, bool existed, struct slice value);
    void (*won)(struct etcd_lock *etcd_lock);
    const char *lost; /* what is said when the key is gone before it was first */
};

struct etcd_lock {
    struct lock_wait wait; /* first, private */
    struct call *call;
    const struct etcd_lock_type *type;
    struct slice name;
    struct slice value; /* for the key */
    int64_t lease;
    struct slice key;
    int64_t token;          /* create revision of the key; 0: not known yet */
    int64_t first_revision; /* of the txn */
    bool abandoned;         /* the call has ended, and its hold is to be removed */
};

/* name and value live as long as the call. */
void etcd_lock_enter(struct call *call, const struct etcd_lock_type *type,
                     struct slice name, int64_t lease, struct slice value);
void etcd_lock_wait(struct etcd_lock *etcd_lock);

/* Ends the call with code Unknown, as etcd does; a full disk is Unavailable. */
void etcd_lock_fail(struct call *call, enum api_status status);

#endif
