/* The environment variable that lists the locks held around a command. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "cli/run/outer_locks.h"

static struct outer_locks outer;
static struct arena arena;

static void start(void)
{
    arena_init(&arena, 1 << 20);
}

static void stop(void)
{
    arena_close(&arena);
}

TestSuite(outer_locks, .init = start, .fini = stop);

static size_t read_from(const char *text)
{
    setenv("KVD_LOCK_LEASES", text, 1);
    outer_locks_read(&outer);
    return outer.n;
}

Test(outer_locks, the_variable_round_trips_innermost_first)
{
    struct outer_lock first = {0xfedcba9876543210, 0x12};
    struct outer_lock second = {1, INT64_MIN};
    const char *text;

    unsetenv("KVD_LOCK_LEASES");
    outer_locks_read(&outer);
    cr_assert_eq(outer.n, 0);
    text = outer_locks_variable(&outer, first, &arena);
    cr_assert_eq(read_from(strchr(text, '=') + 1), 1);
    text = outer_locks_variable(&outer, second, &arena);
    cr_assert_eq(read_from(strchr(text, '=') + 1), 2);
    cr_assert(outer.items[0].cluster == 1 && outer.items[0].lease == INT64_MIN);
    cr_assert(outer.items[1].cluster == first.cluster && outer.items[1].lease == 0x12);
    text = outer_locks_variable(&outer, first, &arena);
    cr_assert_eq(read_from(strchr(text, '=') + 1), 2, "a lease is named once");
}

Test(outer_locks, deep_nesting_drops_the_outermost)
{
    outer.n = 0;
    for (int64_t i = 1; i <= 3 * OUTER_LOCKS_MAX; i++) {
        struct outer_lock one = {7, i};

        read_from(strchr(outer_locks_variable(&outer, one, &arena), '=') + 1);
    }
    cr_assert_eq(outer.n, OUTER_LOCKS_MAX);
    cr_assert_eq(outer.items[0].lease, 3 * OUTER_LOCKS_MAX);
}

Test(outer_locks, a_malformed_list_is_empty)
{
    static const char *const wrong[] = {"",   "x",   "1",    "1/",
                                        "/1", "1/0", "1/2;", "1/2,zz"};

    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        cr_assert_eq(read_from(wrong[i]), 0, "%s", wrong[i]);
    }
}
