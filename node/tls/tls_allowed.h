/* The allowed-cn and allowed-hostname options, as a step of certificate verification. */
#ifndef KVD_NODE_TLS_TLS_ALLOWED_H
#define KVD_NODE_TLS_TLS_ALLOWED_H

#include <openssl/x509_vfy.h>
#include <stdbool.h>

#include "node/config/config.h"

/* Attaches the lists to the trusted CAs. tls must outlive the store. */
void tls_allowed_attach(X509_STORE *store, const struct config_tls *tls);

/* For a verify callback: whether the leaf has an allowed name. If not, sets the error
 * X509_V_ERR_APPLICATION_VERIFICATION. The store must have its lists attached. */
bool tls_allowed_verify(X509_STORE_CTX *verification);

#endif
