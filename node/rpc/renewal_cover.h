/* Answers to renewals whose commit is slow. See ADR 8.
 *
 * Cluster time pauses while commits wait, so every lease lasts longer. While a renewal
 * is slow, this member repeats a linearizable read, which also returns the leader's
 * cluster time. The renewal is covered, and answered, once
 *
 *     start of the read + (committed deadline - cluster time) >= arrival + TTL
 *
 * Cluster time never advances faster than real time, so that answer holds even if every
 * uncommitted entry is lost. The same read judges missing leases and permissions.
 *
 * A renewal thus waits for the age of its lease. If that is longer than a command may
 * take, only a lease at risk keeps waiting. What can fail: the reads, or the leader does
 * not report its time. The renewal then waits for its commit, or times out. */
#ifndef KVD_NODE_RPC_RENEWAL_COVER_H
#define KVD_NODE_RPC_RENEWAL_COVER_H

#include <stdbool.h>
#include <stdint.h>

#include "raftlog/raftlog.h"

struct node;

/* Zero is valid. All fields are private. */
struct renewal_cover {
    struct raftlog_read read;
    uint64_t asked_ms; /* when the last read began */
    bool is_reading;
    uint64_t read_ms;    /* when the last read that returned a time began ... */
    uint64_t cluster_ms; /* ... and that time */
    bool is_unused;      /* no renewal has been compared with it yet */
    unsigned bugs;       /* enum lease_bug */
};

/* Call after proposals_answer, in each loop iteration while renewals_are_pending. */
void renewal_cover_turn(struct node *node, uint64_t now_ms);

/* Valid while renewals_are_pending. */
uint64_t renewal_cover_deadline_ms(const struct node *node);

#endif
