/* Rules between the options of TLS: which files belong together, which ones a URL needs,
 * and that members speak in clear only where nobody else can listen. */
#include "node/config/config_tls.h"

#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/config/config_url.h"
#include "node/config/tls_ciphers.h"

/* The options of one side, as they are written. */
struct names {
    const char *urls; /* the options that say https */
    const char *cert;
    const char *key;
    const char *auth;
    const char *ca;
    const char *crl;
    const char *cn;
    const char *hostname;
    const char *auto_tls;
};

static const struct names client_names = {
    "--listen-client-urls",
    "--cert-file",
    "--key-file",
    "--client-cert-auth",
    "--trusted-ca-file",
    "--client-crl-file",
    "--client-cert-allowed-cn",
    "--client-cert-allowed-hostname",
    "--auto-tls",
};

static const struct names peer_names = {
    "--listen-peer-urls, --initial-cluster",
    "--peer-cert-file",
    "--peer-key-file",
    "--peer-client-cert-auth",
    "--peer-trusted-ca-file",
    "--peer-crl-file",
    "--peer-cert-allowed-cn",
    "--peer-cert-allowed-hostname",
    "--peer-auto-tls",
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

/* In clear, where others could listen; NULL: none is. */
static const struct config_url *find_readable(const struct config_urls *urls)
{
    for (size_t i = 0; i < urls->n; i++) {
        if (!urls->items[i].tls && !config_url_is_local(&urls->items[i])) {
            return &urls->items[i];
        }
    }
    return NULL;
}

/* ---- self-signed certificates ---- */

/* As in etcd, configured files take precedence, and generated ones are in fixtures/. */
static void derive_side(struct config_tls *tls, bool used, const char *data_dir,
                        const char *side)
{
    if (tls->auto_tls && used && tls->cert_file == NULL && tls->key_file == NULL) {
        tls->self_signed = true;
        tls->cert_file = mem_printf("%s/fixtures/%s/cert.pem", data_dir, side);
        tls->key_file = mem_printf("%s/fixtures/%s/key.pem", data_dir, side);
    }
}

void config_tls_derive(struct config *config)
{
    derive_side(&config->client_tls, config_tls_for_clients(config), config->data_dir,
                "client");
    derive_side(&config->peer_tls, config_tls_for_peers(config), config->data_dir,
                "peer");
}

/* No CA vouches for a self-signed member, so these options could not be enforced. */
static int check_self_signed_peer(const struct config_tls *tls, struct err *err)
{
    const struct {
        const char *flag;
        bool set;
    } options[] = {
        {peer_names.ca, tls->trusted_ca_file != NULL},
        {peer_names.auth, tls->client_cert_auth},
        {peer_names.crl, tls->crl_file != NULL},
        {peer_names.cn, tls->allowed_cn != NULL},
        {peer_names.hostname, tls->allowed_hostname != NULL},
    };

    for (size_t i = 0; i < ARRAY_LEN(options); i++) {
        if (options[i].set) {
            return err_set(err, ERR_INVALID,
                           "%s conflicts with %s, which does not authenticate members; "
                           "set %s and %s (see kvctl cert init)",
                           options[i].flag, peer_names.auto_tls, peer_names.cert,
                           peer_names.key);
        }
    }
    return 0;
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
    const char *flag = any_tls(&config->listen_client) ? client_names.urls
                       : any_tls(&config->listen_client_http)
                           ? "--listen-client-http-urls"
                           : "--listen-metrics-urls";
    int rc = check_files(&config->client_tls, &client_names, err);

    if (rc == 0 && config_tls_for_clients(config) &&
        config->client_tls.cert_file == NULL) {
        rc = err_set(err, ERR_INVALID,
                     "%s uses https:// or unixs://, which requires %s and %s", flag,
                     client_names.cert, client_names.key);
    }
    return rc;
}

static int check_peer(const struct config *config, struct err *err)
{
    int rc;

    if (config->peer_tls.self_signed) {
        return check_self_signed_peer(&config->peer_tls, err);
    }
    rc = check_files(&config->peer_tls, &peer_names, err);
    if (rc == 0 && config_tls_for_peers(config) && config->peer_tls.cert_file != NULL &&
        config->peer_tls.trusted_ca_file == NULL) {
        rc = err_set(err, ERR_INVALID,
                     "a peer URL uses https:// or unixs://, which requires %s: members "
                     "always verify each other, and do not use the system's CAs; set it "
                     "to the CA that issued %s",
                     peer_names.ca, peer_names.cert);
    }
    if (rc == 0 && config_tls_for_peers(config) && config->peer_tls.cert_file == NULL) {
        rc = err_set(err, ERR_INVALID,
                     "a peer URL uses https:// or unixs://, which requires %s, %s and %s",
                     peer_names.cert, peer_names.key, peer_names.ca);
    }
    return rc;
}

/* ---- allowed names ---- */

/* OpenSSL would match a host with a leading dot against every subdomain. */
static int check_list(const char *flag, const char *list, bool of_hosts, struct err *err)
{
    const char *at = list;

    do {
        size_t len = strcspn(at, ",");

        if (len == 0 || at[0] == ' ' || at[len - 1] == ' ' ||
            (of_hosts && at[0] == '.')) {
            return err_set(
                err, ERR_INVALID,
                "%s=%s: list complete names, separated by commas without spaces", flag,
                list);
        }
        at += len;
    } while (*at++ == ',');
    return 0;
}

/* exposed is a listener that would let remote hosts bypass the restriction, or NULL. */
static int check_allowed(const struct config_tls *tls, const struct names *names,
                         bool listens, const struct config_url *exposed, struct err *err)
{
    bool of_hosts = tls->allowed_cn == NULL;
    const char *flag = of_hosts ? names->hostname : names->cn;
    const char *list = of_hosts ? tls->allowed_hostname : tls->allowed_cn;

    if (list == NULL) {
        return 0;
    }
    if (tls->allowed_cn != NULL && tls->allowed_hostname != NULL) {
        return err_set(err, ERR_INVALID, "%s conflicts with %s; set only one of them",
                       names->cn, names->hostname);
    }
    if (tls->trusted_ca_file == NULL) {
        return needs(err, flag, names->ca);
    }
    if (!listens) {
        return needs(err, flag, "an https:// or unixs:// listen URL");
    }
    if (exposed != NULL) {
        return err_set(err, ERR_INVALID,
                       "%s cannot be enforced on %s; use https:// or a loopback address",
                       flag, exposed->text);
    }
    return check_list(flag, list, of_hosts, err);
}

static int check_allowed_clients(const struct config *config, struct err *err)
{
    const struct config_url *exposed = find_readable(&config->listen_client);

    return check_allowed(
        &config->client_tls, &client_names,
        any_tls(&config->listen_client) || any_tls(&config->listen_client_http),
        exposed != NULL ? exposed : find_readable(&config->listen_client_http), err);
}

static int check_allowed_peers(const struct config *config, struct err *err)
{
    return check_allowed(&config->peer_tls, &peer_names, any_tls(&config->listen_peer),
                         find_readable(&config->listen_peer), err);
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

bool config_hears_peers_at(const struct config *config, const struct config_url *url)
{
    return config->insecure_peers || url->tls || config_url_is_local(url);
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

const struct config_url *config_find_any_peer_port(const struct config *config)
{
    const struct config_url *url =
        config_url_find(&config->listen_peer, config_url_has_any_port);

    return url != NULL
               ? url
               : config_url_find(&config->advertise_peer, config_url_has_any_port);
}

int config_check_peers(const struct config *config, struct err *err)
{
    const struct config_url *any_port = config_find_any_peer_port(config);
    int rc;

    for (size_t i = 0; any_port == NULL && i < config->n_peers; i++) {
        any_port = config_url_find(&config->peers[i].urls, config_url_has_any_port);
    }
    if (any_port != NULL) {
        return err_set(err, ERR_INVALID,
                       "peer URL %s: port 0 is valid only in a single-member cluster; "
                       "choose a fixed port",
                       any_port->text);
    }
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

    return alone ? 0 : config_check_peers(config, err);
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

static void warn_side(const struct config_tls *tls, const struct names *names, bool used,
                      const char *risk)
{
    if (!used && (tls->cert_file != NULL || tls->auto_tls)) {
        log_warn(
            "tls-not-used",
            "a certificate is configured, but no URL uses https://; the certificate is "
            "unused and traffic is unencrypted",
            LOG_TEXT("option", tls->cert_file != NULL ? names->cert : names->auto_tls),
            LOG_TEXT("urls", names->urls));
    } else if (tls->self_signed) {
        log_warn("tls-self-signed", risk, LOG_TEXT("option", names->auto_tls),
                 LOG_TEXT("file", tls->cert_file));
    } else if (tls->auto_tls) {
        log_warn("setting", "option has no effect",
                 LOG_TEXT("option", names->auto_tls + 2),
                 LOG_TEXT("why", "the configured certificate takes precedence"));
    }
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
    warn_side(
        &config->client_tls, &client_names, config_tls_for_clients(config),
        "a self-signed certificate authenticates nobody: an attacker on the network can "
        "impersonate this member to clients that skip verification; create certificates "
        "with kvctl cert init");
    warn_side(&config->peer_tls, &peer_names, config_tls_for_peers(config),
              "self-signed certificates authenticate nobody: anyone who can reach the "
              "peer port can "
              "impersonate a member and read or modify all data; create certificates "
              "with kvctl cert init");
}

int config_tls_check(const struct config *config, struct err *err)
{
    static int (*const checks[])(const struct config *config, struct err *err) = {
        check_client,        check_peer,  check_allowed_clients,
        check_allowed_peers, check_rules, check_members,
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
        all = all && config_url_is_local(&urls->items[i]);
    }
    return all;
}

bool config_serves_beyond(const struct config *config)
{
    return !all_loopback(&config->listen_client) ||
           !all_loopback(&config->listen_client_http);
}
