/* The thread kvd-trace, which sends queued traces to a collector in batches.
 *
 * It exports when a batch is full, after the schedule delay, and briefly at shutdown.
 * After a transient failure it sends the batch again, with exponential backoff, while new
 * traces wait in the bounded queue. A batch that fails for good is dropped and counted.
 */
#ifndef KVD_NODE_METRICS_TRACE_EXPORTER_H
#define KVD_NODE_METRICS_TRACE_EXPORTER_H

#include "node/metrics/metrics.h"
#include "node/metrics/trace_queue.h"

struct trace_exporter;

/* Returns NULL if tracing is off, or after logging why it cannot be turned on. */
struct trace_exporter *trace_exporter_start(const struct config *config, struct env *env);

struct trace_queue *trace_exporter_queue(struct trace_exporter *exporter);

/* Copies the thread's counters. Call once per loop iteration. */
void trace_exporter_count(const struct trace_exporter *exporter, struct metrics *metrics);

/* Flushes and frees. Accepts NULL. */
void trace_exporter_stop(struct trace_exporter *exporter);

#endif
