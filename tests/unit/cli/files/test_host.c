/* Which pointer a host follows. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/mem.h"
#include "cli/files/host.h"

static const char *const labels[] = {"canary", "eu"};
static const struct host host = {.name = "web-1", .labels = labels, .n_labels = 2};

static const char *followed(const char *const *who, size_t n)
{
    struct release_pointer items[8] = {0};
    struct release_pointers all = {.items = items, .n = n};
    const struct release_pointer *found;

    for (size_t i = 0; i < n; i++) {
        items[i].who = slice_str(who[i]);
    }
    found = host_pointer(&host, &all);
    return found != NULL ? (const char *)found->who.ptr : NULL;
}

#define FOLLOWED(...)                                                                    \
    followed((const char *const[]){__VA_ARGS__},                                         \
             ARRAY_LEN(((const char *const[]){__VA_ARGS__})))

Test(host, ranks_name_then_labels_then_percentages)
{
    cr_assert_str_eq(FOLLOWED("", "100%", "canary", "eu", "web-1"), "web-1");
    cr_assert_str_eq(FOLLOWED("", "100%", "eu", "canary"), "canary", "as given");
    cr_assert_str_eq(FOLLOWED("", "100%", "eu", "web-2"), "eu");
    cr_assert_str_eq(FOLLOWED("", "100%", "web-2"), "100%");
    cr_assert_str_eq(FOLLOWED("", "0%", "web-2"), "");
    cr_assert_null(FOLLOWED("web-2", "us"));
}

/* printf web-1 | sha256sum: c4719afa..., modulo 100 */
Test(host, the_percentile_depends_only_on_the_name)
{
    char below[8], above[8];
    unsigned at = host_percentile("web-1");

    cr_assert_eq(at, 78);
    snprintf(below, sizeof(below), "%u%%", at);
    snprintf(above, sizeof(above), "%u%%", at + 1);
    cr_assert_str_eq(FOLLOWED("", below), "");
    cr_assert_str_eq(FOLLOWED("", above), above);
    cr_assert_str_eq(FOLLOWED("", "100%", above), above, "the smallest one");
}

Test(host, an_invalid_percentage_is_an_ordinary_word)
{
    static const char *const words[] = {"%", "1000%", "x%", "-5%", "101%", "50"};

    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        cr_assert_str_eq(FOLLOWED("", words[i]), "", "%s", words[i]);
    }
}

Test(host, names_and_labels_are_single_words)
{
    static const char *const wrong[] = {"",    "a/b",  "10%", "a b",
                                        "a@b", "\x1b", ".x",  "a\nb"};

    cr_assert(host_word_valid("web-1.example.org"));
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        cr_assert_not(host_word_valid(wrong[i]), "%zu", i);
    }
}
