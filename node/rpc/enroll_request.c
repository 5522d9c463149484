#include "node/rpc/enroll_request.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "base/utf8.h"
#include "node/config/config_url.h"
#include "node/pki/cert.h"
#include "node/rpc/dial_back.h"

#define SECRET_BYTES 32
#define HOST_MAX     253

static bool is_printable(const char *text, size_t max)
{
    struct slice bytes = slice_str(text);

    for (size_t i = 0; i < bytes.len; i++) {
        if (i == max || utf8_control_len(bytes, i) != 0) {
            return false;
        }
    }
    return utf8_valid(bytes);
}

bool enroll_name_valid(const char *name)
{
    return name[0] != '\0' && is_printable(name, ENROLL_NAME_MAX);
}

void enroll_name_numbered(const char *name, unsigned number,
                          char out[ENROLL_NAME_MAX + 1])
{
    char suffix[16];
    size_t n_suffix = (size_t)snprintf(suffix, sizeof(suffix), "-%u", number);
    size_t n = strnlen(name, ENROLL_NAME_MAX - n_suffix);

    while (n > 0 && ((uint8_t)name[n] & 0xc0) == 0x80) {
        n--;
    }
    memcpy(out, name, n);
    memcpy(out + n, suffix, n_suffix + 1);
}

/* Neither a wildcard nor a multicast or broadcast address. */
static bool is_single_host(const char *host)
{
    struct in6_addr in6;
    struct in_addr in;

    if (inet_pton(AF_INET6, host, &in6) == 1) {
        return !IN6_IS_ADDR_UNSPECIFIED(&in6) && !IN6_IS_ADDR_MULTICAST(&in6) &&
               !IN6_IS_ADDR_V4MAPPED(&in6);
    }
    if (inet_pton(AF_INET, host, &in) == 1) {
        uint32_t first = ntohl(in.s_addr) >> 24;

        return first != 0 && (first & 0xf0) != 0xe0 && in.s_addr != INADDR_BROADCAST;
    }
    return host[0] != '*' && cert_host_valid(host);
}

static bool is_peer_url(const char *url)
{
    char text[CONFIG_URL_ADDRESS_MAX];
    struct address address;
    bool tls;

    return strncmp(url, "https://", 8) == 0 && is_printable(url, sizeof(text)) &&
           config_url_parse(url, text, &tls, NULL) == 0 &&
           address_parse(&address, text, NULL) == 0 && !address_is_unix(&address) &&
           !address_has_any_port(&address) && is_single_host(address.host);
}

static bool is_absent_or(ProtobufCBinaryData bytes, size_t len)
{
    return bytes.len == 0 || bytes.len == len;
}

enum api_status enroll_request_check(const Kvd__V1__EnrollRequest *req)
{
    const Kvd__V1__JoinRequest *join = req->join;

    if (!is_absent_or(req->secret, SECRET_BYTES) || req->user_key.len == 0 ||
        !is_absent_or(req->installed_ca_id, KEY_ID_SIZE) ||
        !is_printable(req->host, HOST_MAX)) {
        return API_TRUST_BAD_REQUEST;
    }
    if (join == NULL) {
        return API_OK;
    }
    /* The name must be valid for --name and --initial-cluster. */
    if (req->secret.len == 0 || !is_absent_or(join->probe, DIAL_BACK_BYTES) ||
        !enroll_name_valid(join->name) || strpbrk(join->name, " ,=/") != NULL) {
        return API_TRUST_BAD_REQUEST;
    }
    return is_peer_url(join->peer_url) ? API_OK : API_MEMBER_BAD_URLS;
}
