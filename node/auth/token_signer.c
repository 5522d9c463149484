/* The keys of an option, and what a token says. How it is signed is in jws.c. */
#include "node/auth/token_signer.h"

#include <errno.h>
#include <jansson.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "node/auth/jws.h"

#define RSA_BITS_MIN   2048
#define SECRET_LEN_MIN 32

struct signer {
    const struct jws_method *method;
    EVP_PKEY *private; /* NULL: others sign */
    EVP_PKEY *public;  /* of HMAC: the same secret */
};

/* ---- keys ---- */

/* What a file holds. */
struct text {
    char *bytes;
    int len;
};

static void forget(struct text *text)
{
    OPENSSL_clear_free(text->bytes, LIMIT_KEY_FILE + 1);
}

static int read_file(struct text *text, const char *path, struct err *err)
{
    FILE *file = fopen(path, "re");

    if (file == NULL) {
        return err_set(err, ERR_IO, "open %s: %s", path, strerror(errno));
    }
    text->bytes = OPENSSL_zalloc(LIMIT_KEY_FILE + 1);
    CHECK(text->bytes != NULL);
    setvbuf(file, NULL, _IONBF, 0); /* no copy of a key stays behind */
    text->len = (int)fread(text->bytes, 1, LIMIT_KEY_FILE + 1, file);
    fclose(file);
    if (text->len == 0 || text->len > LIMIT_KEY_FILE) {
        forget(text);
        return err_set(err, ERR_INVALID, "%s: a key must be 1 to %llu bytes long", path,
                       LIMIT_KEY_FILE);
    }
    return 0;
}

static int check_key(const struct jws_method *method, const EVP_PKEY *key,
                     const char *path, struct err *err)
{
    const char *needs = method->key == EVP_PKEY_RSA  ? "an RSA"
                        : method->key == EVP_PKEY_EC ? "an EC"
                                                     : "an Ed25519";

    if (EVP_PKEY_get_base_id(key) != method->key) {
        return err_set(err, ERR_INVALID, "%s: %s needs %s key", path, method->name,
                       needs);
    }
    if (method->key == EVP_PKEY_RSA && EVP_PKEY_get_bits(key) < RSA_BITS_MIN) {
        return err_set(err, ERR_INVALID,
                       "%s: an RSA key of %d bits is too short; use at least %d bits",
                       path, EVP_PKEY_get_bits(key), RSA_BITS_MIN);
    }
    if (method->key == EVP_PKEY_EC && EVP_PKEY_get_bits(key) != method->bits) {
        return err_set(err, ERR_INVALID, "%s: %s needs a curve of %d bits, not %d", path,
                       method->name, method->bits, EVP_PKEY_get_bits(key));
    }
    return 0;
}

/* That of a certificate will do. */
static EVP_PKEY *read_public(struct text text)
{
    BIO *bio = BIO_new_mem_buf(text.bytes, text.len);
    EVP_PKEY *key = PEM_read_bio_PUBKEY(bio, NULL, NULL, NULL);

    if (key == NULL && BIO_reset(bio) == 1) {
        X509 *cert = PEM_read_bio_X509(bio, NULL, NULL, NULL);

        key = cert != NULL ? X509_get_pubkey(cert) : NULL;
        X509_free(cert);
    }
    BIO_free(bio);
    return key;
}

static EVP_PKEY *read_private(struct text text)
{
    static char no_passphrase[] = "";
    BIO *bio = BIO_new_mem_buf(text.bytes, text.len);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bio, NULL, NULL, no_passphrase);

    BIO_free(bio);
    return key;
}

/* A key in PEM that fits the method. Nobody is asked for a passphrase. */
static int read_key(const struct jws_method *method, const char *path, bool private,
                    EVP_PKEY **out, struct err *err)
{
    struct text text;
    EVP_PKEY *key;
    int rc = read_file(&text, path, err);

    if (rc != 0) {
        return rc;
    }
    key = private ? read_private(text) : read_public(text);
    forget(&text);
    if (key == NULL) {
        return err_set(err, ERR_INVALID, "%s: no %s key in PEM; see openssl genpkey",
                       path, private ? "private" : "public");
    }
    rc = check_key(method, key, path, err);
    if (rc != 0) {
        EVP_PKEY_free(key);
        return rc;
    }
    *out = key;
    return 0;
}

static int read_secret(struct signer *signer, const char *path, struct err *err)
{
    struct text text;
    int rc;

    if (path == NULL) {
        return err_set(err, ERR_INVALID, "%s needs a secret in the file priv-key=FILE",
                       signer->method->name);
    }
    rc = read_file(&text, path, err);
    if (rc != 0) {
        return rc;
    }
    if (text.len < SECRET_LEN_MIN) {
        rc = err_set(
            err, ERR_INVALID,
            "%s: a secret for %s must be at least %d bytes long; see openssl rand", path,
            signer->method->name, SECRET_LEN_MIN);
    } else {
        signer->private = EVP_PKEY_new_raw_private_key(
            EVP_PKEY_HMAC, NULL, (unsigned char *)text.bytes, (size_t)text.len);
        CHECK(signer->private != NULL);
    }
    forget(&text);
    return rc;
}

