/* The context of OpenSSL. Happy path: the files are read, each bounded; CAs, certificate
 * and key are parsed and belong together; sessions are made of the context until a file
 * has another date, size or inode.
 *
 * What can fail: a file that cannot be read, holds nothing of what it should, or a key
 * with a password, which nobody could type. Each is named. */
#include "cli/lib/tls.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "base/system_cas.h"

enum { CA, CERT, KEY, N_FILES };

struct tls {
    struct tls_options options;
    char *paths[N_FILES]; /* NULL: not given */
    struct file_mark marks[N_FILES];
    bool stale; /* the last load failed, perhaps for a reason that changed no file */
    SSL_CTX *context;
    const char *protocol; /* for ALPN */
};

bool client_tls_wanted(const struct tls_options *options, const struct endpoint *ep)
{
    bool configured = options->always || options->ca_file != NULL ||
                      options->cert_file != NULL || options->key_file != NULL;

    return ep->scheme == ENDPOINT_HTTPS || (ep->scheme == ENDPOINT_BARE && configured);
}

/* ---- files ---- */

static int unusable(const char *path, const char *why, struct err *err)
{
    return err_set(err, ERR_INVALID, "TLS: %s %s", path, why);
}

/* The mark is taken first, so that a change during the read causes another one. */
static int read_file(const char *path, struct buf *bytes, struct file_mark *mark,
                     struct err *err)
{
    struct file_mark before = file_mark_at(path);
    struct err why;
    int rc;

    if (path[0] == '\0') {
        return err_set(err, ERR_INVALID,
                       "TLS: the path of the CA, certificate or key file is empty");
    }
    rc = small_file_read(path, bytes, &why);
    if (rc != 0 && rc != ERR_TOO_BIG) {
        return err_set(err, ERR_INVALID, "TLS: %s", why.text);
    }
    *mark = before;
    return rc == 0 ? 0 : unusable(path, "is too large for a certificate file", err);
}

/* The file as OpenSSL reads it; NULL when it cannot be had. The bytes live in the buffer,
 * which may hold a key. */
static BIO *open_file(struct tls *tls, int file, struct buf *bytes, struct err *err)
{
    struct slice text;

    *bytes = BUF_SECRET(LIMIT_TLS_FILE);
    if (read_file(tls->paths[file], bytes, &tls->marks[file], err) != 0) {
        return NULL;
    }
    text = buf_slice(bytes);
    return BIO_new_mem_buf(text.len > 0 ? (const void *)text.ptr : "", (int)text.len);
}

static void close_file(BIO *bio, struct buf *bytes)
{
    BIO_free(bio);
    buf_close(bytes);
}

/* ---- the context ---- */

/* Nobody is there to type a password. */
static int no_password(char *out, int size, int writing, void *asked)
{
    (void)out;
    (void)size;
    (void)writing;
    *(bool *)asked = true;
    return -1;
}

/* The next certificate of a file; NULL at its end, or when *rc says what is wrong. */
static X509 *next_cert(const char *path, BIO *bio, int *rc, struct err *err)
{
    X509 *cert = PEM_read_bio_X509(bio, NULL, NULL, NULL);

    if (cert == NULL && ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
        *rc = unusable(path, "contains a certificate that cannot be parsed", err);
    }
    ERR_clear_error();
    return cert;
}

static int load_system_cas(SSL_CTX *context, struct err *err)
{
    const char *bundle =
        system_cas_find(X509_get_default_cert_file(), X509_get_default_cert_dir());

    if (bundle != NULL) {
        (void)SSL_CTX_load_verify_file(context, bundle); /* it may be empty */
        ERR_clear_error();
    }
    return SSL_CTX_set_default_verify_paths(context) == 1
               ? 0
               : err_set(err, ERR_INVALID, "TLS: cannot use the system's CAs");
}

static int load_ca(struct tls *tls, SSL_CTX *context, struct err *err)
{
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    struct buf bytes;
    size_t n = 0;
    int rc = 0;
    X509 *cert;
    BIO *bio;

    if (tls->paths[CA] == NULL) {
        return load_system_cas(context, err);
    }
    bio = open_file(tls, CA, &bytes, err);
    if (bio == NULL) {
        rc = ERR_INVALID;
    }
    while (rc == 0 && (cert = next_cert(tls->paths[CA], bio, &rc, err)) != NULL) {
        CHECK(X509_STORE_add_cert(store, cert) == 1);
        X509_free(cert);
        n++;
    }
    if (rc == 0 && n == 0) {
        rc = unusable(tls->paths[CA], "contains no PEM certificate", err);
    }
    close_file(bio, &bytes);
    return rc;
}

/* The first certificate is the client's, what follows leads to the CA. */
static int load_cert(struct tls *tls, SSL_CTX *context, struct err *err)
{
    const char *path = tls->paths[CERT];
    struct buf bytes;
    BIO *bio = open_file(tls, CERT, &bytes, err);
    int rc = bio != NULL ? 0 : ERR_INVALID;
    size_t n = 0;
    X509 *cert;

    while (rc == 0 && (cert = next_cert(path, bio, &rc, err)) != NULL) {
        bool taken = n++ == 0 ? SSL_CTX_use_certificate(context, cert) == 1
                              : SSL_CTX_add1_chain_cert(context, cert) == 1;

        X509_free(cert);
        if (!taken) {
            rc =
                unusable(path, "contains a certificate that is too weak to be used", err);
        }
    }
    if (rc == 0 && n == 0) {
        rc = unusable(path, "contains no PEM certificate", err);
    }
    close_file(bio, &bytes);
    return rc;
}

