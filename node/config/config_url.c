/* Splits a URL into its scheme and its address. Nothing here resolves a name or touches
 * a file. */
#include "node/config/config_url.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"

static int parse_tcp(const char *text, char address[CONFIG_URL_ADDRESS_MAX], bool *tls,
                     struct err *err)
{
    struct address parsed;
    const char *rest;
    int rc;

    *tls = strncmp(text, "https://", 8) == 0;
    if (!*tls && strncmp(text, "http://", 7) != 0) {
        return err_set(err, ERR_INVALID,
                       "a URL must have the form http://host:port, https://host:port, "
                       "unix://path or unixs://path");
    }
    rest = text + (*tls ? 8 : 7);
    if (strpbrk(rest, "/?#") != NULL) {
        return err_set(
            err, ERR_INVALID,
            "a URL must not have a path, query or fragment after http://host:port");
    }
    rc = address_parse(&parsed, rest, err);
    if (rc == 0) {
        snprintf(address, CONFIG_URL_ADDRESS_MAX, "%s", rest);
    }
    return rc;
}

static int parse_unix(const char *path, char address[CONFIG_URL_ADDRESS_MAX],
                      struct err *err)
{
    struct address parsed;
    int rc = address_parse_path(&parsed, path, err);

    if (rc == 0) {
        snprintf(address, CONFIG_URL_ADDRESS_MAX, ADDRESS_UNIX "%s", path);
    }
    return rc;
}

int config_url_parse(const char *text, char address[CONFIG_URL_ADDRESS_MAX], bool *tls,
                     struct err *err)
{
    const char *path = address_find_path(text, tls);
    int rc;

    /* The message omits the URL, which may hold a password. */
    if (strchr(text, '@') != NULL && (path == NULL || path[0] != '/')) {
        return err_set(
            err, ERR_INVALID,
            "a URL must not contain a user name or password; use http://host:port");
    }
    rc = path != NULL ? parse_unix(path, address, err)
                      : parse_tcp(text, address, tls, err);
    return rc != 0 ? err_prefix(err, rc, "%s", text) : 0;
}

static struct address address_of(const struct config_url *url)
{
    struct address parsed;

    CHECK(address_parse(&parsed, url->address, NULL) == 0);
    return parsed;
}

bool config_url_is_unix(const struct config_url *url)
{
    struct address parsed = address_of(url);

    return address_is_unix(&parsed);
}

bool config_url_is_local(const struct config_url *url)
{
    struct address parsed = address_of(url);
    struct in6_addr in6;
    struct in_addr in;

    if (address_is_unix(&parsed)) {
        return true;
    }
    if (inet_pton(AF_INET, parsed.host, &in) == 1) {
        return ntohl(in.s_addr) >> 24 == IN_LOOPBACKNET;
    }
    if (inet_pton(AF_INET6, parsed.host, &in6) == 1) {
        return IN6_IS_ADDR_LOOPBACK(&in6);
    }
    return strcmp(parsed.host, "localhost") == 0;
}

bool config_url_has_any_port(const struct config_url *url)
{
    struct address parsed = address_of(url);

    return address_has_any_port(&parsed);
}

const struct config_url *config_url_find(const struct config_urls *urls,
                                         bool (*matches)(const struct config_url *url))
{
    for (size_t i = 0; i < urls->n; i++) {
        if (matches(&urls->items[i])) {
            return &urls->items[i];
        }
    }
    return NULL;
}
