/* Mapping a valid token's claims to a user. tests/cluster/security/test_issuers.py
 * covers loading and rotating keys, and the errors that clients see. */
#include "node/auth/issuers.h"

#include <criterion/criterion.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "node/auth/jws.h"

#define NOW_S 1700000000

static char folder[] = "/tmp/kvd-issuers-XXXXXX";
static char file_path[64];
static char key_path[64];
static EVP_PKEY *key;
static struct issuers *issuers;

static void write_file(const char *rules)
{
    FILE *file = fopen(file_path, "w");

    fprintf(file, "- issuer: us\n  audience: kvd\n  keys: key\n%s", rules);
    fclose(file);
}

static void setup(void)
{
    FILE *file;

    cr_assert_not_null(mkdtemp(folder));
    snprintf(file_path, sizeof(file_path), "%s/issuers", folder);
    snprintf(key_path, sizeof(key_path), "%s/key", folder);
    key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    file = fopen(key_path, "w");
    PEM_write_PUBKEY(file, key);
    fclose(file);
}

static void teardown(void)
{
    issuers_close(issuers);
    EVP_PKEY_free(key);
    unlink(file_path);
    unlink(key_path);
    rmdir(folder);
}

TestSuite(issuers, .init = setup, .fini = teardown);

static void read_with(const char *rules)
{
    struct err err = {0};

    issuers_close(issuers);
    issuers = NULL;
    write_file(rules);
    cr_assert_eq(issuers_read(&issuers, file_path, &err), 0, "%s", err.text);
}

/* The claims are appended to the standard ones. */
static enum api_status check(const char *claims, struct issuers_claims *out)
{
    struct buf token = BUF_INIT(4096);
    char text[512];
    enum api_status status;

    snprintf(text, sizeof(text), "{\"iss\":\"us\",\"aud\":\"kvd\",\"exp\":%d%s%s}",
             NOW_S + 60, claims[0] != '\0' ? "," : "", claims);
    cr_assert(jws_sign(jws_find("EdDSA"), key, slice_str(text), &token));
    buf_append(&token, "", 1);
    status = issuers_check(issuers, (const char *)buf_slice(&token).ptr, NOW_S, out);
    buf_close(&token);
    return status;
}

static void is_user(const char *claims, const char *user)
{
    struct issuers_claims found = {0};

    cr_expect_eq(check(claims, &found), API_OK, "%s", claims);
    cr_expect_str_eq(found.user, user, "%s", claims);
}

static void is_rejected(const char *claims)
{
    struct issuers_claims found = {0};

    cr_expect_eq(check(claims, &found), API_TOKEN_USER, "%s makes %s", claims,
                 found.user);
}

Test(issuers, a_claim_gives_the_user_name)
{
    read_with("  user: a.b\n  prefix: 'us:'\n");
    is_user("\"a.b\":\"x\"", "us:x");
    is_user("\"a\":{\"b\":\"x\"}", "us:x");
    is_user("\"a.b\":\"root\"", "us:root");
    is_rejected("\"a\":\"x\"");
    is_rejected("\"a\":{\"b\":[\"x\"]}");
    is_rejected("");
}

Test(issuers, a_claimed_name_never_maps_to_root)
{
    read_with("  user: name\n  users: [{claim: groups, value: admins, user: root}]\n");
    is_rejected("\"name\":\"root\"");
    is_user("\"name\":\"x\",\"groups\":[\"a\",\"admins\"]", "root");
    is_user("\"name\":\"x\",\"groups\":[\"admins2\"]", "x");
}

Test(issuers, an_overlong_name_is_rejected)
{
    char claims[400] = "\"name\":\"";

    memset(claims + strlen(claims), 'x', 300);
    strcat(claims, "\"");
    read_with("  user: name\n");
    is_rejected(claims);
}

Test(issuers, an_unverified_address_is_rejected)
{
    read_with("  user: email\n");
    is_user("\"email\":\"x@y\",\"email_verified\":true", "x@y");
    is_user("\"email\":\"x@y\"", "x@y");
    is_rejected("\"email\":\"x@y\",\"email_verified\":false");
}

Test(issuers, only_true_marks_a_claim_as_verified)
{
    read_with("  user: email\n");
    is_user("\"email\":\"x@y\",\"email_verified\":\"true\"", "x@y");
    is_rejected("\"email\":\"x@y\",\"email_verified\":\"false\"");
    is_rejected("\"email\":\"x@y\",\"email_verified\":0");
    is_rejected("\"email\":\"x@y\",\"email_verified\":null");
    is_rejected("\"email\":\"x@y\",\"email_verified\":[true]");
}

Test(issuers, no_rule_matches_an_unverified_claim)
{
    read_with("  users:\n"
              "    - {claim: email, value: 'x@*', user: mail}\n"
              "    - {claim: phone_number, value: '1', user: phone}\n"
              "    - {claim: profile.email, value: x@y, user: inner}\n"
              "    - {claim: sub, value: s, user: other}\n");
    is_user("\"email\":\"x@y\",\"email_verified\":true", "mail");
    is_user("\"email\":\"x@y\"", "mail");
    is_rejected("\"email\":\"x@y\",\"email_verified\":false");
    is_user("\"email\":\"x@y\",\"email_verified\":false,\"sub\":\"s\"", "other");
    is_user("\"phone_number\":\"1\",\"phone_number_verified\":true", "phone");
    is_rejected("\"phone_number\":\"1\",\"phone_number_verified\":false");
    is_user("\"profile\":{\"email\":\"x@y\",\"email_verified\":true}", "inner");
    is_rejected("\"profile\":{\"email\":\"x@y\",\"email_verified\":false}");
}

Test(issuers, root_requires_an_address_that_is_marked_as_verified)
{
    read_with("  users:\n"
              "    - {claim: email, value: x@y, user: root}\n"
              "    - {claim: 'https://a.example/email', value: x@y, user: root}\n");
    is_user("\"email\":\"x@y\",\"email_verified\":true", "root");
    is_rejected("\"email\":\"x@y\",\"email_verified\":false");
    is_rejected("\"email\":\"x@y\"");
    is_rejected("\"https://a.example/email\":\"x@y\"");
}

Test(issuers, the_first_matching_rule_applies)
{
    read_with("  users:\n"
              "    - {claim: kubernetes.io.namespace, value: shop, user: shop}\n"
              "    - {claim: sub, value: 'system:*', user: pods}\n"
              "    - {claim: admin, value: 'true', user: root}\n");
    is_user("\"sub\":\"system:a\",\"kubernetes.io\":{\"namespace\":\"shop\"}", "shop");
    is_user("\"sub\":\"system:a\",\"kubernetes.io\":{\"namespace\":\"shops\"}", "pods");
    is_user("\"admin\":true", "root");
    is_rejected("\"sub\":\"a system:\",\"admin\":1");
}
