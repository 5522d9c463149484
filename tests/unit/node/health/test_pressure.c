/* A disk that holds writers back for long is reported, once. */
#include "node/health/pressure.h"

#include <criterion/criterion.h>
#include <string.h>

#include "base/log.h"

static struct pressure pressure;
static uint64_t now_ms;
static char lines[4096];
static int n_lines;

static void take_line(void *owner, const char *line)
{
    strncat(lines, line, sizeof(lines) - strlen(lines) - 1);
    n_lines++;
}

static void begin(void)
{
    log_redirect(take_line, NULL);
    now_ms = 1000;
}

TestSuite(pressure, .init = begin);

/* Writers are held back in one of so many turns, 100 ms apart. */
static void run(int seconds, int every)
{
    for (int i = 0; i < 10 * seconds; i++) {
        now_ms += 100;
        pressure_observe(&pressure, every != 0 && i % every == 0, 0, now_ms);
    }
}

Test(pressure, lasting_throttling_and_its_end_are_logged)
{
    run(9, 3);
    cr_expect_eq(n_lines, 0, "%s", lines);
    run(30, 3);
    cr_expect_eq(n_lines, 1, "%s", lines);
    cr_expect_not_null(strstr(lines, "cannot keep up"), "%s", lines);
    run(5, 0);
    cr_expect_eq(n_lines, 2, "%s", lines);
}

Test(pressure, occasional_large_writes_are_not_logged)
{
    run(600, 20);

    cr_expect_eq(n_lines, 0, "%s", lines);
}
