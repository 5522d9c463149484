#include <criterion/criterion.h>
#include <stdio.h>

#include "cli/mirror/lock_queues.h"

static struct lines lines;

static void start(void)
{
    lines_open(&lines);
}

static void stop(void)
{
    lines_close(&lines);
}

TestSuite(mirror_lines, .init = start, .fini = stop);

/* Names are LOCK/..., a letter for the lock. */
static void add(const char *name, int64_t made, int64_t made_there)
{
    lines_add(&lines, &(struct line_key){.change = {.key = slice_str(name)},
                                         .line = slice_of(name, 1),
                                         .made = made,
                                         .made_there = made_there,
                                         .same = true});
}

/* The names that must be written, in their order; those made anew in brackets. */
static const char *plan(void)
{
    static char text[100];
    size_t len = 0;

    lines_plan(&lines);
    text[0] = '\0';
    for (size_t i = 0; i < lines.n; i++) {
        const struct line_key *key = &lines.keys[i];

        if (line_key_differs(key)) {
            len += (size_t)snprintf(
                text + len, sizeof(text) - len, key->anew ? "(%.*s)" : "%.*s ",
                (int)key->change.key.len, (const char *)key->change.key.ptr);
        }
    }
    return text;
}

Test(mirror_lines, who_came_first_is_written_first)
{
    add("a/1", 30, 0);
    add("a/2", 10, 0);
    add("b/1", 20, 0);
    cr_assert_str_eq(plan(), "a/2 b/1 a/1 ");
}

Test(mirror_lines, a_line_in_order_stays)
{
    add("a/1", 30, 7);
    add("a/2", 10, 5);
    add("b/1", 20, 1);
    cr_assert_str_eq(plan(), "");
}

Test(mirror_lines, behind_a_wrong_place_all_are_made_anew)
{
    add("a/1", 10, 7);
    add("a/2", 20, 5); /* it left and came back */
    add("a/3", 30, 9);
    add("b/1", 20, 1);
    cr_assert_str_eq(plan(), "(a/2)(a/3)");
}

Test(mirror_lines, who_was_missing_comes_before_those_behind_him)
{
    add("a/1", 10, 0);
    add("a/2", 20, 5);
    cr_assert_str_eq(plan(), "a/1 (a/2)");
}

Test(mirror_lines, none_is_no_line)
{
    cr_assert_str_eq(plan(), "");
}
