/* Checks the two rules on which the answer to a slow renewal rests.
 *
 * After a confirmed read, cluster time never advances faster than real time. Every
 * reading that such a read could have returned, or did return, therefore bounds the time
 * of each entry that is committed later, under any leader.
 *
 * No answer promises more than the lease has. Its committed deadline must outlast the
 * TTL even if all uncommitted entries are lost, and cluster time then follows that
 * bound. */
#ifndef KVD_SIM_NODE_LEASE_PROMISES_H
#define KVD_SIM_NODE_LEASE_PROMISES_H

#include <stdbool.h>
#include <stdint.h>

struct node_cluster;
struct node_member;

/* Cluster time is at most offset_ns ahead of the fastest clock. */
struct clock_bound {
    bool is_known;
    int64_t offset_ns;
};

/* A read of renewal_cover.h. */
struct cover_view {
    uint64_t asked_ms; /* by the member's clock */
    uint64_t asked_at; /* by the world's */
};

/* Zero is valid. */
struct lease_promises {
    struct clock_bound bound;
    uint64_t term;             /* the highest that has had a leader ... */
    struct clock_bound latest; /* ... whose bound counts once it has committed an entry */
    uint64_t progress;         /* the most of any member, in halves of entries */
};

/* After each event-loop iteration of a member, before its commits are checked. */
void lease_promises_observe(const struct node_member *member, struct cover_view *view);

/* By how many milliseconds the time of an entry that is committed now exceeds the bound,
 * or 0. */
uint64_t lease_promises_commit(struct node_cluster *cluster, uint64_t term,
                               uint64_t cluster_ms);

/* By how many milliseconds an answer that arrives now promises too much, or 0. sent_ms
 * is the world's time at which its request was sent. */
uint64_t lease_promises_excess_ms(const struct node_cluster *cluster, int64_t id,
                                  uint64_t sent_ms, uint64_t ttl_ms);

#endif
