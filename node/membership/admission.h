/* Answers join requests: from a member that was added and starts for the first time, or
 * from one that lost its data and replaces its former self (`kvd --rejoin`).
 *
 * The requester is the unstarted member with the same peer URLs, provided that the local
 * state is current. It must never receive an ID that has voted, so it gets its answer on
 * a retry, after a linearizable read. For a rejoin, a command replaces the former member
 * with one under a new ID, so that the old votes cannot return; the requester retries
 * until that is applied. A request is rejected, with an explanation, if the member was
 * never added or the member to replace is running. In a managed cluster, the requester
 * must also present that member's key. */
#ifndef KVD_NODE_MEMBERSHIP_ADMISSION_H
#define KVD_NODE_MEMBERSHIP_ADMISSION_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"
#include "base/limits.h"
#include "node/pages/health.h"
#include "node/propose/own_command.h"
#include "peer.pb-c.h"

struct node;

/* A linearizable read started after the requester's first attempt. */
struct inquiry {
    uint64_t epoch;             /* of the requester */
    struct health_probe *probe; /* in progress, or NULL */
    bool confirmed;
};

struct admission {
    struct inquiry inquiries[LIMIT_MEMBERS];
    size_t next_inquiry;    /* the next slot to reuse */
    struct own_command own; /* private from here on */
    enum api_status status; /* of the last command */
};

void admission_init(struct admission *admission);

/* Returns 0 if the requester is *member. */
int admission_answer(struct node *node, const Kvd__Peer__Hello *hello,
                     const struct net_key *key, uint64_t *member, struct err *err);

/* Close the proposals first. */
void admission_close(struct admission *admission);

#endif
