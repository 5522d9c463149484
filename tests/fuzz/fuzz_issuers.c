/* Fuzzes the untrusted input of --token-issuers: arbitrary tokens, arbitrary claims with
 * a valid signature (which must yield a user or a rejection), key files, and tokens
 * given as their plain parts. The first byte selects the kind. */
#include <openssl/pem.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/auth/issuers.h"
#include "node/auth/jws.h"
#include "node/auth/trusted_keys.h"
#include "tests/fuzz/fuzz_jws.h"

#define NOW_S 1700000000

static EVP_PKEY *key;
static struct issuers *issuers;

static int new_file(char *path, struct slice text)
{
    int fd = mkstemp(path);

    CHECK(fd >= 0);
    CHECK(write(fd, text.ptr, text.len) == (ssize_t)text.len);
    return fd;
}

static void write_public(FILE *file, EVP_PKEY *pair)
{
    CHECK(PEM_write_PUBKEY(file, pair) == 1);
    EVP_PKEY_free(pair);
}

static void open_issuers(void)
{
    static char key_path[] = "/tmp/fuzz-issuers-key-XXXXXX";
    static char path[] = "/tmp/fuzz-issuers-XXXXXX";
    char text[512];
    FILE *file = fdopen(new_file(key_path, slice_str("")), "w");

    key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    CHECK(file != NULL && PEM_write_PUBKEY(file, key) == 1);
    write_public(file, EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256"));
    write_public(file, EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)2048));
    CHECK(fclose(file) == 0);
    snprintf(text, sizeof(text),
             "- issuer: a\n  audience: b\n  keys: %s\n  user: c.d\n  prefix: p\n"
             "  users: [{claim: e, value: 'f*', user: root}]\n",
             key_path);
    close(new_file(path, slice_str(text)));
    CHECK(issuers_read(&issuers, path, NULL) == 0);
    unlink(path);
    unlink(key_path);
}

static void check(const char *token)
{
    struct issuers_claims claims = {0};

    if (issuers_check(issuers, token, NOW_S, &claims) == API_OK) {
        CHECK(claims.ends_s > NOW_S);
        CHECK(claims.user[0] == 'p' || strcmp(claims.user, "root") == 0);
    }
}

static void raw(struct slice bytes)
{
    char *text = mem_zero(bytes.len + 1);

    memcpy(text, bytes.ptr, bytes.len);
    check(text);
    free(text);
}

static void signed_claims(struct slice bytes)
{
    struct buf token = BUF_INIT(4 * bytes.len + 4096);

    CHECK(jws_sign(jws_find("EdDSA"), key, bytes, &token));
    CHECK(buf_append(&token, "", 1) == 0);
    check((const char *)buf_slice(&token).ptr);
    buf_close(&token);
}

static void plain_parts(struct slice bytes)
{
    char *token = fuzz_jws(bytes);

    check(token);
    free(token);
}

static void key_file(struct slice bytes)
{
    char path[] = "/tmp/fuzz-issuers-jwks-XXXXXX";
    struct trusted_keys keys = {0};

    close(new_file(path, bytes));
    if (trusted_keys_read(&keys, path, NULL) == 0) {
        CHECK(keys.n > 0 && keys.n <= TRUSTED_KEYS_MAX);
    }
    trusted_keys_close(&keys);
    unlink(path);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static void (*const targets[])(struct slice bytes) = {raw, signed_claims, key_file,
                                                          plain_parts};
    struct fuzz in = fuzz_of(bytes, len);
    struct slice first = fuzz_bytes(&in, 1);

    if (issuers == NULL) {
        open_issuers();
    }
    if (first.len > 0 && in.left.len > 0) {
        targets[first.ptr[0] % ARRAY_LEN(targets)](in.left);
    }
    return 0;
}
