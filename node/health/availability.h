/* Detects that this member cannot serve calls that need a quorum, and sends their clients
 * to another member.
 *
 * A member is isolated when it has had no leader for longer than an election takes. It is
 * lagging when the leader has committed entries that it is not applying: at once if its
 * disk is full, and otherwise after three election timeouts without progress. In both
 * states, linearizable reads and the methods marked RPC_QUORUM fail with Unavailable,
 * including those that are already waiting. A lagging member also ends its watches, and
 * the writes that have a request ID; an isolated one ends only those that require a
 * leader, as etcd does. */
#ifndef KVD_NODE_HEALTH_AVAILABILITY_H
#define KVD_NODE_HEALTH_AVAILABILITY_H

#include <stdbool.h>
#include <stdint.h>

#include "api/status.h"

struct call;
struct node;

struct availability {
    enum api_status status; /* API_OK; API_NO_LEADER: isolated; otherwise lagging */
    uint64_t uncommitted_since_ms; /* no uncommitted entry here is older */
    uint64_t applied_index; /* private, like the following */
    uint64_t progress_ms;   /* when it last applied an entry or had none to apply */
    uint64_t commit_index;
    uint64_t committing_ms; /* when an entry was last committed, or none was waiting */
    bool has_waiting_entries;
    uint64_t marked_index; /* later entries were appended ... */
    uint64_t marked_ms;    /* ... after this time */
};

/* Call once per loop iteration, after committed entries were applied and answered. */
void availability_turn(struct node *node, uint64_t now_ms);

/* Whether entries have waited for a whole request timeout, and none was committed.
 * Members whose disks hang still answer heartbeats and reads, so nothing else shows that.
 */
bool availability_commits_are_stuck(const struct node *node);

/* Whether a call of this method must fail with availability.status. */
bool availability_rejects(const struct call *call);

#endif
