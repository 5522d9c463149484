#include <criterion/criterion.h>

#include "node/pki/cert.h"
#include "tests/unit/node/tls_rig.h"

#define ENROLL   "\x0a" ENROLL_ALPN
#define ORDINARY "\x02h2"

static const int versions[] = {TLS1_2_VERSION, TLS1_3_VERSION};
static struct issued user;     /* from the CA */
static struct issued stranger; /* self-signed and expired */

static void open_server(bool managed, enum net_security security)
{
    rig_files();
    user = issue(&(struct wish){.name = "app", .by = &rig.ca});
    stranger =
        issue(&(struct wish){.name = "root", .from_s = -2 * CERT_DAY, .to_s = -CERT_DAY});
    rig.config.client_tls.trusted_ca_file = rig.paths[2];
    rig.config.client_tls.managed = managed;
    rig.config.peer_tls.managed = managed;
    rig_open(security);
}

static void close_server(void)
{
    rig_close();
    rig_clean();
    issued_free(&user);
    issued_free(&stranger);
}

TestSuite(tls_enroll, .fini = close_server, .timeout = 60);

struct attempt {
    const struct issued *own;
    const char *protocols;
    int version;
    SSL_SESSION *session; /* offered for resumption */
};

struct outcome {
    bool accepted;
    bool wrong_protocol;
    bool resumed;
    bool got_ca;          /* in the server's chain */
    SSL_SESSION *session; /* the caller frees it */
    struct echo server;   /* if accepted */
};

static SSL *connect_with(struct attempt attempt)
{
    SSL_CTX *terms = rig_terms(attempt.own);
    SSL *ssl = SSL_new(terms);

    SSL_CTX_free(terms);
    SSL_set_max_proto_version(ssl, attempt.version);
    SSL_set_alpn_protos(ssl, (const uint8_t *)attempt.protocols,
                        (unsigned)strlen(attempt.protocols));
    SSL_set_session(ssl, attempt.session);
    SSL_set_fd(ssl, rig_dial());
    return ssl;
}

static struct outcome try(struct attempt attempt)
{
    SSL *ssl = connect_with(attempt);
    struct outcome out = {.accepted = SSL_connect(ssl) == 1 && rig_talks(ssl)};
    STACK_OF(X509) *chain = SSL_get_peer_cert_chain(ssl);

    out.wrong_protocol =
        ERR_GET_REASON(ERR_peek_error()) == SSL_R_TLSV1_ALERT_NO_APPLICATION_PROTOCOL;
    out.resumed = SSL_session_reused(ssl);
    out.got_ca =
        sk_X509_num(chain) == 2 && X509_cmp(sk_X509_value(chain, 1), rig.ca.cert) == 0;
    if (out.accepted) {
        out.server = rig.echoes[rig.n_echoes - 1];
        SSL_shutdown(ssl);
    }
    out.session = SSL_get1_session(ssl);
    rig_hang_up(ssl);
    return out;
}

static struct outcome try_once(struct attempt attempt)
{
    struct outcome out = try(attempt);

    SSL_SESSION_free(out.session);
    out.session = NULL;
    return out;
}

static bool saw_key_of(const struct outcome *out, const struct issued *own)
{
    unsigned char *der = NULL;
    int len = i2d_PUBKEY(own->key, &der);
    uint8_t id[KEY_ID_SIZE];

    cert_hash(slice_of(der, (size_t)len), id);
    OPENSSL_free(der);
    return out->accepted && memcmp(out->server.key.id, id, sizeof(id)) == 0;
}

static void enroll_with_any_certificate(void)
{
    for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
        struct outcome out = try_once((struct attempt){&stranger, ENROLL, versions[i]});

        cr_assert(saw_key_of(&out, &stranger));
        cr_assert(out.server.key.enrolling && out.got_ca);
        cr_assert_str_eq(out.server.name, "");
        out = try_once((struct attempt){&user, ORDINARY ENROLL, versions[i]});
        cr_assert(saw_key_of(&out, &user) && out.server.key.enrolling);
        cr_assert_str_eq(out.server.name, "", "even a valid certificate names nobody");
        cr_assert_not(try_once((struct attempt){NULL, ENROLL, versions[i]}).accepted);
    }
}

Test(tls_enroll, any_certificate_proves_its_key_and_nothing_else)
{
    open_server(true, NET_TLS_CLIENT);
    rig_serve(enroll_with_any_certificate);
}

static void return_as_an_ordinary_client(void)
{
    struct issued unexpired = issue(&(struct wish){.name = "root"});

    for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
        struct outcome first = try((struct attempt){&unexpired, ENROLL, versions[i]});
        struct outcome again;

        cr_assert(first.accepted);
        again =
            try_once((struct attempt){&unexpired, ENROLL, versions[i], first.session});
        cr_assert(again.accepted && !again.resumed);
        cr_assert_not(
            try_once((struct attempt){&unexpired, ORDINARY, versions[i], first.session})
                .accepted);
        SSL_SESSION_free(first.session);
    }
    issued_free(&unexpired);
}

Test(tls_enroll, neither_the_session_nor_the_certificate_is_remembered)
{
    open_server(true, NET_TLS_CLIENT);
    rig_serve(return_as_an_ordinary_client);
}

static void resume_an_ordinary_session(void)
{
    for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
        struct outcome first = try((struct attempt){&user, ORDINARY, versions[i]});
        struct outcome out;

        cr_assert(saw_key_of(&first, &user) && !first.server.key.enrolling);
        out = try((struct attempt){NULL, ORDINARY, versions[i], first.session});
        cr_assert(out.resumed && saw_key_of(&out, &user) && !out.server.key.enrolling);
        cr_assert_str_eq(out.server.name, "app");
        SSL_SESSION_free(first.session);
        first = out;
        out = try_once((struct attempt){&stranger, ENROLL, versions[i], first.session});
        cr_assert(!out.resumed && saw_key_of(&out, &stranger));
        SSL_SESSION_free(first.session);
    }
}

Test(tls_enroll, a_session_keeps_its_key_and_is_not_resumed_for_enrollment)
{
    open_server(true, NET_TLS_CLIENT);
    rig_serve(resume_an_ordinary_session);
}

static void expect_the_protocol_to_be_unknown(void)
{
    for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
        struct outcome out = try_once((struct attempt){&stranger, ENROLL, versions[i]});

        cr_assert(!out.accepted && out.wrong_protocol);
    }
}

Test(tls_enroll, an_unmanaged_member_rejects_the_protocol)
{
    open_server(false, NET_TLS_CLIENT);
    rig_serve(expect_the_protocol_to_be_unknown);
}

Test(tls_enroll, a_metrics_port_rejects_the_protocol)
{
    open_server(true, NET_TLS_PAGES);
    rig_serve(expect_the_protocol_to_be_unknown);
}

Test(tls_enroll, a_peer_port_rejects_the_protocol)
{
    open_server(true, NET_TLS_PEER);
    rig_serve(expect_the_protocol_to_be_unknown);
}
