#include "node/io/io_load.h"

#include <criterion/criterion.h>

#define MS UINT64_C(1000000)

static struct io_load load;
static struct io_sample sample;

/* Runs a steady load for so many milliseconds. */
static bool threads_after(int ms, uint64_t percent, uint64_t calls_per_ms, bool overlap)
{
    for (int i = 0; i < ms; i++) {
        sample.now_ns += MS;
        sample.work_ns += MS * percent / 100;
        sample.n_calls += calls_per_ms;
        sample.n_overlapping += overlap ? calls_per_ms : 0;
        if (io_load_is_due(&load, sample.now_ns)) {
            io_load_judge(&load, sample);
        }
    }
    return load.wants_threads;
}

Test(io_load, light_load_is_served_inline)
{
    cr_assert_not(threads_after(1000, 5, 2, true));
}

Test(io_load, a_lone_client_is_served_inline_however_busy)
{
    cr_assert_not(threads_after(1000, 60, 15, false));
    cr_assert(threads_after(50, 60, 15, true));
    cr_assert_not(threads_after(500, 60, 15, false));
}

Test(io_load, work_without_small_calls_goes_to_the_threads)
{
    cr_assert(threads_after(50, 90, 0, false));  /* handshakes, or watch events */
    cr_assert(threads_after(500, 90, 1, false)); /* and one client beside them */
}

Test(io_load, a_load_between_the_thresholds_changes_nothing)
{
    cr_assert_not(threads_after(1000, 15, 5, true));
    cr_assert(threads_after(50, 40, 15, true));
    cr_assert(threads_after(1000, 15, 5, true));
    cr_assert_not(threads_after(500, 5, 2, true));
}
