/* Descriptions of host reports. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "cli/release/hosts.h"

static struct host_info report(const char *release, const char *wanted,
                               const char *assigned, enum host_state state,
                               const char *why)
{
    return (struct host_info){.release = slice_str(release),
                              .wanted = slice_str(wanted),
                              .assigned = slice_str(assigned),
                              .state = state,
                              .why = slice_str(why)};
}

static void expect_text(struct host_info info, const char *expected)
{
    char *text = host_problem_text(&info);

    cr_assert_str_eq(text, expected);
    free(text);
}

Test(hosts, problems_are_described)
{
    expect_text(report("v1", "v2", "v2", HOST_REFUSED, "bad \"prot\"\033[2J"),
                "refused v2: bad \"prot\"\\x1b[2J (runs v1)");
    expect_text(report("v1", "v2", "v2", HOST_FAILED, "sh ended with 3"),
                "failed with v2: sh ended with 3 (runs v1)");
    expect_text(report("v1", "v1", "v2", HOST_RUNS, ""),
                "has not applied v2 yet (runs v1)");
    expect_text(report("", "v2", "v2", HOST_UNKNOWN, ""),
                "reports no status for v2 (runs none)");
}

Test(hosts, ages_have_one_unit)
{
    static const struct {
        int64_t s;
        const char *text;
    } rows[] = {{-5, "0s"},    {59, "59s"},  {60, "1m"},
                {3599, "59m"}, {7300, "2h"}, {3 * 24 * 3600, "3d"}};

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char text[HOSTS_AGE_MAX];

        hosts_age_text(rows[i].s * 1000, text);
        cr_assert_str_eq(text, rows[i].text);
    }
}
