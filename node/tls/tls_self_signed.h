/* The keys and certificates of --auto-tls and --peer-auto-tls. */
#ifndef KVD_NODE_TLS_TLS_SELF_SIGNED_H
#define KVD_NODE_TLS_TLS_SELF_SIGNED_H

#include "base/env.h"
#include "base/err.h"
#include "node/config/config.h"

/* A certificate is renewed this long before it expires. */
#define TLS_SELF_SIGNED_RENEW_S (INT64_C(30) * 86400)

/* Creates or renews the files of that side if it is self-signed and they need it. The
 * data directory must exist. Blocks on the disk; any thread. */
int tls_self_signed_update(const struct config *config, enum net_security side,
                           struct err *err);

#endif
