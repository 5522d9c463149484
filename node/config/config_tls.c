/* Rules between the options of TLS: which files belong together, which ones a URL needs,
 * and that members speak in clear only where nobody else can listen. */
#include "node/config/config_tls.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>

#include "base/address.h"
#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/config/tls_ciphers.h"

/* The options of one side, as they are written. */
struct names {
    const char *urls; /* the options that say https */
    const char *cert;
    const char *key;
    const char *auth;
    const char *ca;
    const char *crl;
};

static const struct names client_names = {
    "--listen-client-urls", "--cert-file",       "--key-file",
    "--client-cert-auth",   "--trusted-ca-file", "--client-crl-file",
};

static const struct names peer_names = {
    "--listen-peer-urls, --initial-cluster",
    "--peer-cert-file",
    "--peer-key-file",
    "--peer-client-cert-auth",
    "--peer-trusted-ca-file",
    "--peer-crl-file",
};

/* ---- https ---- */

static bool any_tls(const struct config_urls *urls)
{
    for (size_t i = 0; i < urls->n; i++) {
        if (urls->items[i].tls) {
            return true;
        }
    }
    return false;
}

bool config_tls_for_clients(const struct config *config)
{
    return any_tls(&config->listen_client) || any_tls(&config->listen_client_http) ||
           any_tls(&config->listen_metrics);
}

bool config_tls_for_peers(const struct config *config)
{
    bool any = any_tls(&config->listen_peer);

    for (size_t i = 0; i < config->n_peers; i++) {
        any = any || any_tls(&config->peers[i].urls);
    }
    return any;
}

/* ---- files ---- */

static int needs(struct err *err, const char *what, const char *other)
{
    return err_set(err, ERR_INVALID, "%s requires %s", what, other);
}

static int check_files(const struct config_tls *tls, const struct names *names,
                       struct err *err)
{
    if (tls->cert_file != NULL && tls->key_file == NULL) {
        return needs(err, names->cert, names->key);
    }
    if (tls->key_file != NULL && tls->cert_file == NULL) {
        return needs(err, names->key, names->cert);
    }
    if (tls->client_cert_auth && tls->trusted_ca_file == NULL) {
        return needs(err, names->auth, names->ca);
    }
    if (tls->crl_file != NULL && tls->trusted_ca_file == NULL) {
        return needs(err, names->crl, names->ca);
    }
    return 0;
}

static int check_client(const struct config *config, struct err *err)
{
    int rc = check_files(&config->client_tls, &client_names, err);

    if (rc == 0 && config_tls_for_clients(config) &&
        config->client_tls.cert_file == NULL) {
        rc = err_set(err, ERR_INVALID, "%s uses https://, which requires %s and %s",
                     client_names.urls, client_names.cert, client_names.key);
    }
    return rc;
}

static int check_peer(const struct config *config, struct err *err)
{
    int rc = check_files(&config->peer_tls, &peer_names, err);

    if (rc == 0 && config_tls_for_peers(config) &&
        (config->peer_tls.cert_file == NULL ||
         config->peer_tls.trusted_ca_file == NULL)) {
        rc = err_set(err, ERR_INVALID,
                     "a peer URL uses https://, which requires %s, %s and %s",
                     peer_names.cert, peer_names.key, peer_names.ca);
    }
    return rc;
}

/* ---- versions and ciphers ---- */

static int check_rules(const struct config *config, struct err *err)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    int rc;

    CHECK(ctx != NULL);
    rc = tls_ciphers_apply(ctx, config, err);
    SSL_CTX_free(ctx);
    return rc;
}

/* ---- members that speak in clear ---- */

static bool is_loopback(const struct config_url *url)
{
    struct address parsed;
    struct in6_addr in6;
    struct in_addr in;

    CHECK(address_parse(&parsed, url->address, NULL) == 0);
    if (inet_pton(AF_INET, parsed.host, &in) == 1) {
        return ntohl(in.s_addr) >> 24 == IN_LOOPBACKNET;
    }
    if (inet_pton(AF_INET6, parsed.host, &in6) == 1) {
        return IN6_IS_ADDR_LOOPBACK(&in6);
    }
    return strcmp(parsed.host, "localhost") == 0;
}

