/* After changing any metric in this file, run `make reference` for docs/metrics.md. */
#include "node/pages/metrics_limits.h"

#include <inttypes.h>
#include <stddef.h>

#include "base/mem.h"
#include "node/pages/metrics_head.h"

/* ---- limits ---- */

static uint64_t refused(const struct metrics *m, const struct health *health,
                        enum limit_kind kind)
{
    const struct wire_memory *wire = &health->memory;
    uint64_t n = m->limits.refused[kind];

    switch (kind) {
    case LIMIT_KIND_MEMORY:
        return n + wire->refused;
    case LIMIT_KIND_STREAMS:
        return n + wire->many_streams;
    case LIMIT_KIND_REQUEST_BYTES:
        return n + wire->large_messages;
    case LIMIT_KIND_HEADER_BYTES:
        return n + wire->large_headers;
    default:
        return n;
    }
}

static void add_limits(struct buf *out, const struct metrics *m,
                       const struct health *health)
{
    add_head(out, "kvd_refused_total", "counter",
             "Client requests and connections rejected, by limit (label reason).");
    for (int kind = 0; kind < LIMIT_NKINDS; kind++) {
        buf_printf(out, "kvd_refused_total{reason=\"%s\"} %" PRIu64 "\n",
                   limit_name((enum limit_kind)kind),
                   refused(m, health, (enum limit_kind)kind));
    }
    add_head(out, "kvd_refused_limit", "gauge",
             "Value of each limit in kvd_refused_total (label reason); 0 if unlimited.");
    for (int kind = 0; kind < LIMIT_NKINDS; kind++) {
        buf_printf(out, "kvd_refused_limit{reason=\"%s\"} %" PRIu64 "\n",
                   limit_name((enum limit_kind)kind), m->limits.highest[kind]);
    }
}

/* ---- prefix quotas ---- */

#define QUOTA(field) offsetof(struct kv_quota, field)

struct quota_row {
    const char *name;
    const char *type;
    const char *help;
    size_t offset; /* of a uint64_t in struct kv_quota */
};

static const struct quota_row quota_rows[] = {
    {"kvd_prefix_quota_used_bytes", "gauge",
     "Size of the live keys and values under a quota (label prefix).", QUOTA(bytes)},
    {"kvd_prefix_quota_limit_bytes", "gauge",
     "Byte limit of a quota (label prefix); 0 if unlimited.", QUOTA(max_bytes)},
    {"kvd_prefix_quota_used_keys", "gauge", "Live keys under a quota (label prefix).",
     QUOTA(keys)},
    {"kvd_prefix_quota_limit_keys", "gauge",
     "Key limit of a quota (label prefix); 0 if unlimited.", QUOTA(max_keys)},
    {"kvd_prefix_quota_history_bytes", "gauge",
     "Estimated size of the old versions charged to a quota (label prefix).",
     QUOTA(history_bytes)},
    {"kvd_prefix_quota_rejected_total", "counter",
     "Writes that exceeded a quota (label prefix), whichever member received them.",
     QUOTA(n_rejected)},
    {"kvd_prefix_quota_throttled_total", "counter",
     "Writes rejected to protect the free space (label prefix), whichever member "
     "received them.",
     QUOTA(n_throttled)},
};

static void add_quotas(struct buf *out, const struct health *health)
{
    for (size_t i = 0; i < ARRAY_LEN(quota_rows); i++) {
        const struct quota_row *row = &quota_rows[i];

        add_head(out, row->name, row->type, row->help);
        for (size_t k = 0; k < health->n_quotas; k++) {
            const void *value = (const char *)health->quotas[k] + row->offset;
            char prefix[KV_QUOTA_TEXT_MAX];

            kv_quota_text(health->quotas[k], prefix);
            buf_printf(out, "%s{prefix=\"%s\"} %" PRIu64 "\n", row->name, prefix,
                       *(const uint64_t *)value);
        }
    }
}

void metrics_limits_render(const struct metrics *m, const struct health *health,
                           struct buf *out)
{
    add_limits(out, m, health);
    add_quotas(out, health);
}
