#include "cli/trust/token.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/secret.h"
#include "node/pki/cert.h"

static struct token sample(size_t n_cas, size_t endpoint_bytes)
{
    struct token token = {.for_member = n_cas == 1, .n_cas = n_cas};
    uint8_t id[KEY_ID_SIZE];

    memset(token.ca_ids, 0xfb, n_cas * KEY_ID_SIZE);
    memset(token.endpoints, 'e', endpoint_bytes);
    cr_assert_eq(token_new_secret(&token, id, NULL), 0);
    return token;
}

static void assert_parses_as(const char *text, const struct token *expected)
{
    struct token token;
    struct err err;

    cr_assert_eq(token_parse(slice_str(text), &token, &err), 0, "%s", err.text);
    cr_assert(token.for_member == expected->for_member && token.n_cas == expected->n_cas);
    cr_assert_str_eq(token.endpoints, expected->endpoints);
    cr_assert_arr_eq(token.ca_ids, expected->ca_ids, sizeof(token.ca_ids));
    cr_assert_arr_eq(token.secret, expected->secret, sizeof(token.secret));
}

static void assert_fails(struct slice text, const char *cause)
{
    struct token token;
    struct err err;

    cr_assert_eq(token_parse(text, &token, &err), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, cause), "%s", err.text);
}

Test(invitation, every_length_survives_formatting)
{
    for (size_t len = 1; len < TOKEN_ENDPOINTS_MAX; len++) {
        for (size_t n_cas = 1; n_cas <= 2; n_cas++) {
            struct token token = sample(n_cas, len);
            char *text = token_format(&token);

            cr_assert_null(strpbrk(text, "+/= "));
            assert_parses_as(text, &token);
            cert_text_free(text);
        }
    }
}

Test(invitation, the_format_is_stable)
{
    struct token token = {
        .for_member = true, .n_cas = 1, .endpoints = "https://192.0.2.1:2379"};

    memset(token.ca_ids[0], 'c', KEY_ID_SIZE);
    memset(token.secret, 's', TOKEN_SECRET_SIZE);
    assert_parses_as("kvdt1_AGD2AWNjY2NjY2NjY2NjY2NjY2NjY2NjY2NjY2NjY2Nj"
                     "Y2Njc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3Nzc3NodH"
                     "RwczovLzE5Mi4wLjIuMToyMzc5iXU02szZ",
                     &token);
}

Test(invitation, text_around_a_token_is_ignored)
{
    static const char *const around[][2] = {
        {"  \t", "\r\n\r\n"},   {"\xef\xbb\xbf", "\n"},
        {"\"", "\""},           {"m2$ sudo kvd join '", "' --name m2\n"},
        {"kvctl login ", " x"},
    };
    struct token token = sample(1, 22);
    char *text = token_format(&token);
    char *wrapped = mem_printf("%.80s\r\n  %s", text, text + 80);

    for (size_t i = 0; i < ARRAY_LEN(around); i++) {
        char *line = mem_printf("%s%s%s", around[i][0], text, around[i][1]);

        assert_parses_as(line, &token);
        free(line);
    }
    assert_parses_as(wrapped, &token);
    free(wrapped);
    cert_text_free(text);
}

Test(invitation, each_kind_of_damage_is_named)
{
    struct token token = sample(2, 40);
    char *text = token_format(&token);
    char *longer = mem_printf("%sA", text);
    char *twice = mem_printf("%s\n%s\n", text, text);

    for (size_t at = strlen("kvdt1_"); at < strlen(text); at++) {
        char right = text[at];

        assert_fails(slice_of(text, at), "truncated");
        text[at] = right == 'A' ? 'B' : 'A';
        assert_fails(slice_str(text), "mistyped");
        text[at] = right;
    }
    assert_fails(slice_str(longer), "mistyped");
    assert_fails(slice_str(twice), "more than one");
    assert_fails(slice_str(text + 1), "not a token");
    assert_fails(slice_str(""), "not a token");
    text[4] = '2';
    assert_fails(slice_str(text), "newer version");
    free(twice);
    free(longer);
    cert_text_free(text);
}

Test(invitation, no_message_quotes_a_token)
{
    struct token token = sample(1, 22);
    char *text = token_format(&token);
    char *message = mem_printf("a \"%s\" b %s", text, text);
    struct err err;

    secret_redact(message);
    cr_assert_str_eq(message, "a \"kvdt1_...\" b kvdt1_...");
    text[strlen(text) - 1] = '.';
    for (size_t lost = 0; lost < 20; lost++) {
        cr_assert_eq(token_read(text + lost, &token, &err), ERR_INVALID);
        cr_assert_null(strstr(err.text, text + 40));
    }
    free(message);
    cert_text_free(text);
}
