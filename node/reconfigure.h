/* Lets consensus follow the state, which says who shall be a member.
 *
 * Happy path: a command of the log has added or removed a member; the leader compares the
 * state with the latest configuration of its log, and makes the next change that leads
 * there, one at a time. Who is new stores entries as a learner first, and gets its vote
 * when it has caught up: so a member that was never started endangers no quorum. A leader
 * that shall go hands over first. What can fail: a change that would leave no majority of
 * members that answer waits until more of them do. */
#ifndef KVD_NODE_RECONFIGURE_H
#define KVD_NODE_RECONFIGURE_H

#include <stdbool.h>
#include <stdint.h>

struct node;

/* Zero is valid. */
struct reconfigure {
    uint64_t configuration; /* as of these two there was nothing to do */
    uint64_t changes;
    uint64_t marked_ms; /* when it was looked how long the log is */
    uint64_t marked;    /* its last index then */
    uint64_t before;    /* the same one look earlier */
    uint64_t near;      /* a learner that lacks little, and since when */
    uint64_t near_ms;
    unsigned plants; /* injected bugs: enum raftlog_plant */
};

/* Once a turn. */
void reconfigure_turn(struct node *node);

#endif
