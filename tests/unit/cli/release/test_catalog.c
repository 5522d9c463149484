/* How releases are named, and which were rolled back. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/release/catalog.h"

static struct arena arena;
static struct release_info items[3];
static struct catalog catalog = {.items = items};
static struct err err;

static void have(const char *id, const char *sum)
{
    items[catalog.n++] =
        (struct release_info){.id = slice_str(id), .manifest.sum = slice_str(sum)};
}

static void start(void)
{
    arena_init(&arena, MIB);
    layout_name(&catalog.pointers.layout, "/app", &arena);
    have("20261218T170511Z-1a2b3c4d", "beef01");
    have("20261218T170512Z-5e6f7a8b", "beef02");
    have("v1", "c0ffee");
}

static void stop(void)
{
    arena_close(&arena);
}

TestSuite(catalog, .init = start, .fini = stop);

static const struct release_info *found(const char *name)
{
    const struct release_info *info = NULL;

    err = (struct err){0};
    return catalog_find(&catalog, name, &info, &err) == 0 ? info : NULL;
}

Test(catalog, a_unique_prefix_finds_a_release)
{
    cr_assert_eq(found("v1"), &items[2]);
    cr_assert_eq(found("v"), &items[2]);
    cr_assert_eq(found("5e6"), &items[1]);
    cr_assert_eq(found("20261218T170511"), &items[0]);
    cr_assert_eq(found("beef02"), &items[1]);
    cr_assert_null(found("c0f"), "too short for a sum");
    cr_assert_null(found("v12"));
    cr_assert_null(found(""));
}

Test(catalog, an_ambiguous_prefix_is_rejected)
{
    cr_assert_null(found("2026"));
    cr_assert_not_null(
        strstr(err.text, "is ambiguous: it matches 20261218T170511Z-1a2b3c4d, 2026"));
}

Test(catalog, current_resolves_through_the_pointer)
{
    cr_assert_null(found("current"));
    catalog.pointers.layout.pointer = slice_str("/app/releases/v1/");
    cr_assert_eq(found("current"), &items[2]);
}

Test(catalog, a_switch_clears_the_rolled_back_state)
{
    struct release_step again = {.to = slice_str("v2")};
    struct release_switch log[] = {
        {.steps = &again, .n_steps = 1},
        {.back.id = slice_str("v2")},
        {.back.id = slice_str("v3")},
    };
    struct release_pointers pointers = {.log = log, .n_log = 3};

    cr_assert_null(catalog_find_rollback(&pointers, slice_str("v2")));
    cr_assert_eq(catalog_find_rollback(&pointers, slice_str("v3")), &log[2]);
    cr_assert_null(catalog_find_rollback(&pointers, slice_str("v4")));
}
