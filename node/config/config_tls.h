/* What the options of TLS mean together. */
#ifndef KVD_NODE_CONFIG_CONFIG_TLS_H
#define KVD_NODE_CONFIG_CONFIG_TLS_H

#include "base/err.h"
#include "node/config/config.h"

/* Decides whether --auto-tls and --peer-auto-tls take effect, and names their files. */
void config_tls_derive(struct config *config);

/* Does not look into the files. err names the option and what would be right. */
int config_tls_check(const struct config *config, struct err *err);

/* Logs where others could read along, and where certificates are given in vain. */
void config_tls_warn(const struct config *config);

/* One that is alone may have peer URLs in clear beyond this machine: it does not listen
 * there. It may also use port 0. For one that is not, both are errors that name the URL.
 */
int config_check_peers(const struct config *config, struct err *err);
bool config_hears_peers_at(const struct config *config, const struct config_url *url);

/* A peer URL of this member with port 0, which rules out other members; or NULL. */
const struct config_url *config_find_any_peer_port(const struct config *config);

/* Some URL of this member, or of one that it dials, is https. */
bool config_tls_for_clients(const struct config *config);
bool config_tls_for_peers(const struct config *config);

/* Clients of other machines can connect. */
bool config_serves_beyond(const struct config *config);

#endif
