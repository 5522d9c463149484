/* kvd --check-config: what only a start would otherwise find wrong with the options. It
 * writes no file and opens no socket. */
#ifndef KVD_NODE_CHECK_CONFIG_H
#define KVD_NODE_CHECK_CONFIG_H

#include "base/err.h"
#include "node/config/config.h"

/* Returns the first error. Warnings go to stderr. */
int check_config_run(const struct config *config, struct err *err);

#endif
