/* The scenarios of `sim holders`: one fault each. */
#ifndef KVD_SIM_NODE_HOLDER_FAULTS_H
#define KVD_SIM_NODE_HOLDER_FAULTS_H

#include "tests/sim/node/node_cluster.h"

struct holder_scene {
    struct node_cluster cluster;
    struct sim_net *net;
    struct sim_rng rng;
    struct node_member *leader; /* when the fault begins */
    struct node_member *follower;
};

enum holder_allowance {
    ALLOWS_PAUSE = 1 << 0,    /* of lease time or a member: leases may expire late */
    ALLOWS_OUTAGE = 1 << 1,   /* the fault can keep a quorum from committing in time */
    ALLOWS_SILENCE = 1 << 2,  /* a member stops without closing its connections */
    ALLOWS_ELECTION = 1 << 3, /* like ALLOWS_PAUSE, but only until a leader is elected */
};

struct holder_scenario {
    const char *name;
    void (*strike)(struct holder_scene *scene); /* may let time pass */
    unsigned allows;                            /* enum holder_allowance */
    uint64_t ttl_ms;                            /* 0: 10 s */
    bool needs_snapshot; /* logs are short, and a member must install one */
    uint64_t deaths_ms;  /* holders die during so much of the fault; at least 4 s */
};

/* Ends with a row without a name. */
extern const struct holder_scenario holder_scenarios[];

void holder_scene_run(struct holder_scene *scene, uint64_t ns);

#endif
