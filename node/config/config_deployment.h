/* Checks on deployment defaults: the variables KVD_DEFAULT_<FLAG>, with which an image or
 * a manifest replaces a built-in default without overriding the operator's settings. */
#ifndef KVD_NODE_CONFIG_CONFIG_DEPLOYMENT_H
#define KVD_NODE_CONFIG_CONFIG_DEPLOYMENT_H

#include "base/err.h"
#include "node/config/config.h"

/* Does the option have its value from a deployment default? */
bool config_deployment_sets(const struct config *config, const char *flag);

/* Is this a replica beyond the initial members, started from their template? It runs with
 * --rejoin, and --initial-cluster lists none of its explicitly advertised peer URLs. */
bool config_deployment_is_extra_member(const struct config *config);

/* ERR_INVALID when the mix of deployment defaults and the operator's settings would serve
 * clients unencrypted despite a certificate, or would leave existing data behind. */
int config_deployment_check(const struct config *config, struct err *err);

#endif
