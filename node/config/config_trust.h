/* --trust-dir, and what it means for the TLS options (docs/adr/0041-managed-trust.md). */
#ifndef KVD_NODE_CONFIG_CONFIG_TRUST_H
#define KVD_NODE_CONFIG_CONFIG_TRUST_H

#include "node/config/config.h"

/* The files of a trust directory; see node/pki/trust_dir.h. */
#define TRUST_MEMBER_KEY      "member.key"
#define TRUST_MEMBER_CERT     "member.crt"
#define TRUST_CA_KEY          "ca.key"
#define TRUST_NEXT_CA_KEY     "next-ca.key"
#define TRUST_PROPOSED_CA_KEY "proposed-ca.key"
#define TRUST_CA_CERT         "ca.crt"
#define TRUST_FILE            "trust"
#define TRUST_DROPPED_FORMAT  "dropped-%016" PRIx64 /* of the cluster that it has left */

/* Fills in the default of --trust-dir. If that directory has a trust file, its files
 * replace those of the TLS options. */
void config_trust_derive(struct config *config);

/* The options of one side of a managed member. The three paths are allocated, and the
 * lists of allowed names are borrowed from `given`. */
struct config_tls config_trust_tls(const char *trust_dir, const struct config_tls *given);

/* Logs the options that a managed member no longer follows. */
void config_trust_warn(const struct config *config);

/* Passes the same warnings to a function instead. */
void config_trust_each_ignored(const struct config *config,
                               void (*warn)(const char *option, const char *why));

#endif
