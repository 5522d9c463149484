/* Key files as providers publish them: which keys are accepted, skipped and rejected.
 * tests/cluster/security/test_issuers.py covers tokens signed with them. */
#include "node/auth/trusted_keys.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

/* RFC 8037, appendix A.2, and RFC 7517, appendix A.1. */
#define ED25519                                                                          \
    "\"kty\":\"OKP\",\"crv\":\"Ed25519\","                                               \
    "\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\""
#define P256                                                                             \
    "\"kty\":\"EC\",\"crv\":\"P-256\","                                                  \
    "\"x\":\"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4\","                             \
    "\"y\":\"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM\""

static int read_text(const char *text, struct trusted_keys *keys, struct err *err)
{
    char path[] = "/tmp/kvd-keys-XXXXXX";
    int fd = mkstemp(path);
    int rc;

    cr_assert_geq(fd, 0);
    cr_assert_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    close(fd);
    rc = trusted_keys_read(keys, path, err);
    unlink(path);
    return rc;
}

Test(trusted_keys, only_signing_keys_are_loaded)
{
    static const struct {
        const char *text;
        size_t n;
    } files[] = {
        {"{\"keys\":[{" ED25519 "},{\"kid\":\"a\"," P256 "}]}", 2},
        {"\xef\xbb\xbf \r\n{" ED25519 "}", 1},
        {"{\"keys\":[{" ED25519 "},{\"use\":\"enc\"," P256 "}]}", 1},
        {"{\"keys\":[{" ED25519 "},{\"alg\":\"RSA-OAEP\",\"kty\":\"RSA\"}]}", 1},
        {"{\"keys\":[{" ED25519 "},{\"kty\":\"NEW\",\"kid\":\"n\"}]}", 1},
        {"{\"keys\":[{" ED25519 "},{\"kty\":\"EC\",\"crv\":\"BP-256\"}]}", 1},
        {"{\"keys\":[{" ED25519 "},{\"kty\":\"oct\",\"k\":\"AAAA\"}]}", 1},
        {"{\"keys\":[{" ED25519 "},{\"kty\":\"OKP\",\"crv\":\"X25519\",\"x\":\"AA\"}]}",
         1},
    };

    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        struct trusted_keys keys = {0};
        struct err err = {0};

        cr_expect_eq(read_text(files[i].text, &keys, &err), 0, "%s", err.text);
        cr_expect_eq(keys.n, files[i].n, "%s: %zu", files[i].text, keys.n);
        trusted_keys_close(&keys);
    }
}

Test(trusted_keys, errors_name_the_problem)
{
    static const struct {
        const char *text;
        const char *why;
    } files[] = {
        {"", "no signing key"},
        {"{\"keys\":[]}", "no signing key"},
        {"{\"keys\":[{\"kty\":\"oct\",\"k\":\"AAAA\"}]}", "no signing key"},
        {"{\"keys\":", "no JSON"},
        {"{\"issuer\":\"a\"}", "a JWKS file must have the form"},
        {"{\"issuer\":\"a\",\"jwks_uri\":\"https://x/keys\"}",
         "download the keys from https://x/keys"},
        {"{\"keys\":[{\"kid\":\"a\",\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"AA\",\"y\":"
         "\"AA\"}]}",
         "the key a is not an RSA, EC or Ed25519 key"},
        {"{\"keys\":[{\"kty\":\"RSA\",\"n\":\"AQAB\",\"e\":\"AQAB\"}]}", "too short"},
        {"-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n",
         "cannot parse its PUBLIC KEY"},
    };

    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        struct trusted_keys keys = {0};
        struct err err = {0};

        cr_expect_neq(read_text(files[i].text, &keys, &err), 0, "%s", files[i].text);
        cr_expect_not_null(strstr(err.text, files[i].why), "%s", err.text);
        trusted_keys_close(&keys);
    }
}
