/* The checks on a request, in order, from its headers to its handler. A failed check ends
 * the call.
 *
 *  1. dispatch_headers: the method exists, per-client and global limits hold, and
 *     the metadata is valid.
 *  2. dispatch_decode: memory is available and the message has the method's type.
 *  3. dispatch_start, in the loop iteration: the member is a voter with an intact
 *     database, and has a leader if the client requires one.
 *  4. admit (authz.h): the client's key (key_gate.h), authentication, and the
 *     permission in the method's row.
 *  5. The handler: request fields (kv_check_* in kv.h), the quota (quota.h), and
 *     read permissions.
 *  6. call_propose, for writes: the member accepts proposals (proposals.h). Key
 *     permissions are checked when the command is applied (kv/auth/auth_check.c). */
#ifndef KVD_NODE_RPC_DISPATCH_H
#define KVD_NODE_RPC_DISPATCH_H

#include "node/rpc/calls.h"

bool dispatch_headers(struct call *call, const struct wire_metadata *metadata);

/* Counts a request against the client's address. */
bool dispatch_limit_address(struct call *call);

/* Returns NULL if it failed the call. */
ProtobufCMessage *dispatch_decode(struct call *call, struct slice message);

void dispatch_start(struct call *call);

/* Counts a request against a client. Returns false if the client exceeds its rate limit;
 * the caller then fails the call with API_TOO_MANY_REQUESTS, which reports when to
 * retry. */
bool dispatch_within_rate(struct call *call, struct rate *rate, struct slice client);

#endif
