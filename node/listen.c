#include "node/listen.h"

#include "base/log.h"
#include "node/config/config_tls.h"
#include "node/node_parts.h"

static int listen_peers(struct node *node, struct err *err)
{
    const struct config_urls *urls = &node->config->listen_peer;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < urls->n; i++) {
        const struct config_url *url = &urls->items[i];

        if (!config_hears_peers_at(node->config, url)) {
            log_info("peers-not-heard",
                     "this single member does not listen for peers because peer traffic "
                     "would be unencrypted; before adding a member, use an https:// peer "
                     "URL or pass --insecure-peers",
                     LOG_TEXT("url", url->text));
            continue;
        }
        rc = peers_listen(node->peers, url->address, config_peer_security(url), err);
    }
    return rc != 0 ? err_prefix(err, rc, "--listen-peer-urls") : 0;
}

static int listen_clients(struct node *node, const char *flag,
                          const struct config_urls *urls, enum conn_use use,
                          struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < urls->n; i++) {
        const struct config_url *url = &urls->items[i];
        enum net_security security = config_client_security(url);

        if (use == CONN_FOR_PAGES && url->tls) {
            security = NET_TLS_PAGES;
        }
        rc = conns_listen(node->conns, url->address, security, use, err);
    }
    return rc != 0 ? err_prefix(err, rc, "%s", flag) : 0;
}

int node_listen(struct node *node, struct err *err)
{
    const struct config *config = node->config;
    const struct {
        const char *flag;
        const struct config_urls *urls;
        enum conn_use use;
    } listeners[] = {
        {"--listen-client-urls", &config->listen_client, CONN_FOR_ALL},
        {"--listen-client-http-urls", &config->listen_client_http, CONN_FOR_ALL},
        {"--listen-metrics-urls", &config->listen_metrics, CONN_FOR_PAGES},
    };
    int rc = listen_peers(node, err);

    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(listeners); i++) {
        rc = listen_clients(node, listeners[i].flag, listeners[i].urls, listeners[i].use,
                            err);
    }
    return rc;
}
