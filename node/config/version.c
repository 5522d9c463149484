/* The versions of kvd, of the etcd API, and of each library that parses untrusted
 * input. */
#include "node/config/version.h"

#include <crypt.h>
#include <jansson.h>
#include <llhttp.h>
#include <openssl/crypto.h>
#include <protobuf-c/protobuf-c.h>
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

static void print_line(void *out, const char *name, const char *version)
{
    fprintf(out, "%s Version: %s\n", name, version);
}

void version_print(FILE *out)
{
    print_line(out, "kvd", KVD_VERSION);
    print_line(out, "etcd", VERSION_API);
    version_each(VERSION_OF_KVD, print_line, out);
}
