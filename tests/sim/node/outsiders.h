/* Simulates external readers of live databases, such as backup tools and sqlite3. An open
 * reader keeps later writes in the SQLite WAL, which here counts as long at a few
 * pages. */
#ifndef KVD_SIM_NODE_OUTSIDERS_H
#define KVD_SIM_NODE_OUTSIDERS_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/node/node_cluster.h"

struct outsiders {
    struct node_cluster *cluster;
    struct sim_rng rng; /* private from here on */
    uint64_t pause_max; /* between readers; 0: none in this run */
    uint64_t stay_max;
    bool over;
};

/* Call before the members start. */
void outsiders_draw(struct outsiders *outsiders, struct node_cluster *cluster,
                    uint64_t seed);

/* Starts readers shortly after the members have started. */
void outsiders_start(struct outsiders *outsiders);

/* Starts no more readers. Open ones continue until outsiders_end. */
void outsiders_stop(struct outsiders *outsiders);
void outsiders_end(struct outsiders *outsiders);

#endif
