#include "cli/setup/config_text.h"

#include <criterion/criterion.h>

Test(config_text, a_value_loses_its_quotes_and_comment)
{
    static const char *const cases[][2] = {
        {"dir: /a b  # c\n", "/a b"},  {"dir: \"/a: #\\\"\" # c\n", "/a: #\""},
        {"dir: '/a #b'\r\n", "/a #b"}, {"dir: 'it''s'\n", ""},
        {"#dir: /a\ndir: /b", "/b"},   {"dirs: /a\nx:\n  dir: /b\n", ""},
    };
    struct arena arena = {.max = 1 << 20};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_expect_str_eq(config_text_value(cases[i][0], "dir", &arena), cases[i][1]);
    }
    arena_close(&arena);
}

Test(config_text, a_copy_changes_only_that_option)
{
    static const char *const cases[][3] = {
        {"a: 1\nlist:\n  - x\n\n# y\n- z\n\n# b\nb: 2\n", "list: new\nc: 3\n",
         "a: 1\nlist: new\n\n# b\nb: 2\n"},
        {"list: [\n  x\n]\nb: 2\n", "list:\n  - y\n", "list:\n  - y\nb: 2\n"},
        {"a: 1", "list: new\n", "a: 1\nlist: new\n"},
        {"list: x\na: 1\n", "c: 3\n", "a: 1\n"},
    };
    struct arena arena = {.max = 1 << 20};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_expect_str_eq(config_text_copy(cases[i][0], cases[i][1], "list", &arena),
                         cases[i][2]);
    }
    arena_close(&arena);
}
