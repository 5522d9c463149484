/* The kvd-request-id metadata of a call (docs/idempotency.md). It becomes part of the
 * call's command; the state machine does the rest. */
#ifndef KVD_NODE_RPC_REQUEST_ID_H
#define KVD_NODE_RPC_REQUEST_ID_H

#include "node/rpc/calls.h"
#include "wire/wire.h"

/* For metadata with an ID. Sets call->command.request_id unless the method ignores IDs.
 * Fails if the ID is malformed or the method cannot honor it. */
enum api_status request_id_take(struct call *call, const struct wire_metadata *metadata);

/* For a call with an ID: adds the request to the fingerprint. message is the request as
 * the client sent it. */
void request_id_cover(struct call *call, struct slice message);

#endif
