/* History retention, configured with etcd's two auto-compaction options. */
#ifndef KVD_NODE_CONFIG_CONFIG_RETENTION_H
#define KVD_NODE_CONFIG_CONFIG_RETENTION_H

#include <stdint.h>

#include "node/config/config.h"

struct retention {
    enum {
        RETENTION_UNSET, /* not configured: the cluster's default applies */
        RETENTION_ALL,
        RETENTION_AGE,
        RETENTION_REVISIONS,
    } kind;
    uint64_t n; /* milliseconds, or a number of revisions */
};

/* Combines --auto-compaction-mode and --auto-compaction-retention into *out. */
int config_retention(const struct config *config, struct retention *out, struct err *err);

#endif
