/* Divides the time of a call into stages (node/metrics/stage.h), and reports them when
 * the call closes: to the histograms, the USDT probes, the slow request log and a trace.
 *
 * Unary calls and RangeStream are timed. Other streams stay open by design. */
#ifndef KVD_NODE_RPC_CALL_STAGES_H
#define KVD_NODE_RPC_CALL_STAGES_H

#include <stdbool.h>
#include <stdint.h>

#include "node/metrics/stage.h"

struct call;

struct call_stages {
    struct stage_times times;
    uint64_t since_ns;  /* in the current stage; 0: the call is not timed */
    enum stage current; /* STAGE_NSTAGES: a wait by design, other than for a lock */
    int grpc_code;
};

/* The request is complete. */
void call_stages_begin(struct call *call, uint64_t now_ns);

/* Ignored after slow_call_park: the call stays in its wait until it ends. */
void call_stages_enter(struct call *call, enum stage stage);

/* Divides the time of the call's command, which was decided or is being abandoned. */
void call_stages_end_command(struct call *call);

/* The status is known, and only sending remains. */
void call_stages_end(struct call *call, int grpc_code, uint64_t now_ns);

/* The response has been sent or the client has disconnected. */
void call_stages_close(struct call *call, uint64_t now_ns);

#endif
