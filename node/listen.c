#include "node/listen.h"

#include <stdlib.h>

#include "base/log.h"
#include "node/config/config_tls.h"
#include "node/listen_ipv6.h"
#include "node/node_parts.h"

static bool is_used(const struct config *config, const struct listen_option *option,
                    const struct config_url *url)
{
    return option->urls != &config->listen_peer || config_hears_peers_at(config, url);
}

static int listen_at(struct node *node, const struct listen_option *option,
                     const struct config_url *url, const char *address, struct err *err)
{
    if (option->urls == &node->config->listen_peer) {
        return peers_listen(node->peers, address, config_peer_security(url), err);
    }
    if (option->urls == &node->config->listen_metrics) {
        return conns_listen(node->conns, address, url->tls ? NET_TLS_PAGES : NET_PLAIN,
                            CONN_FOR_PAGES, err);
    }
    return conns_listen(node->conns, address, config_client_security(url), CONN_FOR_ALL,
                        err);
}

static int listen_configured(struct node *node, const struct listen_option *option,
                             struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < option->urls->n; i++) {
        const struct config_url *url = &option->urls->items[i];

        if (!is_used(node->config, option, url)) {
            log_info("peers-not-heard",
                     "this single member does not listen for peers because peer traffic "
                     "would be unencrypted; before adding a member, use an https:// peer "
                     "URL or pass --insecure-peers",
                     LOG_TEXT("url", url->text));
            continue;
        }
        rc = listen_at(node, option, url, url->address, err);
    }
    return rc != 0 ? err_prefix(err, rc, "--%s", option->flag) : 0;
}

/* A failure is only logged: a proxy may serve IPv6 for this member, or IPv6 may be off.
 */
static void listen_ipv6(struct node *node, const struct listen_option *option)
{
    size_t n_listeners = option->urls->n;

    for (size_t i = 0; i < option->urls->n; i++) {
        const struct config_url *url = &option->urls->items[i];
        char *address = listen_ipv6_address(node->config, option, url);
        struct err err;
        int rc = 0;

        if (address != NULL && is_used(node->config, option, url)) {
            rc = n_listeners++ < CONFIG_URLS_MAX
                     ? listen_at(node, option, url, address, &err)
                     : err_set(&err, ERR_TOO_BIG, "--%s has too many URLs", option->flag);
        }
        if (rc != 0) {
            log_warn("ipv6-listen-failed",
                     "cannot add IPv6 to a listener on 0.0.0.0; it accepts only IPv4",
                     LOG_TEXT("url", url->text), LOG_TEXT("error", err.text));
        }
        free(address);
    }
}

int node_listen(struct node *node, struct err *err)
{
    const struct config *config = node->config;
    const struct listen_option options[] = {
        {"listen-peer-urls", &config->listen_peer, &config->advertise_peer},
        {"listen-client-urls", &config->listen_client, &config->advertise_client},
        {"listen-client-http-urls", &config->listen_client_http,
         &config->advertise_client},
        {"listen-metrics-urls", &config->listen_metrics, &config->advertise_client},
    };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(options); i++) {
        rc = listen_configured(node, &options[i], err);
    }
    /* Last, so that they cannot take the port of a configured listener. */
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(options); i++) {
        listen_ipv6(node, &options[i]);
    }
    return rc;
}
