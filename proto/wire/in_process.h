/* Tells the calls of the JSON gateway from those that arrived as gRPC. */
#ifndef KVD_WIRE_IN_PROCESS_H
#define KVD_WIRE_IN_PROCESS_H

#include <stdbool.h>

struct wire_call;

/* Whether wire_accept began the call. */
bool wire_is_local(const struct wire_call *call);

#endif
