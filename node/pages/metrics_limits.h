/* The part of the metrics page that reports request limits and prefix quotas. */
#ifndef KVD_NODE_PAGES_METRICS_LIMITS_H
#define KVD_NODE_PAGES_METRICS_LIMITS_H

#include "node/metrics/metrics.h"
#include "node/pages/health.h"

void metrics_limits_render(const struct metrics *m, const struct health *health,
                           struct buf *out);

#endif
