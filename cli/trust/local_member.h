/* What kvctl login needs from the member on this machine. */
#ifndef KVD_CLI_TRUST_LOCAL_MEMBER_H
#define KVD_CLI_TRUST_LOCAL_MEMBER_H

#include "cli/trust/token.h"
#include "node/pki/cert.h"

#define PACKAGED_TRUST_DIR "/var/lib/kvd-trust"

/* Loads the member's key, its CAs and, if its configuration file is found, its client
 * URLs. If trust_dir is NULL, uses the one beside the contexts file, where kvd init --dir
 * puts it, or else the packaged one. Returns ERR_INVALID. */
int local_member_load(const char *trust_dir, struct token *trust, struct cert **key,
                      struct err *err);

#endif
