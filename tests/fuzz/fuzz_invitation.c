/* Fuzzes the parser of invitation tokens. The input is used as a token's text, and as the
 * contents of a token with a valid length and checksum, which mutation would never find.
 */
#include <openssl/evp.h>

#include "cli/secret.h"
#include "cli/trust/token.h"
#include "node/pki/cert.h"
#include "tests/fuzz/fuzz.h"

#define PREFIX   "kvdt1_"
#define BODY_MAX 1500

static void check_text(struct slice text)
{
    struct token token, again;
    struct err err = {0};
    char *formatted;

    if (token_parse(text, &token, &err) != 0) {
        CHECK(err.code == ERR_INVALID && err.text[0] != '\0');
        return;
    }
    formatted = token_format(&token);
    CHECK(token_parse(slice_str(formatted), &again, NULL) == 0);
    CHECK(again.for_member == token.for_member && again.n_cas == token.n_cas);
    CHECK(strcmp(again.endpoints, token.endpoints) == 0 && token.endpoints[0] != '\0');
    CHECK(memcmp(again.ca_ids, token.ca_ids, sizeof(token.ca_ids)) == 0);
    CHECK(memcmp(again.secret, token.secret, sizeof(token.secret)) == 0);
    secret_redact(formatted);
    CHECK(strcmp(formatted, PREFIX "...") == 0);
    cert_text_free(formatted);
}

static void check_sealed(const uint8_t *body, size_t body_len)
{
    uint8_t bytes[3 + BODY_MAX + 6];
    char text[sizeof(PREFIX) + sizeof(bytes) / 3 * 4] = PREFIX;
    uint8_t hash[KEY_ID_SIZE];
    size_t len = 3 + body_len + 6;

    bytes[0] = (uint8_t)(len >> 8);
    bytes[1] = (uint8_t)len;
    cert_hash(slice_of(bytes, 2), hash);
    bytes[2] = hash[0];
    memcpy(bytes + 3, body, body_len);
    cert_hash(slice_of(bytes, len - 6), hash);
    memcpy(bytes + len - 6, hash, 6);
    EVP_EncodeBlock((uint8_t *)text + strlen(PREFIX), bytes, (int)len);
    for (char *c = text; (c = strpbrk(c, "+/")) != NULL;) {
        *c = *c == '+' ? '-' : '_';
    }
    check_text(slice_str(text));
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    check_text(slice_of(bytes, len));
    if (len > 0 && len <= BODY_MAX) {
        check_sealed(bytes, len / 3 * 3);
    }
    return 0;
}
