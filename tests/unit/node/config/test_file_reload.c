/* When a reloaded file is loaded and its failure logged, and what each parser makes of a
 * file that is cut at any length. Members: tests/cluster/setup/test_file_reload.py. */
/* STAGE = 3 */
#include "node/config/file_reload.h"

#include "node/auth/issuers.h"
#include "node/auth/trusted_keys.h"
#include "node/config/config.h"
#include "node/tls/tls_successor.h"
#include "tests/unit/node/tls_rig.h"

static struct file_reload files;
static struct tls_context current;
static struct issuers *issuers;
static const char *path;
static struct err err;

static void setup(void)
{
    rig_files();
    path = rig_path(4, "file");
    save_text(path, "one");
    file_reload_init(&files, &path, 1);
}

static void teardown(void)
{
    tls_context_close(&current);
    issuers_close(issuers);
    rig_clean();
}

TestSuite(file_reload, .init = setup, .fini = teardown);

static void append(const char *to, const char *text)
{
    FILE *file = fopen(to, "a");

    fputs(text, file);
    fclose(file);
}

Test(file_reload, a_change_is_loaded_once_it_has_settled)
{
    cr_assert_not(file_reload_begin(&files, false));
    for (int i = 0; i < 3; i++) {
        append(path, "more");
        cr_assert_not(file_reload_begin(&files, false));
    }
    cr_assert(file_reload_begin(&files, false));
    cr_assert(file_reload_end(&files, 0));
    cr_assert_not(file_reload_begin(&files, false));
    cr_assert(file_reload_begin(&files, true));
}

Test(file_reload, a_file_that_keeps_changing_is_loaded_eventually)
{
    for (int i = 0; i <= FILE_RELOAD_SETTLE_MAX; i++) {
        append(path, "more");
        cr_assert_eq(file_reload_begin(&files, false), i == FILE_RELOAD_SETTLE_MAX);
    }
}

Test(file_reload, a_change_during_the_load_discards_it)
{
    cr_assert(file_reload_begin(&files, true));
    append(path, "more");
    cr_assert_not(file_reload_end(&files, 0));
    cr_assert_not(file_reload_begin(&files, false));
    cr_assert(file_reload_begin(&files, false));
}

Test(file_reload, a_failure_is_retried_and_logged_once)
{
    struct reload_status status = {0};

    err_set(&err, ERR_INVALID, "bad");
    for (int i = 0; i < 5; i++) {
        cr_assert(file_reload_begin(&files, i == 0));
        cr_assert(file_reload_end(&files, err.code));
        reload_status_record(&status, &err);
        cr_assert_eq(reload_status_should_log(&status, false), i == 1);
    }
    cr_assert(reload_status_should_log(&status, true));
    reload_status_record(&status, &(struct err){0});
    cr_assert_not(reload_status_should_log(&status, true));
}

/* ---- truncation ---- */

/* Cuts the file at every length and finally removes it. load may succeed only where the
 * remainder ends with boundary, with or without a newline; never if that is NULL. */
static void cut_everywhere(const char *file, int (*load)(void), const char *boundary)
{
    struct buf whole = BUF_INIT(1 << 16);
    const char *text;

    cr_assert_eq(small_file_read(file, &whole, NULL), 0);
    cr_assert_eq(load(), 0, "%s", err.text);
    text = (const char *)buf_slice(&whole).ptr;
    for (size_t len = buf_len(&whole); len-- > 0;) {
        size_t n = boundary != NULL ? strlen(boundary) : 0;
        bool may_load = false;

        for (size_t gap = 0; n > 0 && gap < 2 && len >= n + gap; gap++) {
            may_load |= memcmp(text + len - gap - n, boundary, n) == 0 &&
                        (gap == 0 || text[len - 1] == '\n');
        }
        cr_assert_eq(truncate(file, (off_t)len), 0);
        cr_assert(load() != 0 || may_load, "%s was accepted at %zu bytes", file, len);
    }
    unlink(file);
    cr_assert_neq(load(), 0);
    cr_assert_not_null(strstr(err.text, file), "%s", err.text);
    buf_close(&whole);
}

