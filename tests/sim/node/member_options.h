/* The options of the members that vary from seed to seed. */
#ifndef KVD_SIM_NODE_MEMBER_OPTIONS_H
#define KVD_SIM_NODE_MEMBER_OPTIONS_H

#include <stdbool.h>

#include "tests/sim/node/node_cluster.h"
#include "tests/sim/node/node_sim.h"

/* Before the members are started. It takes no random number from the run, so a seed that
 * keeps the defaults is not affected. */
void member_options_draw(struct node_cluster *cluster,
                         const struct node_sim_options *options);

/* Small limits of logs, snapshots, watches and locks, so that the seed reaches them. */
void member_options_draw_limits(struct node_cluster *cluster,
                                const struct node_sim_options *options,
                                struct sim_rng *rng);

#endif
