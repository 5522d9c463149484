#include "node/tls/tls_enroll.h"

#include "base/check.h"
#include "base/key_id.h"
#include "base/slice.h"

#define CHAIN_BYTES_MAX 8192 /* of the certificates that a client presents */

/* Differs from that of ordinary sessions, so that OpenSSL resumes none of them. Its
 * address also marks a connection as enrolling. */
static unsigned char session_context[] = "kvd enroll";

/* The extension is a 16-bit length and a list of length-prefixed names. OpenSSL has not
 * validated it yet. */
static bool offers_enrollment(SSL *ssl)
{
    const unsigned char *list;
    size_t len;

    if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_application_layer_protocol_negotiation,
                                  &list, &len) != 1) {
        return false;
    }
    for (size_t at = 2; at < len && list[at] < len - at; at += 1u + list[at]) {
        if (slice_eq(slice_of(list + at + 1, list[at]), slice_str(ENROLL_ALPN))) {
            return true;
        }
    }
    return false;
}

static int never_resumable(SSL *ssl, int is_forward_secure)
{
    return 1;
}

/* Unlike the ALPN callback, this runs before OpenSSL looks for a session to resume. */
static int on_client_hello(SSL *ssl, int *alert, void *unused)
{
    STACK_OF(X509_NAME) * no_issuers;

    if (SSL_get_verify_mode(ssl) == SSL_VERIFY_NONE || !offers_enrollment(ssl)) {
        return SSL_CLIENT_HELLO_SUCCESS;
    }
    CHECK(SSL_set_app_data(ssl, session_context) == 1);
    CHECK(SSL_set_session_id_context(ssl, session_context, sizeof(session_context)) == 1);
    SSL_set_not_resumable_session_callback(ssl, never_resumable); /* TLS 1.2 */
    CHECK(SSL_set_num_tickets(ssl, 0) == 1);                      /* TLS 1.3 */
    SSL_set_max_cert_list(ssl, CHAIN_BYTES_MAX);
    /* The client has only the hash of the CA's key, so it needs the CA's certificate. */
    SSL_clear_mode(ssl, SSL_MODE_NO_AUTO_CHAIN);
    /* Some clients withhold a certificate whose issuer the server does not name. */
    no_issuers = sk_X509_NAME_new_null();
    CHECK(no_issuers != NULL);
    SSL_set_client_CA_list(ssl, no_issuers);
    return SSL_CLIENT_HELLO_SUCCESS;
}

void tls_enroll_allow(SSL_CTX *ctx)
{
    SSL_CTX_set_client_hello_cb(ctx, on_client_hello, NULL);
}

bool tls_is_enrolling(const SSL *ssl)
{
    return ssl != NULL && SSL_get_app_data(ssl) == session_context;
}
