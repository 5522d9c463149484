/* The tally against exact counts. */
#include "node/metrics/tally.h"

#include <criterion/criterion.h>

#include "tests/unit/kv/draw.h"

#define N_NAMES 20000

static struct tally tally;
static struct tally_counts exact[N_NAMES];
static struct tally_counts total;

static void add(uint32_t name, enum tally_column column, uint64_t n)
{
    struct tally_counts counts = {0};

    counts.of[column] = n;
    tally_add(&tally, slice_of(&name, sizeof(name)), &counts);
    exact[name].of[column] += n;
    total.of[column] += n;
}

/* Every name lacks at most total / share, and nothing is lost. */
static void expect_error_at_most(uint64_t share)
{
    static struct tally_counts found[N_NAMES];

    for (size_t i = 0; i < tally.n; i++) {
        uint32_t name;

        memcpy(&name, tally.rows[i]->name, sizeof(name));
        found[name] = tally.rows[i]->counts;
    }
    for (size_t column = 0; column < TALLY_NCOLUMNS; column++) {
        uint64_t sum = tally.evicted.of[column];
        size_t n_wrong = 0;

        for (size_t name = 0; name < N_NAMES; name++) {
            sum += found[name].of[column];
            n_wrong += exact[name].of[column] - found[name].of[column] >
                       total.of[column] / share;
        }
        cr_expect_eq(n_wrong, 0, "column %zu", column);
        cr_expect_eq(sum, total.of[column]);
    }
    tally_close(&tally);
}

Test(tally, is_exact_while_the_names_fit, .init = draw_seed)
{
    for (int i = 0; i < 20000; i++) {
        add((uint32_t)draw(TALLY_ROWS), (enum tally_column)draw(TALLY_NCOLUMNS),
            draw(100));
    }

    expect_error_at_most(UINT64_MAX);
}

Test(tally, keeps_the_heavy_names_of_each_column, .init = draw_seed)
{
    for (int i = 0; i < 60000; i++) {
        enum tally_column column = (enum tally_column)draw(TALLY_NCOLUMNS);

        add(draw(20) == 0 ? column : (uint32_t)draw(N_NAMES), column, 1 + draw(100));
    }

    cr_expect_gt(tally.evicted.of[TALLY_REQUESTS], 0);
    expect_error_at_most(TALLY_KEPT);
}

/* Keeping the largest rows at each eviction would never admit it. */
Test(tally, admits_a_heavy_name_that_comes_late_and_slowly)
{
    for (uint32_t name = 1; name <= 2 * TALLY_KEPT; name++) {
        add(name, TALLY_SENT, 1500);
    }
    for (uint32_t i = 0; i < 60000; i++) {
        add(0, TALLY_SENT, 1);
        add(1000 + i % (N_NAMES - 1000), TALLY_SENT, 1);
    }

    expect_error_at_most(TALLY_KEPT);
}