static int load_tls(void)
{
    struct tls_context next = {0};
    int rc = tls_context_load(&next, &rig.config, NET_TLS_CLIENT, &err);

    if (rc == 0) {
        rc = tls_successor_check(&current, &next, &err);
    }
    tls_context_close(&next);
    return rc;
}

/* Two CAs with a CRL each, and a chain of two certificates. */
static void start_tls(void)
{
    struct issued other = issue(&(struct wish){.name = "other"});
    X509_CRL *crl = crl_of(&other, rig.ca.cert, CERT_DAY);
    FILE *file;

    append_cert(rig.paths[0], &rig.ca);
    append_cert(rig.paths[2], &other);
    save_crl(rig.paths[3], crl_of(&rig.ca, other.cert, CERT_DAY));
    file = fopen(rig.paths[3], "a");
    PEM_write_X509_CRL(file, crl);
    fclose(file);
    X509_CRL_free(crl);
    issued_free(&other);
    rig.config.client_tls.trusted_ca_file = rig.paths[2];
    rig.config.client_tls.crl_file = rig.paths[3];
    cr_assert_eq(tls_context_load(&current, &rig.config, NET_TLS_CLIENT, &err), 0);
}

Test(file_reload, a_truncated_certificate_is_rejected)
{
    start_tls();
    cut_everywhere(rig.paths[0], load_tls, "END CERTIFICATE-----");
}

Test(file_reload, a_truncated_key_is_rejected)
{
    start_tls();
    cut_everywhere(rig.paths[1], load_tls, "END PRIVATE KEY-----");
}

Test(file_reload, a_truncated_ca_file_is_rejected)
{
    start_tls();
    cut_everywhere(rig.paths[2], load_tls, "END CERTIFICATE-----");
}

Test(file_reload, a_truncated_crl_file_is_rejected)
{
    start_tls();
    cut_everywhere(rig.paths[3], load_tls, "END X509 CRL-----");
}

Test(file_reload, a_truncated_der_crl_is_rejected)
{
    save_crl_der(rig.paths[3], crl_of(&rig.ca, rig.ca.cert, CERT_DAY));
    rig.config.client_tls.trusted_ca_file = rig.paths[2];
    rig.config.client_tls.crl_file = rig.paths[3];
    cut_everywhere(rig.paths[3], load_tls, NULL);
}

static int load_keys(void)
{
    struct trusted_keys keys = {0};
    int rc = trusted_keys_read(&keys, path, &err);

    trusted_keys_close(&keys);
    return rc;
}

Test(file_reload, a_truncated_key_set_is_rejected)
{
    save_cert(path, &rig.ca);
    append_cert(path, &rig.ca);
    cut_everywhere(path, load_keys, "END CERTIFICATE-----");
    save_text(path, "{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\","
                    "\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\"}]}");
    cut_everywhere(path, load_keys, NULL);
}

static int load_issuers(void)
{
    struct issuers *next = NULL;
    int rc = issuers_read(&next, path, &err);

    if (rc == 0) {
        rc = issuers_check_successor(issuers, next, &err);
    }
    issuers_close(next);
    return rc;
}

Test(file_reload, a_truncated_issuers_file_is_rejected)
{
    save_text(path, "- issuer: a\n  user: sub\n  prefix: sso-\n  keys: a.pem\n"
                    "  audience: kvd\n- issuer: b\n  user: sub\n  keys: b.pem\n"
                    "  audience: kvd\n");
    cr_assert_eq(issuers_read(&issuers, path, &err), 0);
    cut_everywhere(path, load_issuers, "audience: kvd\n");
    save_text(path, "[{issuer: a, user: sub, keys: a.pem, audience: kvd}]");
    cut_everywhere(path, load_issuers, NULL);
}

Test(file_reload, a_truncated_configuration_is_valid_or_has_an_error)
{
    static const char text[] =
        "log-level: debug\nlisten-client-urls: ['http://[::1]:1']\n"
        "peer-transport-security:\n  auto-tls: true\n";
    char *argv[] = {(char *)"kvd", (char *)"--config-file", (char *)path, NULL};
    enum config_verdict verdict;
    struct config config;

    save_text(path, text);
    for (size_t len = sizeof(text); len-- > 0;) {
        int rc;

        cr_assert_eq(truncate(path, (off_t)len), 0);
        rc = config_parse(&config, 3, argv, (char *[]){NULL}, &verdict, &err);
        cr_assert(rc == 0 || len < strlen(text), "%s", err.text);
        cr_assert(rc != 0 || len < strlen("log-level: d") ||
                      config.log_level == LOG_DEBUG,
                  "%zu", len);
        config_close(&config);
    }
}

