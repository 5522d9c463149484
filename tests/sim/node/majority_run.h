/* One run of `sim majority`: a cluster, its lasting faults, and clients that write
 * through the majority. Nothing heals. The invariants of node_observer.h are checked. */
#ifndef KVD_SIM_NODE_MAJORITY_RUN_H
#define KVD_SIM_NODE_MAJORITY_RUN_H

#include "tests/sim/node/commit_probe.h"
#include "tests/sim/node/majority_clients.h"
#include "tests/sim/node/majority_pattern.h"
#include "tests/sim/node/node_cluster.h"
#include "tests/sim/node/node_observer.h"

struct majority_run {
    struct pattern pattern;
    struct sim_world *world;
    struct sim_rng rng;
    struct node_cluster cluster;
    struct node_member *places[PATTERN_VOTERS_MAX]; /* see struct pattern */
    const char *addresses[PATTERN_VOTERS_MAX];      /* of the majority */
    struct majority_clients *clients;
    struct node_observer *observer; /* private from here on */
    struct commit_probe *probe;
    uint64_t first_term;
};

struct majority_outcome {
    uint64_t wait_ms; /* the longest for a commit */
    uint64_t terms;   /* that began after the first fault */
    char failure[512];
};

/* Draws nothing but the world. The caller then sets the pattern. */
void majority_run_open(struct majority_run *run, uint64_t seed);

/* Starts the members with these bugs (enum liveness_bug), and waits for a leader. */
void majority_run_start(struct majority_run *run, unsigned bugs);

void majority_run_for(struct majority_run *run, uint64_t duration);
void majority_run_set_state(struct majority_run *run, uint32_t place,
                            enum voter_state state);
void majority_run_set_link(struct majority_run *run, uint32_t a, uint32_t b,
                           enum link_state state);

/* Starts the writes whose waits are measured. */
void majority_run_probe(struct majority_run *run);

/* Injects the pattern's faults, and lets them last. */
void majority_run_play(struct majority_run *run);

/* The highest commit index among the majority. */
uint64_t majority_run_commit(const struct majority_run *run);

void majority_run_close(struct majority_run *run, struct majority_outcome *outcome);

#endif
