/* The simulation of consensus itself: equal seeds are equal runs, and planted bugs are
 * found.
 */
/* STAGE = 3 */
#include "tests/sim/raftlog/raftlog_campaign.h"

#include <criterion/criterion.h>

#include "base/log.h"
#include "raftlog/raftlog.h"

static void no_line(void *owner, const char *line)
{
    (void)owner;
    (void)line;
}

static void set_up(void)
{
    log_redirect(no_line, NULL);
}

TestSuite(raftlog_run, .init = set_up);

static struct raftlog_run_result run(uint64_t seed, unsigned plants)
{
    struct raftlog_run_options options = {.seed = seed, .plants = plants};
    struct raftlog_run_result result;

    raftlog_run(&options, &result);
    return result;
}

Test(raftlog_run, the_same_seed_gives_the_same_run)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct raftlog_run_result first = run(seed, 0);
        struct raftlog_run_result second = run(seed, 0);

        cr_assert_str_empty(first.failure, "%s", first.failure);
        cr_assert_eq(first.trace, second.trace);
        cr_assert_eq(first.steps, second.steps);
        cr_assert_eq(first.committed, second.committed);
    }
}

Test(raftlog_run, other_seeds_give_other_runs)
{
    cr_assert_neq(run(1, 0).trace, run(2, 0).trace);
}

/* The others are looked for by suites of their own, see tests/runner/suites.py. */
Test(raftlog_run, two_leaderships_in_one_term_are_found)
{
    for (uint64_t seed = 1; seed <= 1000; seed++) {
        if (run(seed, RAFTLOG_PLANT_NO_R5).failure[0] != '\0') {
            return;
        }
    }
    cr_assert_fail("1000 seeds did not find it");
}
