/* OpenSSL builds each JWK from its parameters. HMAC secrets are never accepted, because a
 * verifier could also sign with them.
 *
 * PEM keys have no IDs, so all of them are tried for every token; there are few. */
#include "node/auth/trusted_keys.h"

#include <ctype.h>
#include <jansson.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/param_build.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "node/config/pem_text.h"

#define NUMBER_MAX   2048 /* bytes: RSA of 16384 bits */
#define RSA_BITS_MIN 2048

void trusted_keys_close(struct trusted_keys *keys)
{
    for (size_t i = 0; i < keys->n; i++) {
        EVP_PKEY_free(keys->items[i].key);
        free(keys->items[i].id);
    }
    keys->n = 0;
}

void trusted_keys_move(struct trusted_keys *to, struct trusted_keys *from)
{
    trusted_keys_close(to);
    *to = *from;
    from->n = 0;
}

static bool is_same(const struct trusted_key *a, const struct trusted_key *b)
{
    bool same_id =
        a->id != NULL && b->id != NULL ? strcmp(a->id, b->id) == 0 : a->id == b->id;

    return same_id && a->method == b->method &&
           EVP_PKEY_get_base_id(a->key) == EVP_PKEY_get_base_id(b->key) &&
           EVP_PKEY_eq(a->key, b->key) == 1;
}

bool trusted_keys_equal(const struct trusted_keys *a, const struct trusted_keys *b)
{
    bool equal = a->n == b->n;

    for (size_t i = 0; equal && i < a->n; i++) {
        equal = is_same(&a->items[i], &b->items[i]);
    }
    ERR_clear_error();
    return equal;
}

/* Takes ownership of the key, also on failure. */
static int add(struct trusted_keys *keys, EVP_PKEY *key, const char *id,
               const struct jws_method *method, const char *path, struct err *err)
{
    int rc = 0;

    if (keys->n == TRUSTED_KEYS_MAX) {
        rc = err_set(err, ERR_TOO_BIG, "%s: a key set may have at most %d keys", path,
                     TRUSTED_KEYS_MAX);
    } else if (EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA &&
               EVP_PKEY_get_bits(key) < RSA_BITS_MIN) {
        rc = err_set(err, ERR_INVALID, "%s: an RSA key of %d bits is too short", path,
                     EVP_PKEY_get_bits(key));
    }
    if (rc != 0) {
        EVP_PKEY_free(key);
        return rc;
    }
    keys->items[keys->n++] = (struct trusted_key){
        key,
        id != NULL ? mem_strdup(id) : NULL,
        method,
    };
    return 0;
}

/* ---- JWK ---- */

static const char *text_of(const json_t *jwk, const char *name)
{
    const char *text = json_string_value(json_object_get(jwk, name));

    return text != NULL ? text : "";
}

static bool get_number(const json_t *jwk, const char *name, struct buf *out)
{
    buf_close(out); /* an attempt at another key type may have filled it */
    *out = (struct buf)BUF_INIT(NUMBER_MAX);
    return text_of(jwk, name)[0] != '\0' && strlen(text_of(jwk, name)) <= NUMBER_MAX &&
           jws_decode(slice_str(text_of(jwk, name)), out);
}

static EVP_PKEY *build(const char *kind, OSSL_PARAM_BLD *builder)
{
    OSSL_PARAM *params = OSSL_PARAM_BLD_to_param(builder);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, kind, NULL);
    EVP_PKEY *key = NULL;

    if (params == NULL || EVP_PKEY_fromdata_init(context) != 1 ||
        EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, params) != 1) {
        key = NULL;
    }
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(params);
    return key;
}

static EVP_PKEY *rsa_key(struct slice n, struct slice e)
{
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    BIGNUM *modulus = BN_bin2bn(n.ptr, (int)n.len, NULL);
    BIGNUM *exponent = BN_bin2bn(e.ptr, (int)e.len, NULL);
    EVP_PKEY *key = NULL;

    if (OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, modulus) == 1 &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, exponent) == 1) {
        key = build("RSA", builder);
    }
    OSSL_PARAM_BLD_free(builder);
    BN_free(modulus);
    BN_free(exponent);
    return key;
}