/* ---- valid files that would lock clients out ---- */

static void rejected(const char *reason)
{
    cr_assert_neq(load_tls(), 0);
    cr_assert_not_null(strstr(err.text, reason), "%s", err.text);
}

Test(file_reload, a_trusted_ca_keeps_its_crl)
{
    struct issued namesake = issue(&(struct wish){.name = "authority"});

    start_tls();
    save_crl(rig.paths[3], crl_of(&rig.ca, namesake.cert, CERT_DAY));
    rejected("CN=other would lose its CRL");
    save_cert(rig.paths[2], &rig.ca);
    cr_assert_eq(load_tls(), 0, "%s", err.text);
    save_crl(rig.paths[3], crl_of(&namesake, namesake.cert, CERT_DAY));
    rejected("CN=authority is not signed by the trusted CA");
    issued_free(&namesake);
}

/* A copy of the CA's certificate that is valid from ten days ago until to_s from now. */
static struct issued certify(const struct issued *ca, const struct issued *by, long to_s)
{
    struct issued copy = {.cert = X509_dup(ca->cert)};

    X509_gmtime_adj(X509_getm_notBefore(copy.cert), -10 * CERT_DAY);
    X509_gmtime_adj(X509_getm_notAfter(copy.cert), to_s);
    X509_set_issuer_name(copy.cert, X509_get_subject_name(by->cert));
    cr_assert_gt(X509_sign(copy.cert, by->key, EVP_sha256()), 0);
    return copy;
}

static void save_chain(const struct issued *leaf, const struct issued *first,
                       const struct issued *second)
{
    save_key(rig.paths[1], leaf);
    save_cert(rig.paths[0], leaf);
    append_cert(rig.paths[0], first);
    append_cert(rig.paths[0], second);
}

Test(file_reload, an_expired_ca_in_the_chain_is_rejected_only_if_clients_need_it)
{
    struct issued middle = issue(&(struct wish){.name = "middle"});
    struct issued old_root = issue(&(struct wish){.name = "old root"});
    struct issued leaf = issue(&(struct wish){.name = "leaf", .by = &middle});
    struct issued valid = certify(&middle, &rig.ca, CERT_DAY);
    struct issued expired = certify(&middle, &rig.ca, -CERT_DAY);
    struct issued as_root = certify(&middle, &middle, -CERT_DAY);
    struct issued cross_signed = certify(&rig.ca, &old_root, -CERT_DAY);
    struct issued *all[] = {&middle,  &old_root, &leaf,        &valid,
                            &expired, &as_root,  &cross_signed};

    start_tls();
    save_chain(&leaf, &valid, &cross_signed);
    cr_assert_eq(load_tls(), 0, "%s", err.text);
    save_chain(&leaf, &expired, &valid);
    cr_assert_eq(load_tls(), 0, "%s", err.text);
    save_chain(&leaf, &as_root, &rig.ca);
    cr_assert_eq(load_tls(), 0, "%s", err.text);
    save_chain(&leaf, &expired, &rig.ca);
    rejected("CN=middle has expired");

    tls_context_close(&current); /* a restart, after which reloads must work again */
    cr_assert_eq(tls_context_load(&current, &rig.config, NET_TLS_CLIENT, &err), 0);
    cr_assert_eq(load_tls(), 0, "%s", err.text);
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        issued_free(all[i]);
    }
}

Test(file_reload, a_ca_that_is_not_valid_yet_may_be_added_but_replaces_none)
{
    struct issued early = issue(&(struct wish){.name = "early", .from_s = CERT_DAY});

    start_tls();
    append_cert(rig.paths[2], &early);
    cr_assert_eq(load_tls(), 0, "%s", err.text);
    save_cert(rig.paths[2], &early);
    rejected("CN=early is not valid yet");
    save_cert(rig.paths[2], &rig.ca);
    append_cert(rig.paths[0], &early);
    rejected("--cert-file");
    issued_free(&early);
}
