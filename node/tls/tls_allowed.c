/* The lists belong to the store of trusted CAs, so every verification against those CAs
 * applies them: incoming and outgoing connections, before and after a reload. The session
 * cache and the verification cache hold only certificates that passed, and the lists do
 * not change while kvd runs. */
#include "node/tls/tls_allowed.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/tls/tls_cert.h"

static int index_in_store;

static void take_index(void)
{
    index_in_store = X509_STORE_get_ex_new_index(0, NULL, NULL, NULL, NULL);
    CHECK(index_in_store >= 0);
}

static bool has_common_name(X509 *cert, const char *allowed)
{
    char *name = tls_cert_name(cert);
    bool same = name != NULL && strcmp(name, allowed) == 0;

    free(name);
    return same;
}

static bool passes(X509 *cert, const char *list,
                   bool (*matches)(X509 *cert, const char *allowed))
{
    char *copy;
    char *rest;
    bool found = false;

    if (list == NULL) {
        return true;
    }
    copy = mem_strdup(list);
    rest = copy;
    while (!found && rest != NULL) {
        found = matches(cert, strsep(&rest, ","));
    }
    free(copy);
    return found;
}

void tls_allowed_attach(X509_STORE *store, const struct config_tls *tls)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, take_index);
    CHECK(X509_STORE_set_ex_data(store, index_in_store, (void *)tls) == 1);
}

bool tls_allowed_verify(X509_STORE_CTX *verification)
{
    const struct config_tls *tls =
        X509_STORE_get_ex_data(X509_STORE_CTX_get0_store(verification), index_in_store);
    X509 *leaf = X509_STORE_CTX_get0_cert(verification);

    CHECK(tls != NULL);
    if (passes(leaf, tls->allowed_cn, has_common_name) &&
        passes(leaf, tls->allowed_hostname, tls_cert_is_for)) {
        return true;
    }
    X509_STORE_CTX_set_error(verification, X509_V_ERR_APPLICATION_VERIFICATION);
    return false;
}
