/* A user's key, certificate and CA file in one directory, and the context that uses and
 * renews them. Each function can be repeated after an interruption. */
#ifndef KVD_CLI_TRUST_CREDENTIALS_H
#define KVD_CLI_TRUST_CREDENTIALS_H

#include <stdbool.h>

#include "base/err.h"
#include "node/pki/cert.h"
#include "trust.pb-c.h"

/* The default directory for a context, beside the contexts file. The caller frees it.
 * NULL if there is no home directory. */
char *credentials_dir(const char *context);

/* Loads the directory's private key, or creates the directory and a key durably. */
int credentials_key(const char *dir, struct cert **out, struct err *err);

/* Stores the CAs and the certificate, which must be for that key. */
int credentials_install(const char *dir, const Kvd__V1__Authority *authority,
                        struct slice certificate_der, struct err *err);

/* Adds a context that renews these files, and selects it if there is no current one.
 * Returns ERR_EXISTS if a context of that name uses other files. */
int credentials_add_context(const char *context, const char *dir, const char *endpoints,
                            struct err *err);

#endif
