/* Whoever changes the cluster while it runs: adds members, with a vote or without, gives
 * votes, removes members, moves them to other addresses, and puts new disks in the place
 * of lost ones. In a part of the seeds, by draws of its own: the others stay what they
 * are.
 *
 * Happy path: the members are listed; one change is asked for; they are listed again, and
 * what a person would do on the machines is done: who was added is started, who asks in
 * vain is stopped. Whoever was removed has to end by itself. */
#ifndef KVD_SIM_NODE_MEMBER_ADMIN_H
#define KVD_SIM_NODE_MEMBER_ADMIN_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/node/node_cluster.h"
#include "tests/sim/node/node_observer.h"
#include "tests/sim/world/sim_caller.h"

/* What was answered with success, or done to a machine. */
enum member_change {
    MEMBER_ADD,
    MEMBER_PROMOTE,
    MEMBER_REMOVE,
    MEMBER_UPDATE,
    MEMBER_MOVE,   /* without a word to the others */
    MEMBER_REJOIN, /* its disk was lost */
    MEMBER_NCHANGES,
};

struct listed_member {
    uint64_t id;
    uint32_t machine; /* from 1 */
    uint32_t port;
    bool learner;
};

/* What must be true of a member in every later list. */
struct promised_member {
    uint64_t id;
    bool gone; /* else it must be there, unless that is open */
    bool open;
};
#define MEMBER_PROMISES_MAX 256

struct member_admin {
    struct node_cluster *cluster;
    uint64_t counts[MEMBER_NCHANGES];
    struct sim_rng rng; /* private, as all below */
    uint32_t weights[MEMBER_NCHANGES];
    uint64_t act_ms_max;
    const struct node_observer *observer;
    struct sim_host *host;
    struct sim_caller caller;
    struct listed_member list[LIMIT_MEMBERS + 1];
    size_t n_listed;
    bool listed; /* since the last change */
    enum member_change asked;
    struct listed_member on; /* who is to change */
    bool is_listing;
    bool busy[CLUSTER_MEMBERS_MAX]; /* somebody is about to do something there */
    struct promised_member promises[MEMBER_PROMISES_MAX];
    size_t n_promises;
    uint64_t due_ms;
    uint64_t open_until; /* somebody may be removed by a request that was not answered */
    bool over;
    char complaint[256];
};

/* Before the members are started: draws whether members come and go in this seed, which
 * cluster->changes says then. always: they do. */
void member_admin_draw(struct member_admin *admin, struct node_cluster *cluster,
                       uint64_t seed, bool always);

/* From a moment after they were started on. */
void member_admin_start(struct member_admin *admin, const char *const *addresses,
                        const struct node_observer *observer);

/* No more changes; but all who shall be members are started. */
void member_admin_stop(struct member_admin *admin);

/* What is not yet as it shall be, or NULL: the members are those listed last, each with
 * its role, and hold equal states. */
const char *member_admin_lacks(const struct member_admin *admin);

const char *member_admin_complaint(const struct member_admin *admin);

void member_admin_close(struct member_admin *admin);

#endif
