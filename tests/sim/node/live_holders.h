/* Checks the rule that a live holder keeps its lease.
 *
 * Sessions (etcd_session.h) run on every member. A lost one is a complaint, unless an
 * injected fault delayed the commits (commit_probe.h), or a member that the session used
 * was frozen or powered off: such a client cannot leave a silent member. A new session
 * replaces it. A longer delay than the faults explain (healthy_majority.h) is a complaint
 * even if no lease is lost.
 *
 * Slow disks alone excuse no loss while the leader stays, and the session's members have
 * applied all committed entries. */
#ifndef KVD_SIM_NODE_LIVE_HOLDERS_H
#define KVD_SIM_NODE_LIVE_HOLDERS_H

#include "tests/sim/node/node_cluster.h"
#include "tests/sim/world/sim_actor.h"

struct live_holders;

struct live_holders_options {
    struct sim_place place; /* its clock shows the world's time */
    const struct node_cluster *cluster;
    uint32_t n_sessions;
    uint64_t ttl_ms;
    uint64_t commit_ms; /* a slower commit excuses a loss */
};

struct live_holders_counts {
    uint64_t held;        /* now */
    uint64_t slow_quorum; /* excused losses, by their reason */
    uint64_t silent_member;
};

extern const struct sim_actor live_holders_actor;

struct live_holders *live_holders_open(const struct live_holders_options *options);

struct live_holders_counts live_holders_count(const struct live_holders *holders);

#endif
