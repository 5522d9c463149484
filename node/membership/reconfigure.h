/* Makes the Raft configuration follow the member list in the replicated state.
 *
 * After a command adds or removes a member, the leader compares the list with the latest
 * configuration in its log and makes one change at a time. A new member starts as a
 * learner and becomes a voter once it has caught up, so a member that never starts cannot
 * endanger the quorum. A leader that is being removed transfers leadership first. A
 * change that would leave no quorum of responsive members waits until more respond. */
#ifndef KVD_NODE_MEMBERSHIP_RECONFIGURE_H
#define KVD_NODE_MEMBERSHIP_RECONFIGURE_H

#include <stdbool.h>
#include <stdint.h>

struct node;

/* Zero is valid. */
struct reconfigure {
    uint64_t configuration; /* nothing was pending as of these two */
    uint64_t changes;
    uint64_t sampled_ms;     /* when the log length was last sampled */
    uint64_t sampled_index;  /* its last index then */
    uint64_t previous_index; /* the previous sample */
    uint64_t near;           /* a nearly caught-up learner, and since when */
    uint64_t near_ms;
    unsigned tried; /* successors of this removed leader, by place in the configuration */
    unsigned plants; /* injected bugs: enum raftlog_plant */
};

/* Call once per loop iteration. */
void reconfigure_turn(struct node *node);

#endif
