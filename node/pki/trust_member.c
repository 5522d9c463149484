#include "node/pki/trust_member.h"

#include <string.h>

#include "base/address.h"
#include "base/comma_list.h"
#include "base/mem.h"
#include "node/config/config_tls.h"
#include "node/pki/cert_names.h"
#include "node/pki/trust_dir.h"

static void add_hosts(struct cert_names *names, const struct config_urls *urls)
{
    struct address address;

    for (size_t i = 0; i < urls->n; i++) {
        if (urls->items[i].tls &&
            address_parse(&address, urls->items[i].address, NULL) == 0 &&
            strcmp(address.name, "0.0.0.0") != 0 && strcmp(address.name, "::") != 0) {
            cert_names_add(names, address.name);
        }
    }
}

/* Fails at the first host that no certificate can list. */
static int add_cert_hosts(struct cert_names *names, const struct config *config,
                          struct err *err)
{
    const char *rest = config->cert_hosts != NULL ? config->cert_hosts : "";
    struct arena arena = {.max = TRUST_FILE_MEMORY};
    int rc = 0;

    for (const char *host; rc == 0 && (host = comma_list_next(&rest, &arena)) != NULL;) {
        struct cert_names alone = {0};

        if (!cert_names_add(&alone, host)) {
            rc = err_set(err, ERR_INVALID,
                         "--cert-hosts: %s is not a host name or an IP address; omit any "
                         "scheme, brackets and port",
                         host);
        }
        cert_names_close(&alone);
        cert_names_add(names, host);
    }
    arena_close(&arena);
    return rc;
}

int trust_member_check_hosts(const struct config *config, struct err *err)
{
    struct cert_names names = {0};
    int rc = add_cert_hosts(&names, config, err);

    cert_names_close(&names);
    return rc;
}

int trust_member_refresh(const struct config *config, struct cert_clock clock,
                         struct err *err)
{
    static const char *const loopback[] = {"localhost", "127.0.0.1", "::1"};
    const struct config_urls *lists[] = {
        &config->advertise_peer, &config->advertise_client,   &config->listen_peer,
        &config->listen_client,  &config->listen_client_http, &config->listen_metrics,
    };
    struct cert_names names = {0};
    struct trust_subject subject = {.name = config->name};
    int rc;

    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        add_hosts(&names, lists[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(loopback); i++) {
        cert_names_add(&names, loopback[i]);
    }
    (void)add_cert_hosts(&names, config, NULL); /* checked at the start */
    subject.hosts = (const char *const *)names.hosts;
    subject.n_hosts = names.n_hosts;
    rc = trust_dir_refresh(config->trust_dir, &subject, clock, err);
    cert_names_close(&names);
    return rc;
}

/* With a certificate of any date, a member can fetch a missing CA key from the others. */
static int check_certificate(const char *dir, const Kvd__V1__Authority *authority,
                             struct err *err)
{
    struct cert *cert = NULL;
    struct cert *ca = NULL;
    int rc = 0;

    if (trust_dir_member_cert(dir, &cert, NULL) != 0) {
        rc = trust_dir_find_ca(dir, trust_dir_issuer(authority), &ca, err);
    }
    cert_free(cert);
    cert_free(ca);
    return rc;
}

int trust_member_check(const struct config *config, struct err *err)
{
    struct arena arena = {.max = TRUST_FILE_MEMORY};
    Kvd__Command__TrustFile *file;
    struct cert *key = NULL;
    int rc;

    if (!config_tls_for_clients(config) || !config_tls_for_peers(config)) {
        return err_set(
            err, ERR_INVALID,
            "%s belongs to a member of a managed cluster, which needs https:// "
            "in --listen-client-urls and --listen-peer-urls",
            config->trust_dir);
    }
    if (trust_member_check_hosts(config, err) != 0) {
        return ERR_INVALID;
    }
    rc = trust_dir_read(config->trust_dir, &arena, &file, err);
    if (rc == 0 &&
        (rc = trust_dir_member_key(config->trust_dir, &key, err)) == ERR_CORRUPT) {
        err_prefix(err, rc,
                   "this member's key is damaged, so replace the member (kvctl invite "
                   "--replace) or, without a quorum, restore a backup (kvd init --from)");
    }
    if (rc == 0) {
        rc = check_certificate(config->trust_dir, file->peers->authority, err);
    }
    cert_free(key);
    arena_close(&arena);
    return rc;
}
