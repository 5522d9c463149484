/* Delays the reply to a membership call until the Raft configuration that reflects the
 * change is committed. The command only updates the member list; the leader changes the
 * configuration afterwards (node/membership/reconfigure.h). Until then the old voters
 * form the quorum, so an operator must not yet be told that a machine can be switched
 * off. */
#ifndef KVD_NODE_RPC_MEMBER_WAIT_H
#define KVD_NODE_RPC_MEMBER_WAIT_H

#include "api/status.h"

struct call;

/* The call's MemberAdd, MemberPromote or MemberRemove command was applied with this
 * status. Calls reply once the configuration is committed, or fails the call.
 *
 * After API_TIMEOUT the change stays pending. A call that repeats a pending promotion or
 * removal waits for it too, instead of reporting that there is nothing to do. A removal
 * fails with API_MEMBER_NOT_FOUND only once no removal at all is pending, so a client
 * that no longer knows the member's ID can wait with any unknown one. */
void member_wait_for_commit(struct call *call, enum api_status status,
                            void (*reply)(struct call *call));

#endif
