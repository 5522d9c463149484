/* The TLS side of enrollment (docs/adr/0041-managed-trust.md).
 *
 * A client that offers ENROLL_ALPN may present any certificate: the handshake only proves
 * that it owns the key. Its session is neither resumed nor resumable, so it can never
 * pass for a verified one. Nothing here can fail. */
#ifndef KVD_NODE_TLS_TLS_ENROLL_H
#define KVD_NODE_TLS_TLS_ENROLL_H

#include <openssl/ssl.h>
#include <stdbool.h>

/* Lets clients of this context enroll, except on connections that request no certificate.
 * The context's ALPN and verification callbacks must consult tls_is_enrolling. */
void tls_enroll_allow(SSL_CTX *ctx);

/* Known from the first ClientHello that offers the protocol, and never reverts. */
bool tls_is_enrolling(const SSL *ssl);

#endif
