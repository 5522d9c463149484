/* What strangers put into certificates, and people into the files of TLS. The first byte
 * chooses: a certificate as it comes over the wire, through all that looks at one and
 * through the sentences about what is wrong with it; text as one of a member's files,
 * beside good ones; and text as the files of `kvctl cert`. */
#include <openssl/err.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/lib/tls_explain.h"
#include "node/pki/cert.h"
#include "node/tls/tls_cert.h"
#include "node/tls/tls_context.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/node/certs.h"

/* Files in memory that have paths. */
static struct {
    int fd;
    char path[32];
    struct buf good; /* what is in it unless the input says otherwise */
} files[TLS_TERMS_FILES];

static struct config config;

static void write_file(size_t which, struct slice text)
{
    CHECK(ftruncate(files[which].fd, 0) == 0);
    CHECK(pwrite(files[which].fd, text.ptr, text.len, 0) == (ssize_t)text.len);
}

static void prepare(void)
{
    struct issued ca = issue(&(struct wish){.name = "authority"});
    struct issued own = issue(&(struct wish){
        .name = "m1", .by = &ca, .hosts = "IP:127.0.0.1", .to_s = 10000 * CERT_DAY});

    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        files[i].fd = memfd_create("tls", 0);
        CHECK(files[i].fd >= 0);
        snprintf(files[i].path, sizeof(files[i].path), "/proc/self/fd/%d", files[i].fd);
    }
    save_cert(files[0].path, &own);
    save_key(files[1].path, &own);
    save_cert(files[2].path, &ca);
    save_crl(files[3].path, crl_of(&ca, own.cert, CERT_DAY));
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        off_t size = lseek(files[i].fd, 0, SEEK_END);

        buf_init(&files[i].good, 64 * KIB);
        CHECK(pread(files[i].fd, buf_reserve(&files[i].good, (size_t)size), (size_t)size,
                    0) == size);
        buf_commit(&files[i].good, (size_t)size);
    }
    config.peer_tls = (struct config_tls){.cert_file = files[0].path,
                                          .key_file = files[1].path,
                                          .trusted_ca_file = files[2].path,
                                          .crl_file = files[3].path};
    config.tls_min = CONFIG_TLS_1_2;
    issued_free(&ca);
    issued_free(&own);
}

/* One line for people, which no stranger can make more of. */
static void check_sentence(const char *text)
{
    CHECK(text[0] != '\0' && strlen(text) < ERR_TEXT_MAX);
    for (const char *c = text; *c != '\0'; c++) {
        CHECK((unsigned char)*c >= ' ' && *c != 0x7f);
    }
}

/* ---- over the wire ---- */

/* As a client that gets this from a server, and finds each fault with it. */
static void explain(X509 *cert)
{
    static const struct endpoint ep = {.host = "localhost"};
    static SSL_CTX *terms;
    SSL *ssl =
        SSL_new(terms != NULL ? terms : (terms = SSL_CTX_new(TLS_client_method())));
    X509_STORE *none = X509_STORE_new();
    X509_STORE_CTX *store = X509_STORE_CTX_new();

    CHECK(X509_STORE_CTX_init(store, none, cert, NULL) == 1);
    X509_STORE_CTX_set_current_cert(store, cert);
    X509_STORE_CTX_set_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx(), ssl);
    for (int code = X509_V_ERR_UNSPECIFIED; code <= X509_V_ERR_IP_ADDRESS_MISMATCH;
         code++) {
        struct tls_judgement judgement = {.ep = &ep};
        struct err err = {0};

        SSL_set_app_data(ssl, &judgement);
        X509_STORE_CTX_set_error(store, code);
        CHECK(tls_explain_verify(0, store) == 0);
        CHECK(tls_explain_failure(&judgement, &err) == ERR_NETWORK);
        check_sentence(err.text);
    }
    X509_STORE_CTX_free(store);
    X509_STORE_free(none);
    SSL_free(ssl);
}

static void received(struct slice der)
{
    const unsigned char *at = der.ptr;
    X509 *cert = d2i_X509(NULL, &at, (long)der.len);
    STACK_OF(X509) * chain;
    struct tls_end end;
    char *name;

    if (cert == NULL) {
        return;
    }
    name = tls_cert_name(cert);
    CHECK(name == NULL || name[0] != '\0');
    free(name);
    tls_cert_is_for(cert, "localhost");
    tls_cert_is_for(cert, "192.0.2.1");
    tls_cert_is_for(cert, "::1");
    chain = sk_X509_new_null();
    CHECK(sk_X509_push(chain, cert) == 1);
    end = tls_end_of(chain);
    CHECK(end.at_s == tls_cert_seconds(X509_get0_notAfter(cert)));
    CHECK(end.warn_s <= end.at_s);
    sk_X509_free(chain);
    explain(cert);
    X509_free(cert);
}

/* ---- files ---- */

/* Behind a byte that says which file it is, and whether the rest is its text or what is
 * inside: PEM hides mistakes from a fuzzer. */
static void loaded(struct slice rest)
{
    static const char *const kinds[ARRAY_LEN(files)] = {"CERTIFICATE", "PRIVATE KEY",
                                                        "CERTIFICATE", "X509 CRL"};
    struct fuzz in = {rest};
    uint8_t how = fuzz_byte(&in);
    size_t which = how % ARRAY_LEN(files);
    struct tls_context terms = {0};
    struct err err = {0};

    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        write_file(i, buf_slice(&files[i].good));
    }
    if (how / ARRAY_LEN(files) % 2 == 0) {
        write_file(which, in.left);
    } else {
        FILE *file = open_pem(files[which].path);

        PEM_write(file, kinds[which], "", in.left.ptr, (long)in.left.len);
        fclose(file);
    }
    if (tls_context_load(&terms, &config, NET_TLS_PEER, &err) != 0) {
        check_sentence(err.text);
        CHECK(strstr(err.text, files[which].path) != NULL);
        CHECK(terms.accepting == NULL);
    }
    CHECK(ERR_peek_error() == 0);
    tls_context_close(&terms);
}

static void parsed(struct slice text)
{
    struct cert *cert = NULL;
    struct err err = {0};

    if (cert_parse(text, text, &cert, &err) != 0) { /* each finds its own */
        check_sentence(err.text);
        return;
    }
    cert_is_ca(cert);
    cert_until_s(cert);
    cert_text_free(cert_text(cert));
    cert_text_free(cert_key_text(cert));
    cert_free(cert);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static void (*const targets[])(struct slice rest) = {received, loaded, parsed};
    struct fuzz in = fuzz_of(bytes, len);
    uint8_t first = fuzz_byte(&in);

    if (files[0].path[0] == '\0') {
        prepare();
    }
    targets[first % ARRAY_LEN(targets)](fuzz_rest(&in));
    OPENSSL_thread_stop(); /* what it keeps of errors looks like a leak */
    return 0;
}
