/* Database rewrites. A simulated store is too small to need one, so they are requested at
 * random, with slices so small that writes, compaction and faults fall in between. */
#ifndef KVD_TESTS_SIM_NODE_REWRITES_H
#define KVD_TESTS_SIM_NODE_REWRITES_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/node/node_cluster.h"
#include "tests/sim/world/sim_rng.h"

struct rewrites {
    struct node_cluster *cluster;
    struct sim_rng rng;
    uint64_t pause_max; /* between two requests */
    bool over;
};

/* Half of the seeds have rewrites. The random numbers of other parts are unaffected. */
void rewrites_start(struct rewrites *rewrites, struct node_cluster *cluster,
                    uint64_t seed);
void rewrites_stop(struct rewrites *rewrites);

/* Whether every running member has answered its requests and is not rewriting. */
bool rewrites_ended(const struct rewrites *rewrites);

#endif
