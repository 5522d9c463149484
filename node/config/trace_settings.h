/* Resolves the tracing options and the OTEL_* environment variables. An option takes
 * precedence over a variable. kvd 0.3.0 accepted any value of these options, so an
 * invalid one turns tracing off but never prevents a start. */
#ifndef KVD_NODE_CONFIG_TRACE_SETTINGS_H
#define KVD_NODE_CONFIG_TRACE_SETTINGS_H

#include "base/address.h"
#include "base/arena.h"
#include "node/config/config.h"

#define TRACE_RATE_ALL  1000000
#define TRACE_PAIRS_MAX 64

struct trace_settings {
    bool enabled;
    struct address address;
    const char *authority;
    bool tls;
    const char *ca_file; /* NULL: the system's CAs */
    const char *cert_file;
    const char *key_file;
    uint32_t rate;     /* per TRACE_RATE_ALL requests */
    bool parent_based; /* a caller's sampled flag takes precedence over the rate */
    uint32_t timeout_ms;
    uint32_t delay_ms;
    uint32_t queue_size; /* in requests, like batch_size */
    uint32_t batch_size;
    const char *headers[2 * TRACE_PAIRS_MAX + 1]; /* name, value ... NULL */
    const char *resource[2 * TRACE_PAIRS_MAX + 1];
    struct arena arena; /* private */
};

/* Borrows from config and the environment. Close the settings after a failure too. */
int trace_settings_open(struct trace_settings *out, const struct config *config,
                        struct err *err);
void trace_settings_close(struct trace_settings *settings);

#endif
