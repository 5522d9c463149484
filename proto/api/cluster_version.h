/* The cluster version: one number that covers the peer protocol, the effect of log
 * entries on the state, and the storage format.
 *
 * It is replicated state, and each member supports a range of versions. A version's state
 * features apply from the entry that raises the cluster to it, which is written once all
 * members support it; until then a member can be downgraded. Its peer protocol features
 * apply as soon as both ends support them. */
#ifndef KVD_API_CLUSTER_VERSION_H
#define KVD_API_CLUSTER_VERSION_H

#include <stdint.h>

/* These values appear in logs, databases and on the wire; never change them. */
enum cluster_version {
    CLUSTER_VERSION_NONE = 0, /* not known */
    /* Every log starts at this version, because its first members may support no
     * other. */
    CLUSTER_VERSION_4 = 4,
    /* State: users record the revision of their password. Peer protocol: forwarded
     * commands carry the term. */
    CLUSTER_VERSION_5 = 5,
    /* State: timelines, advancing the revision, the read-only alarm, and the work limit.
     */
    CLUSTER_VERSION_6 = 6,

    CLUSTER_VERSION_FIRST = CLUSTER_VERSION_4,
    CLUSTER_VERSION_MAX = CLUSTER_VERSION_6,
};

/* A NOSPACE alarm for this member ID makes a cluster read-only: from version 6 on, it
 * also rejects deletes and lock releases. */
#define ALARM_MEMBER_READ_ONLY UINT64_C(0x6b76642e726f6e6c) /* "kvd.ronl" */

#endif
