/* Which keys under a prefix belong to an import. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/limits.h"
#include "cli/release/ownership.h"

static struct arena arena;
static struct layout layout;
static struct tree_file files[4];
static struct tree tree = {.files = files};

static void start(void)
{
    arena_init(&arena, MIB);
    layout_name(&layout, "/n", &arena);
}

static void stop(void)
{
    arena_close(&arena);
}

TestSuite(owned, .init = start, .fini = stop);

/* Returns the owned ranges after seeing these keys, as text; "+" is a zero byte. */
static const char *ranges_after(const char *const *keys)
{
    static char text[500];
    struct owned owned;
    size_t len = 0;

    owned_begin(&owned, &layout, &tree, &arena);
    for (; *keys != NULL; keys++) {
        owned_add_key(&owned, slice_str(*keys));
    }
    owned_end(&owned);
    text[0] = '\0';
    for (size_t i = 0; i < owned.ranges.n; i++) {
        const struct owned_range *range = &owned.ranges.items[i];
        bool zero = range->from.ptr[range->from.len - 1] == 0;

        len += (size_t)snprintf(text + len, sizeof(text) - len, "%s%.*s%s to %.*s",
                                i > 0 ? ", " : "", (int)range->from.len - zero,
                                (const char *)range->from.ptr, zero ? "+" : "",
                                (int)range->to.len, (const char *)range->to.ptr);
    }
    return text;
}

#define RANGES(...) ranges_after((const char *const[]){__VA_ARGS__, NULL})

Test(owned, a_prefix_without_releases_is_fully_owned)
{
    cr_assert_str_eq(RANGES("/n/a", "/n/current", "/n/eu/current", "/n/releases/v1.md"),
                     "/n/ to /n0");
}

Test(owned, releases_and_pointers_are_excluded)
{
    cr_assert_str_eq(RANGES("/n/a", "/n/releases/r1/a", "/n/releases/r2/a"),
                     "/n/ to /n/current, /n/current+ to /n/current.log/, "
                     "/n/current.log0 to /n/current@, /n/currentA to /n/releases/, "
                     "/n/releases0 to /n0");
}

Test(owned, a_nested_prefix_with_releases_is_excluded)
{
    cr_assert_str_eq(RANGES("/n/eu-1/releases/r1/a", "/n/eu/x/releases/r1/a",
                            "/n/eu/releases/r1/a", "/n/eu/releases/r2/a"),
                     "/n/ to /n/eu-1.hosts/, /n/eu-1.hosts0 to /n/eu-1/, "
                     "/n/eu-10 to /n/eu.hosts/, /n/eu.hosts0 to /n/eu/, "
                     "/n/eu0 to /n0");
}

Test(owned, files_of_a_nested_prefix_are_owned_but_not_its_releases)
{
    files[0] = (struct tree_file){.path = "eu/a"};
    tree.n = 1;

    cr_assert_str_eq(RANGES("/n/eu/releases/r1/a"),
                     "/n/ to /n/eu.hosts/, /n/eu.hosts0 to /n/eu/current, "
                     "/n/eu/current+ to /n/eu/current.log/, "
                     "/n/eu/current.log0 to /n/eu/current@, "
                     "/n/eu/currentA to /n/eu/releases/, /n/eu/releases0 to /n0");
}

Test(owned, a_directory_may_have_files_that_look_like_releases)
{
    files[0] = (struct tree_file){.path = "eu/releases/2024/notes"};
    tree.n = 1;

    cr_assert_str_eq(RANGES("/n/eu/releases/2023/notes"), "/n/ to /n0");
}
