/* The key is generated once. The certificate is replaced when it does not match the key
 * or the member's hosts, or is about to expire. Each file is replaced atomically, and the
 * next update repairs a crash between the two. An update fails if a file cannot be opened
 * or written, except that a certificate that is still valid stays in use. */
#include "node/tls/tls_self_signed.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/address.h"
#include "base/check.h"
#include "base/disk_posix.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/datadir/atomic_file.h"
#include "node/datadir/datadir.h"
#include "node/tls/tls_cert.h"

#define BACKDATE_S 3600 /* for clients whose clocks are behind */
#define YEAR_DAYS  365
#define FILE_MODE  0600

/* ---- files ---- */

static int file_failed(const char *verb, const char *path, struct err *err)
{
    return err_set(err, ERR_IO, "%s %s: %s", verb, path, strerror(errno));
}

/* *out is NULL if the file does not exist. */
static int open_existing(const char *path, BIO **out, struct err *err)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    *out = NULL;
    if (fd < 0) {
        return errno == ENOENT ? 0 : file_failed("read", path, err);
    }
    *out = BIO_new_fd(fd, BIO_CLOSE);
    CHECK(*out != NULL);
    return 0;
}

/* Writes the certificate, or the key if cert is NULL. */
static int replace_file(const char *path, const X509 *cert, const EVP_PKEY *key,
                        struct err *err)
{
    const char *slash = strrchr(path, '/');
    char *directory = mem_printf("%.*s", (int)(slash - path), path);
    BIO *pem = BIO_new(BIO_s_secmem());
    char *text;
    int rc = datadir_make(disk_posix(), directory, err);

    CHECK(pem != NULL);
    CHECK((cert != NULL
               ? PEM_write_bio_X509(pem, cert)
               : PEM_write_bio_PrivateKey(pem, key, NULL, NULL, 0, NULL, NULL)) == 1);
    CHECK(BIO_write(pem, "", 1) == 1);
    BIO_get_mem_data(pem, &text);
    if (rc == 0) {
        rc = atomic_file_replace(disk_posix(), directory, slash + 1, text, err);
    }
    BIO_free(pem);
    free(directory);
    return rc;
}

/* ---- the key ---- */

/* The caller frees *key, also after a failure. */
static int update_key(const char *path, EVP_PKEY **key, struct err *err)
{
    char no_passphrase[] = "";
    struct stat file;
    BIO *bio;
    int rc = open_existing(path, &bio, err);

    if (bio != NULL) {
        int fd = (int)BIO_get_fd(bio, NULL);

        *key = PEM_read_bio_PrivateKey(bio, NULL, NULL, no_passphrase);
        /* Volume managers and copies widen permissions. */
        if (*key != NULL && fstat(fd, &file) == 0 && file.st_uid == geteuid() &&
            (file.st_mode & (S_IRWXG | S_IRWXO)) != 0 && fchmod(fd, FILE_MODE) != 0) {
            rc = file_failed("restrict the permissions of", path, err);
        }
        BIO_free(bio);
    }
    if (rc != 0 || *key != NULL) {
        return rc;
    }
    *key = EVP_EC_gen("P-256");
    CHECK(*key != NULL);
    return replace_file(path, NULL, *key, err);
}

/* ---- the certificate ---- */

static void add_host(GENERAL_NAMES *names, const char *host)
{
    ASN1_OCTET_STRING *ip = a2i_IPADDRESS(host);
    char *text = mem_printf("%.*s", (int)tls_cert_name_len(host), host);
    GENERAL_NAME *name =
        a2i_GENERAL_NAME(NULL, NULL, NULL, ip != NULL ? GEN_IPADD : GEN_DNS, text, 0);

    CHECK(name != NULL);
    ASN1_OCTET_STRING_free(ip);
    free(text);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        if (GENERAL_NAME_cmp(sk_GENERAL_NAME_value(names, i), name) == 0) {
            GENERAL_NAME_free(name);
            return;
        }
    }
    CHECK(sk_GENERAL_NAME_push(names, name) > 0);
}

static void add_urls(GENERAL_NAMES *names, const struct config_urls *urls)
{
    for (size_t i = 0; i < urls->n; i++) {
        struct address address;

        CHECK(address_parse(&address, urls->items[i].address, NULL) == 0);
        add_host(names, address.name);
    }
}

static X509_EXTENSION *hosts_new(const struct config *config, enum net_security side)
{
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    X509_EXTENSION *hosts;

    CHECK(names != NULL);
    add_host(names, "localhost");
    add_host(names, "127.0.0.1");
    add_host(names, "::1");
    if (side == NET_TLS_PEER) {
        add_urls(names, &config->advertise_peer);
        add_urls(names, &config->listen_peer);
    } else {
        add_urls(names, &config->advertise_client);
        add_urls(names, &config->listen_client);
        add_urls(names, &config->listen_client_http);
        add_urls(names, &config->listen_metrics);
    }
    hosts = X509V3_EXT_i2d(NID_subject_alt_name, 0, names);
    CHECK(hosts != NULL);
    GENERAL_NAMES_free(names);
    return hosts;
}

