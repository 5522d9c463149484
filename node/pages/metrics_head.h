/* The HELP and TYPE lines of a metric. deploy/reference finds metrics by these calls. */
#ifndef KVD_NODE_PAGES_METRICS_HEAD_H
#define KVD_NODE_PAGES_METRICS_HEAD_H

#include "base/buf_printf.h"

static inline void add_head(struct buf *out, const char *name, const char *type,
                            const char *help)
{
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

#endif
