#include "cli/console/access.h"

#include <arpa/inet.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <strings.h>
#include <sys/random.h>

#include "base/address.h"
#include "base/check.h"
#include "base/hex.h"
#include "base/prefix.h"
#include "cli/console/relay.h"

void access_new_secret(char secret[ACCESS_SECRET_LEN + 1])
{
    uint8_t bytes[ACCESS_SECRET_LEN / 2];

    CHECK(getrandom(bytes, sizeof(bytes), 0) == sizeof(bytes));
    hex_encode(bytes, sizeof(bytes), secret);
}

/* Any other name may be DNS rebinding. The port is free, because a tunnel changes it. */
static bool is_loopback(struct slice host)
{
    char name[ADDRESS_TEXT_MAX];
    struct in_addr ip;
    char *port;

    if (host.len == 0 || host.len >= sizeof(name)) {
        return false;
    }
    snprintf(name, sizeof(name), "%.*s", (int)host.len, (const char *)host.ptr);
    port = strrchr(name, ':');
    if (port != NULL && port[1 + strspn(port + 1, "0123456789")] == '\0') {
        *port = '\0';
    }
    return strcasecmp(name, "localhost") == 0 || strcmp(name, "[::1]") == 0 ||
           (inet_pton(AF_INET, name, &ip) == 1 &&
            ntohl(ip.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET);
}

static bool is_origin_of(struct slice origin, struct slice host)
{
    struct slice scheme = slice_str("http://");

    return slice_starts_with(origin, scheme) &&
           slice_eq(slice_of(origin.ptr + scheme.len, origin.len - scheme.len), host);
}

int access_check(const char *secret, const struct web_call *call, const char **why)
{
    if (!is_loopback(call->host)) {
        *why = "kvctl console accepts only a loopback host in the URL; use 127.0.0.1.";
        return 403;
    }
    if (call->origin.len > 0 && !is_origin_of(call->origin, call->host)) {
        *why = "kvctl console accepts no requests from other websites.";
        return 403;
    }
    if (call->path == NULL) {
        return 0;
    }
    if (call->secret.len != ACCESS_SECRET_LEN ||
        CRYPTO_memcmp(call->secret.ptr, secret, ACCESS_SECRET_LEN) != 0) {
        *why = "Open the complete URL that kvctl console printed. Its secret changes "
               "with every start.";
        return 401;
    }
    if (!relay_forwards(call->path)) {
        *why = "kvctl console forwards only the console's read-only calls.";
        return 403;
    }
    return 0;
}
