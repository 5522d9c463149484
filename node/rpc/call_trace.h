/* Turns a closed call into a trace record, if it is sampled. */
#ifndef KVD_NODE_RPC_CALL_TRACE_H
#define KVD_NODE_RPC_CALL_TRACE_H

#include <stdint.h>

#define CALL_TRACE_ID_TEXT 33

struct call;
struct node;
struct trace_queue;

/* The queue must outlive the node. */
void call_trace_enable(struct node *node, struct trace_queue *queue);

/* Writes trace_id only if a record was queued. */
void call_trace(struct call *call, uint64_t now_ns, char trace_id[CALL_TRACE_ID_TEXT]);

#endif