/* In clear, where others could listen; NULL: none is. */
static const struct config_url *find_readable(const struct config_urls *urls)
{
    for (size_t i = 0; i < urls->n; i++) {
        if (!urls->items[i].tls && !is_loopback(&urls->items[i])) {
            return &urls->items[i];
        }
    }
    return NULL;
}

bool config_hears_peers_at(const struct config *config, const struct config_url *url)
{
    return config->insecure_peers || url->tls || is_loopback(url);
}

static int check_in_clear(const char *flag, const struct config_urls *urls,
                          struct err *err)
{
    const struct config_url *readable = find_readable(urls);

    if (readable == NULL) {
        return 0;
    }
    return err_set(
        err, ERR_INVALID,
        "%s=%s: peer traffic would be unencrypted and unauthenticated; use https:// with "
        "%s, %s and %s, or accept the risk with --insecure-peers",
        flag, readable->text, peer_names.cert, peer_names.key, peer_names.ca);
}

int config_check_peers_in_clear(const struct config *config, struct err *err)
{
    int rc;

    if (config->insecure_peers) {
        return 0;
    }
    rc = check_in_clear("--listen-peer-urls", &config->listen_peer, err);
    for (size_t i = 0; rc == 0 && i < config->n_peers; i++) {
        rc = check_in_clear("--initial-cluster", &config->peers[i].urls, err);
    }
    return rc;
}

/* As far as the options say. */
static int check_members(const struct config *config, struct err *err)
{
    bool alone = config->n_peers == 1 && config->cluster_new && !config->rejoin;

    return alone ? 0 : config_check_peers_in_clear(config, err);
}

static void warn_readable(const char *flag, const struct config_urls *urls,
                          const char *what)
{
    const struct config_url *readable = find_readable(urls);

    if (readable != NULL) {
        log_warn("plain-text", what, LOG_TEXT("option", flag),
                 LOG_TEXT("url", readable->text));
    }
}

static void warn_unused(const struct names *names)
{
    log_warn("tls-not-used",
             "a certificate is configured, but no URL uses https://; the certificate is "
             "unused and traffic is unencrypted",
             LOG_TEXT("option", names->cert), LOG_TEXT("urls", names->urls));
}

void config_tls_warn(const struct config *config)
{
    static const char clients[] =
        "client traffic is unencrypted, including passwords and values, and can be read "
        "or modified in transit; use https://";

    warn_readable(client_names.urls, &config->listen_client, clients);
    warn_readable("--listen-client-http-urls", &config->listen_client_http, clients);
    if (config->insecure_peers) {
        warn_readable(
            "--listen-peer-urls", &config->listen_peer,
            "peer traffic is unencrypted and unauthenticated: an attacker on the network "
            "can read or modify all data and impersonate a member; use https://");
    }
    if (config->client_tls.cert_file != NULL && !config_tls_for_clients(config)) {
        warn_unused(&client_names);
    }
    if (config->peer_tls.cert_file != NULL && !config_tls_for_peers(config)) {
        warn_unused(&peer_names);
    }
}

int config_tls_check(const struct config *config, struct err *err)
{
    static int (*const checks[])(const struct config *config, struct err *err) = {
        check_client,
        check_peer,
        check_rules,
        check_members,
    };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(checks); i++) {
        rc = checks[i](config, err);
    }
    return rc;
}

static bool all_loopback(const struct config_urls *urls)
{
    bool all = true;

    for (size_t i = 0; i < urls->n; i++) {
        all = all && is_loopback(&urls->items[i]);
    }
    return all;
}

bool config_serves_beyond(const struct config *config)
{
    return !all_loopback(&config->listen_client) ||
           !all_loopback(&config->listen_client_http);
}
