/* Samples requests, and queues their records for the exporter's thread.
 *
 * The event loop is the only producer and the exporter the only consumer, so the ring
 * needs no lock. A sampled request is dropped and counted if the ring is full, or if
 * callers have asked for more than TRACE_CALLERS_PER_S traces in this second. */
#ifndef KVD_NODE_METRICS_TRACE_QUEUE_H
#define KVD_NODE_METRICS_TRACE_QUEUE_H

#include <stdatomic.h>

#include "base/address.h"
#include "node/config/trace_settings.h"
#include "node/metrics/stage.h"

#define TRACE_CALLERS_PER_S 1000
#define TRACE_KEYS_MAX      512

/* Becomes one span for the request and one for each stage. */
struct trace_record {
    uint8_t trace_id[16];
    uint8_t parent_id[8];
    bool has_parent;
    uint64_t span_id; /* those of the stages follow it */
    uint64_t ended_ns;
    struct stage_times times;
    /* The rest is filled in by the caller of trace_queue_sample. */
    const char *service; /* static, like method */
    const char *method;
    int grpc_code;
    char client[ADDRESS_TEXT_MAX];
    char keys[TRACE_KEYS_MAX];
};

struct trace_queue {
    _Atomic uint64_t exported_spans;
    _Atomic uint64_t dropped_spans;
    int wake_fd;                           /* an eventfd, signaled when a batch is full */
    const struct trace_settings *settings; /* private from here on */
    struct trace_record *records;
    _Atomic uint64_t n_pushed;
    _Atomic uint64_t n_popped;
    uint64_t random;
    uint64_t second;
    unsigned n_asked; /* by callers in that second */
};

/* Borrows settings. */
int trace_queue_open(struct trace_queue *queue, const struct trace_settings *settings,
                     uint64_t seed, struct err *err);
void trace_queue_close(struct trace_queue *queue);

/* Event loop. traceparent is valid or empty. Returns NULL, or a record to complete and
 * push. */
struct trace_record *trace_queue_sample(struct trace_queue *queue,
                                        const char *traceparent,
                                        const struct stage_times *times, uint64_t now_ns);
void trace_queue_push(struct trace_queue *queue);

/* Exporter. Record 0 is the oldest. */
size_t trace_queue_len(const struct trace_queue *queue);
const struct trace_record *trace_queue_get(const struct trace_queue *queue, size_t i);
void trace_queue_pop(struct trace_queue *queue, size_t n);

#endif
