#include "base/system_cas.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"

const char *system_cas_find(const char *default_file, const char *default_dir)
{
    static const char *const bundles[] = {
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Red Hat */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* its older name */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Alpine, Arch */
    };

    if (getenv("SSL_CERT_FILE") != NULL || getenv("SSL_CERT_DIR") != NULL ||
        access(default_file, F_OK) == 0 || access(default_dir, F_OK) == 0) {
        return NULL;
    }
    for (size_t i = 0; i < ARRAY_LEN(bundles); i++) {
        if (access(bundles[i], F_OK) == 0) {
            return bundles[i];
        }
    }
    return NULL;
}
