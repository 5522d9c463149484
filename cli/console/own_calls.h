/* The calls under /v3/kvctl/, which kvctl console answers itself. They are private to its
 * page, and members do not have them. */
#ifndef KVD_CLI_CONSOLE_OWN_CALLS_H
#define KVD_CLI_CONSOLE_OWN_CALLS_H

#include "cli/console/relay.h"

/* Like gateway_find, but also finds these calls. */
const struct gateway_path *own_calls_find(struct slice target);

bool own_calls_include(const struct gateway_path *path);

/* Returns a gRPC status, and with GRPC_OK a reply in the arena. An edit that fails is a
 * conflict (GRPC_ABORTED), may be stored (GRPC_UNKNOWN), or has changed nothing. */
int own_calls_answer(struct upstream *upstream, const ProtobufCMessage *request,
                     struct arena *arena, ProtobufCMessage **reply, struct err *err);

#endif