static void add_extension(X509 *cert, int nid, const char *value)
{
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, nid, value);

    CHECK(extension != NULL);
    CHECK(X509_add_ext(cert, extension, -1) == 1);
    X509_EXTENSION_free(extension);
}

/* It has no common name, so that it can never identify a user. */
static X509 *cert_new(EVP_PKEY *key, X509_EXTENSION *hosts, uint32_t years)
{
    X509 *cert = X509_new();
    int days = (years > 0 ? (int)years : 1) * YEAR_DAYS;
    uint64_t serial;

    CHECK(cert != NULL);
    CHECK(RAND_bytes((unsigned char *)&serial, sizeof(serial)) == 1);
    CHECK(X509_set_version(cert, X509_VERSION_3) == 1);
    CHECK(ASN1_INTEGER_set_uint64(X509_get_serialNumber(cert), serial | 1) == 1);
    CHECK(X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), "O", MBSTRING_ASC,
                                     (const unsigned char *)"kvd", -1, -1, 0) == 1);
    CHECK(X509_set_issuer_name(cert, X509_get_subject_name(cert)) == 1);
    CHECK(X509_time_adj_ex(X509_getm_notBefore(cert), 0, -BACKDATE_S, NULL) != NULL);
    CHECK(X509_time_adj_ex(X509_getm_notAfter(cert), days, 0, NULL) != NULL);
    CHECK(X509_set_pubkey(cert, key) == 1);
    add_extension(cert, NID_basic_constraints, "critical,CA:FALSE");
    add_extension(cert, NID_key_usage, "critical,digitalSignature");
    add_extension(cert, NID_ext_key_usage, "serverAuth,clientAuth");
    CHECK(X509_add_ext(cert, hosts, -1) == 1);
    return cert;
}

/* Seconds for which the certificate remains usable; not positive if it is not. */
static int64_t seconds_left(const X509 *cert, const EVP_PKEY *key, X509_EXTENSION *hosts)
{
    int at = cert != NULL ? X509_get_ext_by_NID(cert, NID_subject_alt_name, -1) : -1;
    int64_t now_s = time(NULL);

    if (at < 0 || X509_check_private_key(cert, key) != 1 ||
        ASN1_OCTET_STRING_cmp(X509_EXTENSION_get_data(X509_get_ext(cert, at)),
                              X509_EXTENSION_get_data(hosts)) != 0 ||
        tls_cert_seconds(X509_get0_notBefore(cert)) > now_s) {
        return 0;
    }
    return tls_cert_seconds(X509_get0_notAfter(cert)) - now_s;
}

static int issue(const char *path, EVP_PKEY *key, X509_EXTENSION *hosts, uint32_t years,
                 struct err *err)
{
    X509 *cert = cert_new(key, hosts, years);
    int rc = X509_sign(cert, key, EVP_sha256()) > 0
                 ? replace_file(path, cert, NULL, err)
                 : err_set(err, ERR_INVALID,
                           "cannot sign %s; delete the key in the same directory", path);

    if (rc == 0) {
        log_info("certificate-generated", "generated a self-signed certificate",
                 LOG_TEXT("file", path));
    }
    X509_free(cert);
    return rc;
}

static int update_cert(const struct config *config, enum net_security side,
                       const char *path, EVP_PKEY *key, struct err *err)
{
    X509_EXTENSION *hosts;
    X509 *cert;
    int64_t left_s;
    BIO *bio;
    int rc = open_existing(path, &bio, err);

    if (rc != 0) {
        return rc;
    }
    cert = bio != NULL ? PEM_read_bio_X509(bio, NULL, NULL, NULL) : NULL;
    hosts = hosts_new(config, side);
    left_s = seconds_left(cert, key, hosts);
    if (left_s <= TLS_SELF_SIGNED_RENEW_S) {
        rc = issue(path, key, hosts, config->self_signed_years, err);
    }
    if (rc != 0 && left_s > 0) {
        log_error(
            "tls-reload-failed",
            "renewing a self-signed certificate failed: the previous one stays in use",
            LOG_TEXT("error", err->text));
        rc = 0;
    }
    X509_EXTENSION_free(hosts);
    X509_free(cert);
    BIO_free(bio);
    return rc;
}

int tls_self_signed_update(const struct config *config, enum net_security side,
                           struct err *err)
{
    bool peer = side == NET_TLS_PEER;
    const struct config_tls *tls = peer ? &config->peer_tls : &config->client_tls;
    EVP_PKEY *key = NULL;
    struct err why;
    int rc;

    if (!tls->self_signed) {
        return 0;
    }
    rc = update_key(tls->key_file, &key, &why);
    if (rc == 0) {
        rc = update_cert(config, side, tls->cert_file, key, &why);
    }
    EVP_PKEY_free(key);
    ERR_clear_error();
    return rc != 0 ? err_set(err, rc, "--%sauto-tls: %s", peer ? "peer-" : "", why.text)
                   : 0;
}
