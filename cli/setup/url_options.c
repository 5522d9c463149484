#include "cli/setup/url_options.h"

#include <stdlib.h>
#include <string.h>

#include "base/comma_list.h"
#include "base/mem.h"
#include "cli/setup/config_text.h"
#include "cli/setup/local_address.h"
#include "cli/setup/network.h"

#define LISTEN_CLIENT    "listen-client-urls"
#define ADVERTISE_CLIENT "advertise-client-urls"
#define LISTEN_PEER      "listen-peer-urls"
#define ADVERTISE_PEER   "initial-advertise-peer-urls"

struct host_port {
    const char *host;
    int64_t port; /* 0: any */
};

static int64_t port_of(const struct endpoint *url)
{
    return strtol(url->port, NULL, 10);
}

static bool parse_tcp(const char *text, struct endpoint *out)
{
    return endpoint_parse(text, out, NULL) == 0 && out->port[0] != '\0';
}

static const char *urls_of(struct installation *in, const char *text, const char *option)
{
    const char *urls = config_text_value(text, option, &in->arena);

    if (urls[0] == '\0' && strstr(option, "advertise") != NULL) {
        option = strcmp(option, ADVERTISE_PEER) == 0 ? LISTEN_PEER : LISTEN_CLIENT;
        urls = config_text_value(text, option, &in->arena);
    }
    return urls;
}

/* ---- reading ---- */

bool url_options_find(struct installation *in, const char *text, const char *option,
                      const char *host, struct endpoint *out)
{
    const char *rest = urls_of(in, text, option);
    struct endpoint url;
    int best = 0;

    for (const char *item; (item = comma_list_next(&rest, &in->arena)) != NULL;) {
        if (parse_tcp(item, &url) && url.scheme == ENDPOINT_HTTPS) {
            int rank = strcasecmp(url.host, host) == 0       ? 4
                       : local_address_is_wildcard(url.host) ? 3
                       : local_address_is_loopback(url.host) ? 1
                                                             : 2;

            if (rank > best) {
                best = rank;
                *out = url;
            }
        }
    }
    return best > 0;
}

bool url_options_recall(struct installation *in, const char *text,
                        struct setup_record *out)
{
    struct endpoint peer, listen, client;

    if (!url_options_find(in, text, ADVERTISE_PEER, "", &peer) ||
        !url_options_find(in, text, LISTEN_PEER, peer.host, &listen) ||
        !url_options_find(in, text, LISTEN_CLIENT, listen.host, &client)) {
        return false;
    }
    if (peer.host[strlen(peer.host) - 1] == '.') {
        peer.host[strlen(peer.host) - 1] = '\0';
    }
    if (!cert_host_valid(peer.host) || !cert_host_valid(listen.host)) {
        return false;
    }
    out->address = arena_text(&in->arena, peer.host);
    out->listen = strcmp(listen.host, "localhost") == 0
                      ? "127.0.0.1"
                      : arena_text(&in->arena, listen.host);
    out->peer_port = port_of(&peer);
    out->client_port = port_of(&client);
    return true;
}

/* ---- moving ---- */

static const char *add_second(struct installation *in, const char *urls, int64_t port)
{
    const char *ip = network_second_listener(in);

    return ip != NULL ? comma_list_add(urls, installation_url(in, ip, port), &in->arena)
                      : urls;
}

const char *url_options_listen(struct installation *in, int64_t port)
{
    const char *url = installation_url(in, in->record.listen, port);

    if (strcmp(in->record.listen, "::") != 0 || local_address_is_dual_stack()) {
        return add_second(in, url, port);
    }
    return installation_printf(in, "%s,%s", installation_url(in, "0.0.0.0", port), url);
}

/* A listener's port moves on all its hosts. An advertised URL with another host may be a
 * load balancer's, and stays. */
static const char *move_url(struct installation *in, const char *item, bool listens,
                            struct host_port from, struct host_port to)
{
    struct endpoint url;
    bool has_host, has_port;
    const char *moved;

    if (!parse_tcp(item, &url)) {
        return item;
    }
    has_host = strcasecmp(url.host, from.host) == 0;
    has_port = port_of(&url) == from.port && (has_host || listens);
    if (!has_host && !has_port) {
        return item;
    }
    moved = installation_url(in, has_host ? to.host : url.host,
                             has_port ? to.port : port_of(&url));
    return url.scheme == ENDPOINT_HTTPS
               ? moved
               : installation_printf(in, "http%s", moved + strlen("https"));
}

