/* The Trust service. */
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"

void rpc_trust_pending(struct call *call)
{
    call_fail(call, API_TRUST_VERSION);
}
