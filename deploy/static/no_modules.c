/* Linked into the static programs. Keeps glibc and OpenSSL from loading the host's
 * modules, which belong to other versions of those libraries. */
#include <nss.h>
#include <openssl/crypto.h>

__attribute__((constructor)) static void use_only_builtin_code(void)
{
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("initgroups", "files");
    __nss_configure_lookup("services", "files");
    __nss_configure_lookup("hosts", "files dns");
    /* Only the first call can turn off the cleanup at exit, as cli/lib/tls.c requires. */
    OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, NULL);
}