static int load_key(struct tls *tls, SSL_CTX *context, struct err *err)
{
    int file = tls->paths[KEY] != NULL ? KEY : CERT;
    struct buf bytes;
    BIO *bio = open_file(tls, file, &bytes, err);
    bool locked = false;
    EVP_PKEY *key =
        bio != NULL ? PEM_read_bio_PrivateKey(bio, NULL, no_password, &locked) : NULL;
    int rc = 0;

    if (bio == NULL) {
        rc = ERR_INVALID;
    } else if (key == NULL && locked) {
        rc = unusable(tls->paths[file],
                      "is protected by a password; use an unencrypted key", err);
    } else if (key == NULL) {
        rc = unusable(tls->paths[file],
                      file == KEY
                          ? "contains no PEM private key"
                          : "contains no private key, and no key file is specified",
                      err);
    } else if (SSL_CTX_use_PrivateKey(context, key) != 1 ||
               SSL_CTX_check_private_key(context) != 1) {
        rc = err_set(err, ERR_INVALID,
                     "TLS: the key in %s does not match the certificate in %s",
                     tls->paths[file], tls->paths[CERT]);
    }
    EVP_PKEY_free(key);
    close_file(bio, &bytes);
    return rc;
}

static SSL_CTX *new_context(const struct tls *tls)
{
    char *alpn = mem_printf("%c%s", (int)strlen(tls->protocol), tls->protocol);
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());

    CHECK(context != NULL);
    CHECK(SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1);
    CHECK(SSL_CTX_set_alpn_protos(context, (uint8_t *)alpn, (unsigned)strlen(alpn)) == 0);
    free(alpn);
    /* HTTP/2 knows by itself where streams end. */
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                     SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_mode(context,
                     SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    /* What is in the CA file is trusted, whoever signed it. */
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_verify(context,
                       tls->options.skip_verify ? SSL_VERIFY_NONE : SSL_VERIFY_PEER,
                       tls_explain_verify);
    return context;
}

static int load(struct tls *tls, struct err *err)
{
    SSL_CTX *context = new_context(tls);
    int rc = load_ca(tls, context, err);

    if (rc == 0 && tls->paths[CERT] != NULL) {
        rc = load_cert(tls, context, err);
        rc = rc == 0 ? load_key(tls, context, err) : rc;
    }
    ERR_clear_error();
    tls->stale = rc != 0;
    if (rc != 0) {
        SSL_CTX_free(context);
        return rc;
    }
    SSL_CTX_free(tls->context);
    tls->context = context;
    return 0;
}

/* ---- open, renew, close ---- */

static char *copy_of(const char *path)
{
    return path != NULL ? mem_strdup(path) : NULL;
}

int client_tls_open(const struct tls_options *options, struct tls **out, struct err *err)
{
    struct tls *tls;
    int rc;

    if (options->key_file != NULL && options->cert_file == NULL) {
        return err_set(err, ERR_INVALID, "TLS: the key %s requires a certificate",
                       options->key_file);
    }
    /* A program may exit while the I/O thread runs: OpenSSL must not be gone by then. */
    OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL);
    tls = mem_zero(sizeof(*tls));
    tls->protocol = "h2";
    tls->options = *options;
    tls->options.ca_file = tls->paths[CA] = copy_of(options->ca_file);
    tls->options.cert_file = tls->paths[CERT] = copy_of(options->cert_file);
    tls->options.key_file = tls->paths[KEY] = copy_of(options->key_file);
    rc = load(tls, err);
    if (rc != 0) {
        client_tls_close(tls);
        return rc;
    }
    *out = tls;
    return 0;
}

struct tls *client_tls_open_custom(const char *protocol, SSL_CTX **context)
{
    struct tls *tls = mem_zero(sizeof(*tls));

    OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL);
    tls->protocol = protocol;
    *context = tls->context = new_context(tls);
    return tls;
}

void client_tls_close(struct tls *tls)
{
    if (tls == NULL) {
        return;
    }
    SSL_CTX_free(tls->context);
    for (int i = 0; i < N_FILES; i++) {
        free(tls->paths[i]);
    }
    free(tls);
}

int tls_renew(struct tls *tls, struct err *err)
{
    bool changed = tls->stale;

    for (int i = 0; i < N_FILES; i++) {
        struct file_mark mark = file_mark_at(tls->paths[i]);

        changed |= mark.inode != 0 && !file_mark_same(&mark, &tls->marks[i]);
    }
    return changed ? load(tls, err) : 0;
}

/* A final dot only says that the name is complete; certificates have none. */
static void expect_name(SSL *ssl, const char *host)
{
    size_t len = strlen(host);
    bool has_dot = len > 1 && host[len - 1] == '.';
    char *name = mem_printf("%.*s", (int)(len - has_dot), host);

    CHECK(SSL_set1_host(ssl, name) == 1);
    SSL_set_tlsext_host_name(ssl, name);
    free(name);
}

SSL *tls_session(const struct tls *tls, const struct endpoint *ep,
                 struct tls_judgement *judgement)
{
    SSL *ssl = SSL_new(tls->context);
    struct in6_addr address;
    bool is_address = inet_pton(AF_INET, ep->name, &address) == 1 ||
                      inet_pton(AF_INET6, ep->name, &address) == 1;

    CHECK(ssl != NULL);
    /* Names are those of the extension for them; a subject is no name of a host. */
    SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS |
                               X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    if (is_address) {
        CHECK(X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), ep->name) == 1);
    } else {
        expect_name(ssl, ep->name);
    }
    SSL_set_connect_state(ssl);
    *judgement = (struct tls_judgement){.ep = ep,
                                        .protocol = tls->protocol,
                                        .ca_file = tls->paths[CA],
                                        .cert_file = tls->paths[CERT]};
    SSL_set_app_data(ssl, judgement);
    return ssl;
}

const struct tls_options *tls_options_of(const struct tls *tls)
{
    return &tls->options;
}
