/* What a switch changes, and what it must not. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/release/switching.h"

static struct arena arena;
static struct release_pointer items[4];
static struct release_pointers before = {.items = items};
static struct switching plan;
static struct err err;

static void start(void)
{
    arena_init(&arena, MIB);
    layout_name(&before.layout, "/app", &arena);
    before.n = 0;
}

static void stop(void)
{
    arena_close(&arena);
}

TestSuite(switching, .init = start, .fini = stop);

static struct release_name name(const char *id)
{
    return (struct release_name){.id = slice_str(id)};
}

static void runs(const char *who, const char *id)
{
    items[before.n++] = (struct release_pointer){.who = slice_str(who), .name = name(id)};
}

static int to(const char *who, const char *id)
{
    return switching_plan(&plan, &before, slice_str(who), name(id), slice_str(""), &arena,
                          &err);
}

/* "all v1, 10% v2": what runs afterwards. */
static const char *after(void)
{
    static char text[200];
    size_t len = 0;

    text[0] = '\0';
    for (size_t i = 0; i < plan.note.n_after; i++) {
        const struct release_pointer *pointer = &plan.note.after[i];

        len += (size_t)snprintf(
            text + len, sizeof(text) - len, "%s%.*s %.*s", i > 0 ? ", " : "",
            pointer->who.len > 0 ? (int)pointer->who.len : 3,
            pointer->who.len > 0 ? (const char *)pointer->who.ptr : "all",
            (int)pointer->name.id.len, (const char *)pointer->name.id.ptr);
    }
    return text;
}

Test(switching, all_get_what_some_have_tried)
{
    runs("", "v1");
    runs("canary", "v2");
    runs("web-1", "v2");

    cr_assert_eq(to("", "v2"), 0);

    cr_assert_str_eq(after(), "all v2");
    cr_assert_eq(plan.note.n_steps, 1);
}

Test(switching, all_get_nothing_else_while_some_try)
{
    runs("", "v1");
    runs("canary", "v2");

    cr_assert_eq(to("", "v3"), ERR_EXISTS);

    cr_assert_not_null(strstr(err.text, "v2 is being tested on @canary"));
}

Test(switching, there_is_one_percentage)
{
    runs("", "v1");
    runs("10%", "v2");
    runs("eu", "v2");

    cr_assert_eq(to("50%", "v2"), 0);

    cr_assert_str_eq(after(), "50% v2, all v1, eu v2");
}

Test(switching, none_ends_what_some_have)
{
    runs("", "v1");
    runs("eu", "v2");

    cr_assert_eq(to("eu", ""), 0);

    cr_assert_str_eq(after(), "all v1");
    cr_assert_eq(plan.note.steps[0].to.len, 0);
}

Test(switching, back_means_everywhere)
{
    runs("", "v2");
    runs("eu", "v2");
    runs("us", "v1");

    switching_plan_back(&plan, &before, name("v2"), name("v0"), slice_str(""), &arena);

    cr_assert_str_eq(after(), "all v0, us v1");
    cr_assert_eq(plan.note.n_steps, 2);
}

Test(switching, notes_sort_as_they_are_written)
{
    struct release_switch last = {
        .key = slice_str("/app/current.log/29991231T235959Z-ffffffff")};

    before.log = &last;
    before.n_log = 1;
    cr_assert_eq(to("", "v1"), 0);

    cr_assert(
        slice_starts_with(plan.key, slice_str("/app/current.log/30000101T000000Z-")));
}

Test(switching, who_is_a_name_a_label_or_a_percentage)
{
    static const char *const good[] = {"web-1", "eu", "1%", "99%", "b\xc3\xa9ta"};
    static const char *const bad[] = {"", "a/b", "0%", "100%", "x%", "a b", "\x1b", ".x"};

    for (size_t i = 0; i < sizeof(good) / sizeof(*good); i++) {
        cr_assert_eq(switching_check_who(good[i], NULL), 0, "%s", good[i]);
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++) {
        cr_assert_eq(switching_check_who(bad[i], NULL), ERR_INVALID, "%s", bad[i]);
    }
}
