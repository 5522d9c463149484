/* Builds an OTLP export request from queued records, following the OpenTelemetry semantic
 * conventions for RPC: a server span for each request, with a child for each stage. */
#ifndef KVD_NODE_METRICS_TRACE_SPANS_H
#define KVD_NODE_METRICS_TRACE_SPANS_H

#include "base/arena.h"
#include "node/metrics/trace_queue.h"

#define TRACE_SPANS_ARENA (64 * MIB) /* ample for the largest batch */

/* Encodes the oldest n records in the arena. epoch_ns is the Unix time at which
 * env_mono_ns was 0. */
struct slice trace_spans_encode(const struct trace_queue *queue, size_t n,
                                uint64_t epoch_ns, struct arena *arena, size_t *n_spans);

#endif