/* A wildcard cannot share its port with a listener on one address. */
static const char *widen(struct installation *in, const char *urls, int64_t port)
{
    const char *list = url_options_listen(in, port);
    struct endpoint url;

    for (const char *item; (item = comma_list_next(&urls, &in->arena)) != NULL;) {
        if (!parse_tcp(item, &url) || port_of(&url) != port) {
            list = comma_list_add(list, item, &in->arena);
        }
    }
    return list;
}

static const char *move_option(struct installation *in, const char *text,
                               const char *option, struct host_port from,
                               struct host_port to)
{
    bool listens = strstr(option, "advertise") == NULL;
    const char *rest = config_text_value(text, option, &in->arena);
    const char *list = "";
    bool changed = false;

    if (strcmp(from.host, to.host) == 0 && from.port == to.port) {
        return text;
    }
    for (const char *item; (item = comma_list_next(&rest, &in->arena)) != NULL;) {
        const char *moved = move_url(in, item, listens, from, to);

        changed |= strcmp(moved, item) != 0;
        list = comma_list_add(list, moved, &in->arena);
    }
    if (listens && strcmp(from.host, to.host) != 0 &&
        local_address_is_wildcard(to.host) &&
        comma_list_has(list, installation_url(in, to.host, to.port))) {
        list = widen(in, list, to.port);
    }
    return changed ? config_text_set(text, option, list, &in->arena) : text;
}

static const char *set_all(struct installation *in, const char *text)
{
    const struct setup_record *r = &in->record;
    const char *const values[][2] = {
        {LISTEN_CLIENT, url_options_listen(in, r->client_port)},
        {ADVERTISE_CLIENT, installation_url(in, r->address, r->client_port)},
        {LISTEN_PEER, url_options_listen(in, r->peer_port)},
    };

    for (size_t i = 0; i < ARRAY_LEN(values); i++) {
        text = config_text_set(text, values[i][0], values[i][1], &in->arena);
    }
    return text;
}

static const char *set_second(struct installation *in, const char *text,
                              const char *option, int64_t port)
{
    const char *urls = config_text_value(text, option, &in->arena);
    const char *list = add_second(in, urls, port);

    return strcmp(list, urls) != 0 ? config_text_set(text, option, list, &in->arena)
                                   : text;
}

static const char *move_all(struct installation *in, const char *text,
                            const struct setup_record *old)
{
    static const char *const others[] = {"listen-metrics-urls",
                                         "listen-client-http-urls"};
    const struct setup_record *r = &in->record;

    /* Without it, the member would advertise the listen address. */
    if (config_text_value(text, ADVERTISE_CLIENT, &in->arena)[0] == '\0' &&
        strcmp(r->address, r->listen) != 0 &&
        (strcmp(old->address, r->address) != 0 || strcmp(old->listen, r->listen) != 0)) {
        text =
            config_text_set(text, ADVERTISE_CLIENT,
                            installation_url(in, r->address, r->client_port), &in->arena);
    }
    text = move_option(in, text, ADVERTISE_CLIENT,
                       (struct host_port){old->address, old->client_port},
                       (struct host_port){r->address, r->client_port});
    text = move_option(in, text, LISTEN_CLIENT,
                       (struct host_port){old->listen, old->client_port},
                       (struct host_port){r->listen, r->client_port});
    text = move_option(in, text, LISTEN_PEER,
                       (struct host_port){old->listen, old->peer_port},
                       (struct host_port){r->listen, r->peer_port});
    if (strcmp(old->address, r->address) != 0 || strcmp(old->listen, r->listen) != 0) {
        text = set_second(in, text, LISTEN_CLIENT, r->client_port);
        text = set_second(in, text, LISTEN_PEER, r->peer_port);
    }
    /* These may serve without authentication, so they never get a wider audience. */
    for (size_t i = 0; i < ARRAY_LEN(others) && !local_address_is_wildcard(r->listen) &&
                       !local_address_is_loopback(old->listen);
         i++) {
        text = move_option(in, text, others[i], (struct host_port){old->listen, 0},
                           (struct host_port){r->listen, 0});
    }
    return text;
}

/* The cluster lists the new member with exactly one peer URL. */
const char *url_options_move(struct installation *in, const char *text)
{
    const char *peer_url = installation_url(in, in->record.address, in->record.peer_port);
    struct setup_record old;

    text =
        url_options_recall(in, text, &old) ? move_all(in, text, &old) : set_all(in, text);
    return strcmp(urls_of(in, text, ADVERTISE_PEER), peer_url) == 0
               ? text
               : config_text_set(text, ADVERTISE_PEER, peer_url, &in->arena);
}
