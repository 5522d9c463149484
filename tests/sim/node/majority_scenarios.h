/* The scenarios of `sim majority`: lasting faults that no pattern expresses, because the
 * majority is slow too, or because their history matters. */
#ifndef KVD_SIM_NODE_MAJORITY_SCENARIOS_H
#define KVD_SIM_NODE_MAJORITY_SCENARIOS_H

#include "tests/sim/node/majority_run.h"

struct majority_scenario {
    const char *name;
    void (*play)(struct majority_run *run);
    uint32_t n_voters;
    bool has_leader;      /* see struct pattern */
    uint64_t wait_max_ms; /* 0: writes outlast the probe's timeout */
    uint64_t terms_max;
};

/* Ends with a row without a name. */
extern const struct majority_scenario majority_scenarios[];

#endif
