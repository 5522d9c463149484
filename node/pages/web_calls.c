#include "node/pages/web_calls.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <strings.h>

#include "base/address.h"
#include "base/mem.h"
#include "node/gateway/paths.h"

/* The paths in paths.def that change no keys, users or members. */
static const char *const read_only_paths[] = {
    "auth/authenticate",
    "auth/status",
    "auth/user/get",
    "auth/role/get",
    "auth/user/list",
    "auth/role/list",
    "kv/range",
    "watch",
    "lease/timetolive",
    "cluster/member/list",
    "maintenance/status",
    "kvd/history/changes",
    "kvd/lock/list",
    "kvd/lock/inspect",
    "kvd/diagnosis/notes",
    "kvd/diagnosis/report",
};

static bool only_reads(const struct gateway_path *path)
{
    for (size_t i = 0; i < ARRAY_LEN(read_only_paths); i++) {
        if (strcmp(path->path, read_only_paths[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- the page's origin ---- */

/* Compares in the form that browsers send: scheme, host, and any non-default port. */
static bool is_origin(struct slice origin, const char *scheme, struct slice host)
{
    size_t len = strlen(scheme);

    return host.len > 0 && origin.len == len + host.len &&
           memcmp(origin.ptr, scheme, len) == 0 &&
           strncasecmp((const char *)origin.ptr + len, (const char *)host.ptr,
                       host.len) == 0;
}

/* Browsers resolve these names to the local machine without asking DNS. */
static bool is_localhost(const char *name)
{
    const char *end = strrchr(name, '.');

    return strcasecmp(end != NULL ? end + 1 : name, "localhost") == 0;
}

static bool has_host(const struct config_urls *urls, const char *name)
{
    struct address own;
    struct err err;

    for (size_t i = 0; i < urls->n; i++) {
        if (address_parse(&own, urls->items[i].address, &err) == 0 &&
            strcasecmp(own.host, name) == 0) {
            return true;
        }
    }
    return false;
}

/* A host without a port has the scheme's default port. */
static bool parse_host(struct slice host, struct address *out)
{
    char text[ADDRESS_HOST_MAX + 16];
    struct err err;
    int len = (int)host.len;

    if (host.len > ADDRESS_HOST_MAX) {
        return false;
    }
    snprintf(text, sizeof(text), "%.*s", len, (const char *)host.ptr);
    if (address_parse(out, text, &err) == 0) {
        return true;
    }
    snprintf(text, sizeof(text), "%.*s:80", len, (const char *)host.ptr);
    return address_parse(out, text, &err) == 0;
}

static bool is_own_name(const struct config *config, struct slice host)
{
    struct address address;
    struct in6_addr number;

    if (!parse_host(host, &address)) {
        return false;
    }
    return inet_pton(AF_INET, address.host, &number) == 1 ||
           inet_pton(AF_INET6, address.host, &number) == 1 ||
           is_localhost(address.host) ||
           has_host(&config->advertise_client, address.host) ||
           has_host(&config->listen_client, address.host);
}

bool web_calls_allow(const struct config *config, const struct web_call *call)
{
    return only_reads(call->path) && (is_origin(call->origin, "https://", call->host) ||
                                      (is_origin(call->origin, "http://", call->host) &&
                                       is_own_name(config, call->host)));
}
