/* Storage that all members share. In some seeds of `sim node`, all disks stall or become
 * slow together, beside the other faults. A stall may end with a power failure of all
 * members, which loses every renewal since its start. In some of these seeds, random
 * members treat renewals as kvd 0.10.0 does. */
#ifndef KVD_SIM_NODE_SHARED_STALLS_H
#define KVD_SIM_NODE_SHARED_STALLS_H

#include "tests/sim/node/node_nemesis.h"

/* Zero is valid: the seed has none. All fields are private. */
struct shared_stalls {
    bool active;
    struct sim_rng rng;
    struct nemesis *nemesis;
    uint64_t end; /* of the faults */
};

/* Before the members are started. Its draws do not change those of other faults. */
void shared_stalls_draw(struct shared_stalls *stalls, struct node_cluster *cluster,
                        uint64_t seed, bool always);

/* All disks work again at `end`. */
void shared_stalls_start(struct shared_stalls *stalls, struct nemesis *nemesis,
                         uint64_t end);

#endif