/* The private key has the public one in it; where both are named, they must belong
 * together. */
static int take_keys(struct signer *signer, const struct config_token *config,
                     struct err *err)
{
    const struct jws_method *method = signer->method;
    int rc = 0;

    if (method->key == EVP_PKEY_HMAC) {
        rc = read_secret(signer, config->private_key, err);
    } else if (config->private_key == NULL && config->public_key == NULL) {
        rc = err_set(err, ERR_INVALID,
                     "jwt needs priv-key=FILE, or pub-key=FILE to verify tokens without "
                     "signing them");
    } else if (config->private_key != NULL) {
        rc = read_key(method, config->private_key, true, &signer->private, err);
    }
    if (rc == 0 && method->key != EVP_PKEY_HMAC && config->public_key != NULL) {
        rc = read_key(method, config->public_key, false, &signer->public, err);
    }
    if (rc != 0) {
        return rc;
    }
    if (signer->public == NULL) {
        CHECK(EVP_PKEY_up_ref(signer->private) == 1);
        signer->public = signer->private;
    } else if (signer->private != NULL &&
               EVP_PKEY_eq(signer->private, signer->public) != 1) {
        return err_set(err, ERR_INVALID, "%s is not the public key of %s",
                       config->public_key, config->private_key);
    }
    return 0;
}

int signer_open(struct signer **out, const struct config_token *config, struct err *err)
{
    struct signer *signer = mem_zero(sizeof(*signer));
    int rc;

    signer->method = jws_find(config->sign_method);
    if (signer->method == NULL) {
        rc = err_set(err, ERR_UNSUPPORTED, "sign-method=%s: kvd supports " JWS_METHODS,
                     config->sign_method);
    } else {
        rc = take_keys(signer, config, err);
    }
    if (rc != 0) {
        signer_close(signer);
        return rc;
    }
    *out = signer;
    return 0;
}

void signer_close(struct signer *signer)
{
    if (signer != NULL) {
        EVP_PKEY_free(signer->private);
        EVP_PKEY_free(signer->public);
        free(signer);
    }
}

/* ---- tokens ---- */

bool signer_sign(const struct signer *signer, const struct signer_claims *claims,
                 char out[SIGNER_TOKEN_MAX])
{
    struct buf token = BUF_INIT(4 * SIGNER_TOKEN_MAX);
    json_t *said;
    char *text;
    bool ok;

    if (signer->private == NULL) {
        return false;
    }
    said = json_pack("{s:s, s:I, s:I}", "username", claims->user, "revision",
                     (json_int_t)claims->revision, "exp", (json_int_t)claims->ends_s);
    text = said != NULL ? json_dumps(said, JSON_COMPACT) : NULL;
    ok = text != NULL &&
         jws_sign(signer->method, signer->private, slice_str(text), &token) &&
         buf_len(&token) < SIGNER_TOKEN_MAX;
    if (ok) {
        memcpy(out, buf_slice(&token).ptr, buf_len(&token));
        out[buf_len(&token)] = '\0';
    }
    free(text);
    json_decref(said);
    buf_close(&token);
    return ok;
}

/* A number that must be there. */
static bool get_number(const json_t *said, const char *name, int64_t *out)
{
    *out = json_integer_value(json_object_get(said, name)); /* 0: it is none */
    return *out > 0;
}

static bool get_claims(const json_t *said, int64_t now_s, struct signer_claims *out)
{
    const char *user = json_string_value(json_object_get(said, "username"));
    double ends_s = jws_time(said, "exp");
    int64_t revision;

    if (user == NULL || user[0] == '\0' || strlen(user) >= sizeof(out->user) ||
        !get_number(said, "revision", &revision) || ends_s < (double)now_s + 1 ||
        jws_time(said, "nbf") > (double)now_s) {
        return false;
    }
    out->ends_s = jws_whole_s(ends_s);
    snprintf(out->user, sizeof(out->user), "%s", user);
    out->revision = (uint64_t)revision;
    return true;
}

bool signer_check(const struct signer *signer, const char *text, int64_t now_s,
                  struct signer_claims *out)
{
    struct slice token = slice_str(text);
    struct buf payload = BUF_INIT(token.len + 1);
    struct signer_claims claims = {0};
    json_t *said = NULL;
    bool ok;

    if (jws_check(signer->method, signer->public, token, &payload)) {
        said = json_loadb((const char *)buf_slice(&payload).ptr, buf_len(&payload),
                          JSON_REJECT_DUPLICATES, NULL);
    }
    ok = get_claims(said, now_s, &claims);
    json_decref(said);
    buf_close(&payload);
    if (ok) {
        *out = claims;
    }
    return ok;
}
