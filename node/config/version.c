/* The versions of kvd, of the etcd API, and of each library that parses untrusted
 * input. */
#include "node/config/version.h"

#include <crypt.h>
#include <jansson.h>
#include <llhttp.h>
#include <openssl/crypto.h>
#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "base/mem.h"
#include "kv/version.h"
#include "node/os/env_uv.h"
#include "raftlog/version.h"
#include "wire/version.h"

#define TEXT_(x) #x
#define TEXT(x)  TEXT_(x)

#define LLHTTP_VERSION                                                                   \
    TEXT(LLHTTP_VERSION_MAJOR)                                                           \
    "." TEXT(LLHTTP_VERSION_MINOR) "." TEXT(LLHTTP_VERSION_PATCH)

void version_each(enum version_of whose,
                  void (*tell)(void *owner, const char *name, const char *version),
                  void *owner)
{
    const struct {
        const char *name;
        const char *version;
        bool daemon_only;
    } libraries[] = {
        {"libraft", raftlog_libraft_version()},
        {"SQLite", kv_sqlite_version()},
        {"libuv", env_uv_version(), true},
        {"nghttp2", wire_nghttp2_version()},
        {"OpenSSL", OpenSSL_version(OPENSSL_VERSION_STRING)},
        {"protobuf-c", protobuf_c_version()},
        {"http-parser", "llhttp " LLHTTP_VERSION, true},
        {"jansson", jansson_version_str()},
        {"libxcrypt", XCRYPT_VERSION_STR, true},
        {"libyaml", yaml_get_version_string()},
    };

    for (size_t i = 0; i < ARRAY_LEN(libraries); i++) {
        if (whose == VERSION_OF_KVD || !libraries[i].daemon_only) {
            tell(owner, libraries[i].name, libraries[i].version);
        }
    }
}

/* Skips a number of up to three digits without a leading zero. NULL if there is none. */
static const char *skip_number(const char *text)
{
    size_t n = strspn(text, "0123456789");

    return n == 0 || n > 3 || (n > 1 && text[0] == '0') ? NULL : text + n;
}

/* Before 3.4, clients would use JSON paths that kvd does not serve. */
bool version_api_is_valid(const char *text)
{
    const char *end = strncmp(text, "3.", 2) == 0 ? skip_number(text + 2) : NULL;

    if (end == NULL || *end != '.' || strtol(text + 2, NULL, 10) < 4) {
        return false;
    }
    end = skip_number(end + 1);
    return end != NULL && *end == '\0';
}

struct version_api version_api_of(const char *text)
{
    const char *server = text != NULL && version_api_is_valid(text) ? text : VERSION_API;
    int cluster_len = (int)(strrchr(server, '.') - server);
    struct version_api api;

    snprintf(api.server, sizeof(api.server), "%s", server);
    snprintf(api.cluster, sizeof(api.cluster), "%.*s", cluster_len, server);
    snprintf(api.storage, sizeof(api.storage), "%.*s.0", cluster_len, server);
    return api;
}

static void print_line(void *out, const char *name, const char *version)
{
    fprintf(out, "%s Version: %s\n", name, version);
}

void version_print(FILE *out, const char *api_version)
{
    print_line(out, "kvd", KVD_VERSION);
    print_line(out, "etcd", version_api_of(api_version).server);
    version_each(VERSION_OF_KVD, print_line, out);
}
