/* DNS discovery. The domain's SRV records list all members. The record that resolves to
 * this member's advertised peer address identifies this member; the others are named
 * after their addresses until they publish their names.
 *
 * Member IDs are derived from the URLs, so every member must compute the same URLs. The
 * host name in the record therefore takes precedence over the spelling of this member's
 * own address, and a record whose target does not resolve yet still counts as a member.
 */
#include "node/config/discovery.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

#include "base/address.h"
#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/config/config_value.h"

#define RETRY_MS 1000

/* ---- identifying this member ---- */

/* Resolves a name to at most max addresses in text form, and returns their number. */
static size_t resolve(const char *host, const char *port, char out[][ADDRESS_TEXT_MAX],
                      size_t max)
{
    static const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                          .ai_flags = AI_NUMERICSERV};
    struct addrinfo *all = NULL;
    size_t n = 0;

    if (getaddrinfo(host, port, &hints, &all) != 0) {
        return 0;
    }
    for (const struct addrinfo *at = all; at != NULL && n < max; at = at->ai_next) {
        address_format(out[n++], at->ai_addr);
    }
    freeaddrinfo(all);
    return n;
}

static bool matches_literally(const struct address *a, const struct srv_record *b)
{
    return strcmp(a->port, b->port) == 0 && strcasecmp(a->host, b->host) == 0;
}

static bool resolves_alike(const struct address *a, const struct srv_record *b)
{
    char left[8][ADDRESS_TEXT_MAX];
    char right[8][ADDRESS_TEXT_MAX];
    size_t n_left;
    size_t n_right;

    if (strcmp(a->port, b->port) != 0) {
        return false;
    }
    n_left = resolve(a->host, a->port, left, ARRAY_LEN(left));
    n_right = n_left > 0 ? resolve(b->host, b->port, right, ARRAY_LEN(right)) : 0;
    for (size_t i = 0; i < n_left; i++) {
        for (size_t j = 0; j < n_right; j++) {
            if (strcmp(left[i], right[j]) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Returns this member's advertised URL for the record, or NULL if the record is another
 * member's. If some record matches the URL literally, no name is resolved for that URL,
 * because the other members' names may not resolve yet. */
static const struct config_url *own_url(const struct config *config,
                                        const struct srv_record *records, size_t n,
                                        const struct srv_record *record)
{
    for (size_t i = 0; i < config->advertise_peer.n; i++) {
        const struct config_url *url = &config->advertise_peer.items[i];
        struct address address;
        bool has_literal = false;

        CHECK(address_parse(&address, url->address, NULL) == 0);
        for (size_t j = 0; j < n; j++) {
            has_literal = has_literal || matches_literally(&address, &records[j]);
        }
        if (has_literal ? matches_literally(&address, record)
                        : resolves_alike(&address, record)) {
            return url;
        }
    }
    return NULL;
}

/* ---- the list ---- */

static int add(struct config *config, const char *name, const char *url, struct err *err)
{
    for (size_t i = 0; i < config->n_peers; i++) {
        if (strcmp(config->peers[i].name, name) == 0) {
            return config_urls_add(&config->peers[i].urls, url, err);
        }
    }
    if (config->n_peers == LIMIT_MEMBERS) {
        return err_set(err, ERR_INVALID, "more than %d members", LIMIT_MEMBERS);
    }
    return config_urls_add(&config_peer_add(config, name)->urls, url, err);
}

int discovery_add(struct config *config, const char *scheme,
                  const struct srv_record *records, size_t n, struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        char *host_port = mem_printf("%s:%s", records[i].host, records[i].port);
        char *url = mem_printf("%s://%s", scheme, host_port);
        const struct config_url *own = own_url(config, records, n, &records[i]);

        if (own != NULL && own->tls != (strcmp(scheme, "https") == 0)) {
            rc = err_set(err, ERR_INVALID,
                         "SRV record %s matches this member, but "
                         "--initial-advertise-peer-urls has %s; use https with "
                         "_etcd-server-ssl records and http with _etcd-server records",
                         url, own->text);
        } else {
            rc = add(config, own != NULL ? config->name : host_port, url, err);
        }
        free(url);
        free(host_port);
    }
    return rc;
}

static void clear_peers(struct config *config)
{
    for (size_t i = 0; i < config->n_peers; i++) {
        free(config->peers[i].name);
        config_urls_close(&config->peers[i].urls);
    }
    config->n_peers = 0;
}

/* Replaces this member's advertised peer URLs with those from the records. */
static int take_own_urls(struct config *config, struct err *err)
{
    for (size_t i = 0; i < config->n_peers; i++) {
        if (strcmp(config->peers[i].name, config->name) == 0) {
            config_urls_close(&config->advertise_peer);
            config_urls_copy(&config->advertise_peer, &config->peers[i].urls);
            return 0;
        }
    }
    return err_set(err, ERR_NOT_FOUND,
                   "none of the %zu SRV records resolves to %s, the first of this "
                   "member's --initial-advertise-peer-urls",
                   config->n_peers, config->advertise_peer.items[0].text);
}

static int discover(struct config *config, struct err *err)
{
    static const struct {
        const char *service;
        const char *scheme;
    } kinds[] = {{"etcd-server-ssl", "https"}, {"etcd-server", "http"}};
    struct srv_record records[LIMIT_MEMBERS];
    struct err first = {0};

    clear_peers(config);
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        int n = srv_lookup(kinds[i].service, config->discovery_srv_name,
                           config->discovery_srv, records, LIMIT_MEMBERS, err);
        int rc =
            n > 0 ? discovery_add(config, kinds[i].scheme, records, (size_t)n, err) : n;

        if (rc != 0 && rc != ERR_NOT_FOUND) {
            return rc; /* a partial list would form a different cluster */
        }
        first = i == 0 && rc != 0 ? *err : first;
    }
    if (config->n_peers == 0) {
        return err_set(err, ERR_NOT_FOUND, "%s; %s", first.text, err->text);
    }
    return take_own_urls(config, err);
}

static int64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int discovery_run(struct config *config, int64_t wait_ms, struct err *err)
{
    int64_t until_ms = now_ms() + wait_ms;
    bool warned = false;
    int rc;

    while ((rc = discover(config, err)) != 0 && rc != ERR_INVALID &&
           now_ms() < until_ms) {
        if (!warned) {
            log_warn("discovery-waits",
                     "waiting for the members' DNS SRV records; retrying",
                     LOG_TEXT("why", err->text));
            warned = true;
        }
        nanosleep(&(struct timespec){.tv_nsec = RETRY_MS % 1000 * 1000000,
                                     .tv_sec = RETRY_MS / 1000},
                  NULL);
    }
    for (size_t i = 0; rc == 0 && i < config->n_peers; i++) {
        log_info("discovered", "discovered a member through DNS",
                 LOG_TEXT("name", config->peers[i].name),
                 LOG_TEXT("url", config->peers[i].urls.items[0].text));
    }
    return rc != 0 ? err_prefix(err, rc, "--discovery-srv=%s", config->discovery_srv) : 0;
}
