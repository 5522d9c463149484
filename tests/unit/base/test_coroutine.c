#include "base/coroutine.h"

#include <criterion/criterion.h>

struct counter {
    struct coroutine *coroutine;
    int depth;
    int sum;
};

/* Yields at each level, on the way down and up. */
static int count(struct counter *counter, int depth)
{
    volatile char room[1000] = {0};
    int below;

    coroutine_yield(counter->coroutine);
    counter->depth = depth;
    below = depth > 0 ? count(counter, depth - 1) : 0;
    coroutine_yield(counter->coroutine);
    counter->depth = depth;
    return below + depth + room[depth];
}

static void run(void *owner)
{
    struct counter *counter = owner;

    counter->sum = count(counter, 100);
}

Test(coroutine, resumes_where_it_yielded)
{
    struct counter one = {.coroutine = coroutine_open(1 << 20)};
    struct counter other = {.coroutine = coroutine_open(1 << 20)};

    for (int round = 0; round < 3; round++) {
        cr_assert_not(coroutine_run(one.coroutine, run, &one));
        cr_assert_not(coroutine_run(other.coroutine, run, &other));
        for (int i = 100; i > 0; i--) {
            cr_assert_not(coroutine_resume(one.coroutine));
            cr_assert_eq(one.depth, i);
        }
        for (int i = 0; i <= 100; i++) {
            cr_assert_not(coroutine_resume(one.coroutine));
            cr_assert_not(coroutine_resume(other.coroutine));
            cr_assert_eq(other.depth, 100 - i);
        }
        while (!coroutine_resume(other.coroutine)) {
        }
        cr_assert(coroutine_resume(one.coroutine));
        cr_assert_eq(one.sum, 5050);
        cr_assert_eq(other.sum, 5050);
        one.sum = other.sum = 0;
    }
    coroutine_close(one.coroutine);
    coroutine_close(other.coroutine);
}

static void nothing(void *owner)
{
    (*(int *)owner)++;
}

Test(coroutine, a_stack_that_cannot_be_mapped_is_reported)
{
    cr_expect_null(coroutine_open((size_t)1 << (8 * sizeof(size_t) - 3)));
}

Test(coroutine, may_return_without_yielding)
{
    struct coroutine *coroutine = coroutine_open(1 << 20);
    int n = 0;

    cr_expect(coroutine_run(coroutine, nothing, &n));
    cr_expect(coroutine_run(coroutine, nothing, &n));
    cr_expect_eq(n, 2);
    coroutine_close(coroutine);
}
