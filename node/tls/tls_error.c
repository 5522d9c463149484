/* Reads OpenSSL's error queue without clearing it. */
#include "node/tls/tls_error.h"

#include <openssl/err.h>

const char *tls_error_text(const SSL *ssl)
{
    unsigned long error = ERR_peek_last_error();
    long verdict = SSL_get_verify_result(ssl);
    const char *reason;

    if (ERR_GET_REASON(error) == SSL_R_CERTIFICATE_VERIFY_FAILED &&
        verdict != X509_V_OK) {
        return verdict == X509_V_ERR_APPLICATION_VERIFICATION
                   ? "the certificate has no name that the allowed-cn or "
                     "allowed-hostname option lists"
                   : X509_verify_cert_error_string(verdict);
    }
    reason = ERR_reason_error_string(error);
    return reason != NULL ? reason : "no reason given";
}
