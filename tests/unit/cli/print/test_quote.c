/* Quoting as etcdctl prints it and as transactions are written. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/limits.h"
#include "cli/print/quote.h"

static void expect_quoted(struct slice bytes, const char *expected)
{
    char *text = quote_text(bytes, SIZE_MAX);

    cr_assert_str_eq(text, expected);
    free(text);
}

Test(quote, text_is_written_as_it_is)
{
    expect_quoted(slice_str("plain ä € 😀"), "\"plain ä € 😀\"");
}

Test(quote, what_is_too_long_is_cut)
{
    char *text = quote_text(slice_str("12345"), 4);

    cr_assert_str_eq(text, "\"1234\"...");
    free(text);
}

Test(quote, what_cannot_be_seen_gets_quotes)
{
    static const char *const texts[][2] = {
        {"", ""},
        {"port \"9090\"", "port \"9090\""},
        {"\x1b[31m", "\"\\x1b[31m\""},
        {"a\nb", "\"a\\nb\""},
        {"\xe2\x80\xae", "\"\\u202e\""},
    };

    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        char *text = quote_unless_plain(slice_str(texts[i][0]));

        cr_assert_str_eq(text, texts[i][1]);
        free(text);
    }
}

Test(quote, lines_stay_lines)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);

    quote_write_lines(out, slice_str("+a\t\"\\\"\r\n-\x1b[2J\xff\n"));
    fclose(out);

    cr_assert_str_eq(text, "+a\t\"\\\"\\r\n-\\x1b[2J\\xff\n");
    free(text);
}

Test(quote, controls_and_quotes_are_escaped)
{
    expect_quoted(slice_of("\a\b\f\n\r\t\v\\\"\0\x7f", 11),
                  "\"\\a\\b\\f\\n\\r\\t\\v\\\\\\\"\\x00\\x7f\"");
}

Test(quote, invisible_characters_are_escaped_by_code_point)
{
    expect_quoted(slice_str("\u00ad \u2028 \U000e0001"),
                  "\"\\u00ad \\u2028 \\U000e0001\"");
}

Test(quote, bytes_that_are_not_utf8_are_escaped_one_by_one)
{
    expect_quoted(slice_of("\xff\xc3(\xe2\x82", 5), "\"\\xff\\xc3(\\xe2\\x82\"");
}

Test(quote, every_byte_string_survives_writing_and_reading)
{
    struct arena arena;
    uint8_t bytes[512];
    struct slice back;
    size_t used;
    char *text;

    for (size_t i = 0; i < sizeof(bytes); i++) {
        bytes[i] = (uint8_t)(i * 7 + i / 256);
    }
    arena_init(&arena, MIB);

    text = quote_text(slice_of(bytes, sizeof(bytes)), SIZE_MAX);

    cr_assert_eq(quote_read(slice_str(text), &arena, &back, &used, NULL), 0);
    cr_assert_eq(used, strlen(text));
    cr_assert(slice_eq(back, slice_of(bytes, sizeof(bytes))));
    free(text);
    arena_close(&arena);
}

Test(quote, reading_stops_behind_the_closing_quote)
{
    struct arena arena;
    struct slice bytes;
    size_t used;

    arena_init(&arena, MIB);

    cr_assert_eq(quote_read(slice_str("\"a\\tb\\x41\\u00e4\\101\") rest"), &arena, &bytes,
                            &used, NULL),
                 0);

    cr_assert(slice_eq(bytes, slice_str("a\tbAäA")));
    cr_assert_eq(used, strlen("\"a\\tb\\x41\\u00e4\\101\""));
    arena_close(&arena);
}

Test(quote, malformed_texts_are_refused)
{
    static const char *const wrong[] = {
        "",         "abc",       "\"abc",     "\"a\\",       "\"\\q\"",
        "\"\\x4\"", "\"\\xg0\"", "\"\\u12\"", "\"\\ud800\"", "\"\\U00110000\""};
    struct arena arena;

    arena_init(&arena, MIB);
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        struct slice bytes;
        size_t used;

        cr_assert_eq(quote_read(slice_str(wrong[i]), &arena, &bytes, &used, NULL),
                     ERR_INVALID, "%s", wrong[i]);
    }
    arena_close(&arena);
}

static size_t decoded_len(const char *text)
{
    uint32_t rune;

    return utf8_decode(slice_str(text), &rune);
}

Test(quote, utf8_is_told_from_other_bytes)
{
    cr_assert_eq(decoded_len("a"), 1);
    cr_assert_eq(decoded_len("ä"), 2);
    cr_assert_eq(decoded_len("€"), 3);
    cr_assert_eq(decoded_len("😀"), 4);
    cr_assert_eq(decoded_len(""), 0);
    cr_assert_eq(decoded_len("\xc0\x80"), 0, "overlong");
    cr_assert_eq(decoded_len("\xe0\x80\x80"), 0, "overlong");
    cr_assert_eq(decoded_len("\xed\xa0\x80"), 0, "surrogate");
    cr_assert_eq(decoded_len("\xf4\x90\x80\x80"), 0, "beyond Unicode");
    cr_assert_eq(decoded_len("\xe2\x82"), 0, "cut");
    cr_assert_eq(decoded_len("\x80"), 0, "stray");
}

Test(quote, plain_text_keeps_what_can_be_seen)
{
    char *text = plain_text(slice_str("\"p\xc3\xa4\" \\ \033[2J\n\xff"), 100);

    cr_assert_str_eq(text, "\"p\xc3\xa4\" \\ \\x1b[2J\\n\\xff");
    free(text);
    text = plain_text(slice_str("abcdef"), 3);
    cr_assert_str_eq(text, "abc...");
    free(text);
}
