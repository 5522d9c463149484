/* Public keys of trusted token issuers, from a JWKS file (RFC 7517) as identity providers
 * publish it, or from a PEM file as used by Kubernetes and openssl. */
#ifndef KVD_NODE_AUTH_TRUSTED_KEYS_H
#define KVD_NODE_AUTH_TRUSTED_KEYS_H

#include <openssl/evp.h>
#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/slice.h"
#include "node/auth/jws.h"

#define TRUSTED_KEYS_MAX 64

struct trusted_key {
    EVP_PKEY *key;
    char *id;                        /* kid; NULL: tokens need not name it */
    const struct jws_method *method; /* the only allowed one; NULL: any suitable */
};

/* Initially zeroed. */
struct trusted_keys {
    struct trusted_key items[TRUSTED_KEYS_MAX];
    size_t n;
};

/* Adds the signing keys in a file and skips other keys. err names the file, the problem
 * and the expected content. ERR_NOT_FOUND means a valid JWKS without a signing key. */
int trusted_keys_read(struct trusted_keys *keys, const char *path, struct err *err);

/* As trusted_keys_read, for a text that err calls name. */
int trusted_keys_parse(struct trusted_keys *keys, struct slice text, const char *name,
                       struct err *err);

/* Replaces the keys of `to` and leaves `from` empty. */
void trusted_keys_move(struct trusted_keys *to, struct trusted_keys *from);
bool trusted_keys_equal(const struct trusted_keys *a, const struct trusted_keys *b);
void trusted_keys_close(struct trusted_keys *keys);

enum trusted_verdict {
    TRUSTED_YES,
    TRUSTED_UNKNOWN, /* no key of that id and kind */
    TRUSTED_FORGED,  /* the signature is invalid */
};

/* Verifies the token's signature with the method from its header. id may be NULL. */
enum trusted_verdict trusted_keys_check(const struct trusted_keys *keys,
                                        const struct jws_method *method, const char *id,
                                        struct slice token);

#endif
