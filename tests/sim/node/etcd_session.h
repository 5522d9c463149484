/* A lease holder that behaves like a session of etcd's Go client. It renews a third of
 * the TTL after its last answer, repeats that twice a second, and changes the member only
 * when its stream fails. It checks what each answer promises (lease_promises.h). */
#ifndef KVD_SIM_NODE_ETCD_SESSION_H
#define KVD_SIM_NODE_ETCD_SESSION_H

#include "tests/sim/node/node_cluster.h"
#include "tests/sim/world/sim_actor.h"
#include "tests/sim/world/sim_rpc.h"

#define SESSION_SENT_MAX 256 /* unanswered requests */

struct etcd_session {
    int64_t id;             /* of the lease; 0: not granted yet */
    uint32_t member;        /* index of the address in use */
    uint32_t visited;       /* a bit for each member used since the last answer */
    uint64_t answered_ms;   /* when the last answer arrived */
    uint64_t renewed_ms;    /* when its request was sent */
    uint64_t asked_ms;      /* when the last request was sent */
    uint64_t due_ms;        /* of the next step */
    uint64_t excess_ms;     /* the most that an answer has promised too much */
    struct sim_place place; /* private, as all below */
    const struct node_cluster *cluster;
    struct sim_rpc rpc;
    uint64_t ttl_ms;
    uint64_t sent_ms[SESSION_SENT_MAX];
    size_t n_sent;
    size_t n_answered;
    bool streaming;
    bool failed;
    bool expired;
};

void etcd_session_open(struct etcd_session *session, const struct sim_place *place,
                       const struct node_cluster *cluster, uint32_t member,
                       uint64_t ttl_ms);
void etcd_session_close(struct etcd_session *session);

void etcd_session_step(struct etcd_session *session);

/* The lease has expired, or a whole TTL has passed without an answer. */
bool etcd_session_is_lost(const struct etcd_session *session);

#endif
