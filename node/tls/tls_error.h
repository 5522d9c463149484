/* The reason for a failed TLS operation. */
#ifndef KVD_NODE_TLS_TLS_ERROR_H
#define KVD_NODE_TLS_TLS_ERROR_H

#include <openssl/ssl.h>

/* OpenSSL's latest error, or what is wrong with the peer's certificate. Static text. */
const char *tls_error_text(const SSL *ssl);

#endif
