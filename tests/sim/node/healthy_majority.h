/* Tells from the injected faults alone whether a cluster must commit. What the members
 * do, such as electing or not, is never evidence. */
#ifndef KVD_SIM_NODE_HEALTHY_MAJORITY_H
#define KVD_SIM_NODE_HEALTHY_MAJORITY_H

#include "tests/sim/node/node_cluster.h"

/* Zero is valid: everything was faulty until the world began. */
struct healthy_majority {
    /* When a link, or on the diagonal a member, was last seen with a fault. */
    uint64_t faulty_ms[CLUSTER_MACHINES_MAX][CLUSTER_MACHINES_MAX];
    uint64_t epochs[CLUSTER_MACHINES_MAX]; /* to notice a quick restart */
    uint64_t any_fault_ms;                 /* the latest of those, unless it is absent */
};

/* Observes the faults; one that fits between two calls goes unnoticed. Writes a complaint
 * if there is none yet, and clients have waited too long for a commit while the same
 * majority of the voters was healthy and mutually connected. */
void healthy_majority_check(struct healthy_majority *health,
                            const struct node_cluster *cluster, uint64_t waiting_ms,
                            char *complaint, size_t size);

/* How long such a majority may take to commit. This is the bound of the guarantee. */
uint64_t healthy_majority_wait_max_ms(const struct node_cluster *cluster);

#endif
