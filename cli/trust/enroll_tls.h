/* TLS for enrollment. The handshake fails unless the server selects the enrollment
 * protocol and has a serverAuth certificate for the endpoint's host, signed directly by a
 * CA that the token pins. The CA certificate comes from the server's chain.
 *
 * Validity periods are ignored, so that a response can reveal a skewed clock. */
#ifndef KVD_CLI_TRUST_ENROLL_TLS_H
#define KVD_CLI_TRUST_ENROLL_TLS_H

#include "cli/lib/connection.h"
#include "cli/trust/token.h"
#include "node/pki/cert.h"

#define ENROLL_TEXT_UNSUPPORTED                                                          \
    "the server does not accept enrollment: it is an older version of kvd, does not "    \
    "manage its certificates, or this is not its client port"

/* For one endpoint. Must not move while it is open. */
struct enroll_tls {
    struct tls *tls;
    const struct token *token;
    bool rejected;      /* the server failed verification */
    bool outside_dates; /* its certificate is not valid by this machine's clock */
};

/* The token must outlive it. */
int enroll_tls_open(struct enroll_tls *pinned, const struct token *token,
                    const struct cert *caller, struct err *err);
void enroll_tls_close(struct enroll_tls *pinned);

#endif
