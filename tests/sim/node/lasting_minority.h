/* The end of a `sim node --core` seed. The random faults have left the members in any
 * state, and then only a majority heals. The others stay dead, frozen, hung or partly
 * cut off. */
#ifndef KVD_SIM_NODE_LASTING_MINORITY_H
#define KVD_SIM_NODE_LASTING_MINORITY_H

#include "tests/sim/node/node_cluster.h"

/* Runs the world, and sets cluster->failure unless the majority commits steadily. The
 * probe writes from the host of this number. */
void lasting_minority_check(struct node_cluster *cluster, uint32_t host,
                            struct sim_rng *rng);

#endif
