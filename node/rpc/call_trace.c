#include "node/rpc/call_trace.h"

#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "base/utf8.h"
#include "node/metrics/trace_queue.h"
#include "node/node_parts.h"
#include "node/rpc/audit_call.h"
#include "node/rpc/calls.h"

_Static_assert(AUDIT_ABOUT_MAX <= TRACE_KEYS_MAX, "a description fits a record");

void call_trace_enable(struct node *node, struct trace_queue *queue)
{
    node->calls.traces = queue;
}

/* Other requests name users, roles and fencing tokens, which no span may carry. */
static bool names_only_keys(enum rpc_id method)
{
    return (rpc_get(method)->flags & RPC_DATA) != 0 && !rpc_is_audited(method);
}

static void describe_keys(const struct call *call, char keys[TRACE_KEYS_MAX])
{
    keys[0] = '\0';
    if (call->node->config->tracing.keys && names_only_keys(call->method)) {
        slow_call_describe(call, keys);
    }
    /* A collector may reject the whole batch for a character that was cut in two. */
    for (size_t len = strlen(keys); !utf8_valid(slice_of(keys, len));) {
        keys[--len] = '\0';
    }
}

void call_trace(struct call *call, uint64_t now_ns, char trace_id[CALL_TRACE_ID_TEXT])
{
    struct trace_queue *queue = call->node->calls.traces;
    struct trace_record *record =
        trace_queue_sample(queue, call->traceparent, &call->stages.times, now_ns);

    if (record == NULL) {
        return;
    }
    record->service = rpc_service_name(call->method);
    record->method = rpc_get(call->method)->name;
    record->grpc_code = call->stages.grpc_code;
    (void)snprintf(record->client, sizeof(record->client), "%s",
                   conn_address(call->conn));
    describe_keys(call, record->keys);
    hex_encode(record->trace_id, sizeof(record->trace_id), trace_id);
    trace_queue_push(queue);
}