/* Encodes the point in uncompressed form: 0x04, x, y. */
static EVP_PKEY *ec_key(const char *curve, struct slice x, struct slice y)
{
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    struct buf point = BUF_INIT(2 * NUMBER_MAX + 1);
    EVP_PKEY *key = NULL;

    buf_append(&point, "\x04", 1);
    buf_append(&point, x.ptr, x.len);
    buf_append(&point, y.ptr, y.len);
    if (x.len == y.len &&
        OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, curve, 0) ==
            1 &&
        OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY,
                                         buf_slice(&point).ptr, buf_len(&point)) == 1) {
        key = build("EC", builder);
    }
    buf_close(&point);
    OSSL_PARAM_BLD_free(builder);
    return key;
}

static EVP_PKEY *key_of(const json_t *jwk)
{
    const char *kind = text_of(jwk, "kty");
    bool is_rsa = strcmp(kind, "RSA") == 0;
    bool is_ec = strcmp(kind, "EC") == 0;
    struct buf a = {0};
    struct buf b = {0};
    EVP_PKEY *key = NULL;

    if (is_rsa && get_number(jwk, "n", &a) && get_number(jwk, "e", &b)) {
        key = rsa_key(buf_slice(&a), buf_slice(&b));
    } else if (is_ec && get_number(jwk, "x", &a) && get_number(jwk, "y", &b)) {
        key = ec_key(text_of(jwk, "crv"), buf_slice(&a), buf_slice(&b));
    } else if (strcmp(text_of(jwk, "crv"), "Ed25519") == 0 && get_number(jwk, "x", &a)) {
        key = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, buf_slice(&a).ptr,
                                          buf_len(&a));
    }
    buf_close(&a);
    buf_close(&b);
    ERR_clear_error();
    return key;
}

static bool is_known_kind(const char *kind, const char *curve)
{
    if (strcmp(kind, "EC") == 0) {
        return strcmp(curve, "P-256") == 0 || strcmp(curve, "P-384") == 0 ||
               strcmp(curve, "P-521") == 0;
    }
    return strcmp(kind, "RSA") == 0 ||
           (strcmp(kind, "OKP") == 0 && strcmp(curve, "Ed25519") == 0);
}

/* Providers also publish keys that are not for signatures, and key types that kvd does
 * not know (RFC 7517, section 5). A key without a type is malformed. */
static bool should_skip(const json_t *jwk)
{
    const char *use = text_of(jwk, "use");
    const char *alg = text_of(jwk, "alg");
    const char *curve = text_of(jwk, "crv");
    const char *kind = text_of(jwk, "kty");
    bool has_kind = kind[0] != '\0' && (curve[0] != '\0' || strcmp(kind, "EC") != 0);

    return (use[0] != '\0' && strcmp(use, "sig") != 0) ||
           (alg[0] != '\0' && jws_find(alg) == NULL) ||
           (has_kind && !is_known_kind(kind, curve));
}

static int add_jwk(struct trusted_keys *keys, const json_t *jwk, const char *path,
                   struct err *err)
{
    const char *id = json_string_value(json_object_get(jwk, "kid"));
    EVP_PKEY *key;

    if (should_skip(jwk)) {
        return 0;
    }
    key = key_of(jwk);
    if (key == NULL) {
        return err_set(err, ERR_INVALID,
                       "%s: the key %.64s is not an RSA, EC or Ed25519 key", path,
                       id != NULL ? id : "without kid");
    }
    return add(keys, key, id, jws_find(text_of(jwk, "alg")), path, err);
}

static int read_jwks(struct trusted_keys *keys, struct slice text, const char *path,
                     struct err *err)
{
    json_error_t json_error;
    json_t *root = json_loadb((const char *)text.ptr, text.len, 0, &json_error);
    const json_t *list = json_object_get(root, "keys");
    int rc = 0;

    if (root == NULL) {
        rc = err_set(err, ERR_INVALID, "%s:%d: no JSON: %s", path, json_error.line,
                     json_error.text);
    } else if (json_object_get(root, "jwks_uri") != NULL) {
        rc = err_set(
            err, ERR_INVALID,
            "%s is a discovery document, not a key set: download the keys from %.200s",
            path, text_of(root, "jwks_uri"));
    } else if (list == NULL && json_object_get(root, "kty") != NULL) {
        rc = add_jwk(keys, root, path, err);
    } else if (!json_is_array(list)) {
        rc = err_set(err, ERR_INVALID,
                     "%s: a JWKS file must have the form {\"keys\": [...]}", path);
    }
    for (size_t i = 0; rc == 0 && i < json_array_size(list); i++) {
        rc = add_jwk(keys, json_array_get(list, i), path, err);
    }
    json_decref(root);
    return rc;
}

/* ---- PEM ---- */

