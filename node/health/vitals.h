/* A member's free disk space, certificate expiry and backup state. Members send them with
 * their state hash, so that each one can report on all. Nothing else depends on them. */
#ifndef KVD_NODE_HEALTH_VITALS_H
#define KVD_NODE_HEALTH_VITALS_H

#include <stdint.h>

#include "base/limits.h"
#include "peer.pb-c.h"

struct node;
struct member;

struct vitals {
    struct {
        uint64_t member; /* 0: none; slots are reused by new members */
        uint64_t heard_ms;
        Kvd__Peer__Vitals message;
    } peers[LIMIT_MEMBERS]; /* private: by member slot */
};

void vitals_get_own(const struct node *node, Kvd__Peer__Vitals *out);

/* The message is NULL if the sender is kvd 0.3.0 or earlier. */
void vitals_heard(struct node *node, uint64_t from, const Kvd__Peer__Vitals *message);

/* NULL unless the member has sent them in the last few seconds. */
const Kvd__Peer__Vitals *vitals_find(const struct node *node,
                                     const struct member *member);

#endif
