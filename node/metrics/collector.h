/* A blocking gRPC client of an OpenTelemetry collector, for the exporter's thread.
 *
 * It connects on first use and keeps the connection. TLS files are read for each new
 * connection, so renewed ones need no reload. Any failure closes the connection. */
#ifndef KVD_NODE_METRICS_COLLECTOR_H
#define KVD_NODE_METRICS_COLLECTOR_H

#include "base/env.h"
#include "node/config/trace_settings.h"

struct collector;

/* Reads the TLS files as a new connection would. */
int collector_check_files(const struct trace_settings *settings, struct err *err);

/* When stop_fd becomes readable, all remaining exports share a few hundred milliseconds.
 * Only the clock of env is used. */
struct collector *collector_new(const struct trace_settings *settings, struct env *env,
                                int stop_fd);
void collector_free(struct collector *collector);

struct collector_outcome {
    uint64_t n_rejected; /* spans of a successful export; err explains them */
    bool is_retryable;   /* the OTLP specification allows sending the request again */
    uint64_t retry_ms;   /* the collector wants no request for so long */
};

/* Makes one attempt to send an encoded export request. */
int collector_export(struct collector *collector, struct slice request,
                     struct collector_outcome *out, struct err *err);

#endif
