#include <criterion/criterion.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/timeline.h"
#include "base/mem.h"
#include "cli/lib/socket.h"
#include "cli/mirror/report.h"

static char folder[] = "/tmp/kvd-report-XXXXXX";
static char *path;

static void start(void)
{
    cr_assert_not_null(mkdtemp(folder));
    path = mem_printf("%s/kvd.prom", folder);
}

static void stop(void)
{
    unlink(path);
    cr_assert_eq(rmdir(folder), 0, "something else was left there");
    free(path);
}

TestSuite(mirror_report, .init = start, .fini = stop);

static bool file_contains(const char *line)
{
    char text[8000] = "";
    FILE *file = fopen(path, "r");

    cr_assert_not_null(file);
    cr_assert_gt(fread(text, 1, sizeof(text) - 1, file), 0);
    fclose(file);
    return strstr(text, line) != NULL;
}

Test(mirror_report, metrics_are_in_the_file)
{
    struct report report;

    report_open(&report, path);
    report.phase = PHASE_FOLLOWING;
    report.source_revision = 9000000001;
    report.revision = 9000000000;
    report.caught_up_ms = clock_ms() - 90000;
    report_tick(&report);
    cr_assert(file_contains("\nkvd_mirror_up 1\n"));
    cr_assert(file_contains("\nkvd_mirror_revisions_behind 1\n"));
    cr_assert(file_contains("\nkvd_mirror_seconds_behind 90"));
    cr_assert(file_contains("\nkvd_mirror_source_revision 9000000001\n"));
    report.phase = PHASE_COPYING;
    report_close(&report);
    cr_assert(file_contains("\nkvd_mirror_up 0\n"));
}

Test(mirror_report, revisions_that_an_advance_skipped_are_not_lag)
{
    /* An election at revision 20, and an advance from 30 to 9000000000. */
    static const struct timelines list = {.n = 3,
                                          .items = {{.term = 1, .revision = 1},
                                                    {.term = 2, .revision = 20},
                                                    {.term = 2, .revision = 30}}};
    struct report report;

    report_open(&report, path);
    report.timelines = &list;
    report.source_revision = 9000000005;
    report.revision = 10;
    report_close(&report);
    cr_assert(file_contains("\nkvd_mirror_revisions_behind 21\n"));
    report.revision = 9000000001;
    report_close(&report);
    cr_assert(file_contains("\nkvd_mirror_revisions_behind 4\n"));
}
