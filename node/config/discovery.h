/* --discovery-srv: builds the initial cluster from DNS SRV records, as etcd does. */
#ifndef KVD_NODE_CONFIG_DISCOVERY_H
#define KVD_NODE_CONFIG_DISCOVERY_H

#include <stddef.h>

#include "base/err.h"
#include "base/srv.h"
#include "node/config/config.h"

#define DISCOVERY_WAIT_MS 30000

/* Fills in the member list of config. Blocks: the records may be published after this
 * member starts, so it logs a warning and retries for wait_ms. On failure, err describes
 * what was missing. */
int discovery_run(struct config *config, int64_t wait_ms, struct err *err);

/* Adds the records found for scheme ("https" or "http") to the member list. The record
 * that resolves to --initial-advertise-peer-urls is this member. Exported for tests. */
int discovery_add(struct config *config, const char *scheme,
                  const struct srv_record *records, size_t n, struct err *err);

#endif
