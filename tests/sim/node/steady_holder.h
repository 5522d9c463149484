/* A client that renews one lease through every member at once, over links that no fault
 * cuts. Whoever leads thus receives renewals in time, so the lease must never expire,
 * whatever happens to the cluster. */
#ifndef KVD_SIM_NODE_STEADY_HOLDER_H
#define KVD_SIM_NODE_STEADY_HOLDER_H

#include "tests/sim/world/sim_actor.h"

struct steady_holder;

extern const struct sim_actor steady_holder_actor;

struct steady_holder *steady_holder_open(struct sim_place *place);

#endif