static EVP_PKEY *key_in(const char *label, const unsigned char *bytes, long len)
{
    EVP_PKEY *key = NULL;
    X509 *cert;

    if (strcmp(label, PEM_STRING_PUBLIC) == 0) {
        return d2i_PUBKEY(NULL, &bytes, len);
    }
    if (strcmp(label, PEM_STRING_RSA_PUBLIC) == 0) {
        return d2i_PublicKey(EVP_PKEY_RSA, NULL, &bytes, len);
    }
    if (strcmp(label, PEM_STRING_X509) == 0) {
        cert = d2i_X509(NULL, &bytes, len);
        key = cert != NULL ? X509_get_pubkey(cert) : NULL;
        X509_free(cert);
    }
    return key;
}

static int read_pem(struct trusted_keys *keys, struct slice text, const char *path,
                    struct err *err)
{
    BIO *bio = BIO_new_mem_buf(text.ptr, (int)text.len);
    unsigned char *bytes;
    char *label;
    char *header;
    long len;
    int rc = 0;

    ERR_clear_error();
    while (rc == 0 && PEM_read_bio(bio, &label, &header, &bytes, &len) == 1) {
        EVP_PKEY *key = key_in(label, bytes, len);

        if (strstr(label, "PRIVATE KEY") != NULL) {
            rc = err_set(err, ERR_INVALID,
                         "%s contains a private key: provide only the public key, see "
                         "openssl pkey -pubout",
                         path);
        } else if (key == NULL) {
            rc = err_set(err, ERR_INVALID, "%s: cannot parse its %.40s", path, label);
        } else {
            rc = add(keys, key, NULL, NULL, path, err);
        }
        OPENSSL_free(label);
        OPENSSL_free(header);
        OPENSSL_clear_free(bytes, (size_t)len);
    }
    if (rc == 0 && !pem_text_was_read(text)) {
        rc = err_set(err, ERR_INVALID, "%s contains a damaged or truncated key", path);
    }
    BIO_free(bio);
    ERR_clear_error();
    return rc;
}

/* ---- key sets ---- */

int trusted_keys_parse(struct trusted_keys *keys, struct slice text, const char *name,
                       struct err *err)
{
    size_t before = keys->n;
    size_t blanks = 0;
    bool is_jwks;
    int rc = 0;

    if (text.len >= 3 && memcmp(text.ptr, "\xef\xbb\xbf", 3) == 0) { /* byte order mark */
        text = slice_of(text.ptr + 3, text.len - 3);
    }
    while (blanks < text.len && isspace(text.ptr[blanks])) {
        blanks++;
    }
    is_jwks = blanks < text.len && text.ptr[blanks] == '{';
    if (is_jwks) {
        rc = read_jwks(keys, text, name, err);
    } else if (text.len > 0) {
        rc = read_pem(keys, text, name, err);
    }
    if (rc == 0 && keys->n == before) {
        rc = err_set(err, is_jwks ? ERR_NOT_FOUND : ERR_INVALID,
                     "%s contains no signing key: expected a JWKS file or public keys in "
                     "PEM format",
                     name);
    }
    return rc;
}

int trusted_keys_read(struct trusted_keys *keys, const char *path, struct err *err)
{
    struct buf bytes = BUF_SECRET(LIMIT_JWKS_FILE);
    int rc = small_file_read(path, &bytes, err);

    if (rc == 0) {
        rc = trusted_keys_parse(keys, buf_slice(&bytes), path, err);
    }
    buf_close(&bytes);
    return rc;
}

static bool matches(const struct trusted_key *key, const struct jws_method *method,
                    const char *id)
{
    return jws_takes(method, key->key) &&
           (key->method == NULL || key->method == method) &&
           (id == NULL || key->id == NULL || strcmp(id, key->id) == 0);
}

enum trusted_verdict trusted_keys_check(const struct trusted_keys *keys,
                                        const struct jws_method *method, const char *id,
                                        struct slice token)
{
    enum trusted_verdict verdict = TRUSTED_UNKNOWN;

    for (size_t i = 0; i < keys->n; i++) {
        const struct trusted_key *key = &keys->items[i];
        struct buf payload = BUF_INIT(token.len + 1);

        if (matches(key, method, id)) {
            verdict = jws_check(method, key->key, token, &payload) ? TRUSTED_YES
                                                                   : TRUSTED_FORGED;
        }
        buf_close(&payload);
        if (verdict == TRUSTED_YES) {
            return verdict;
        }
    }
    return verdict;
}
