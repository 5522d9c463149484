#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/reload/halt_list.h"

#define A "\"aaaaaaaaaaaaaaaa\""
#define B "\"bbbbbbbbbbbbbbbb\""

static struct arena arena = {.max = LIMIT_CLIENT_ARENA};

static struct halt_list *parse(const char *text)
{
    return halt_list_parse(slice_str(text), &arena);
}

Test(halt_list, a_marker_of_0_6_0_is_written_back_unchanged)
{
    static const char text[] =
        "{\"switches\":\"c\",\"host\":\"h1\",\"failures\":["
        "{\"host\":\"h1\",\"why\":\"w\",\"trial\":true,\"cause\":\"c\",\"revision\":35,"
        "\"pointers\":{" A ":34," B ":7},\"releases\":[" A "],\"spared\":[" B "]},"
        "{\"host\":\"h2\",\"why\":\"\",\"trial\":false,\"revision\":36,"
        "\"pointers\":{" A ":34},\"keys\":[" A "," B "],\"until\":40}]}";

    cr_assert_str_eq(slice_text(halt_list_format(parse(text), &arena), &arena), text);
}

Test(halt_list, a_marker_of_0_5_0_is_one_failure)
{
    const struct halt_list *list = parse("{\"switches\":\"c\",\"host\":\"h1\"}");

    cr_assert_eq(list->n, 1);
    cr_assert_str_eq(list->items[0].cause, "c");
    cr_assert_str_eq(list->items[0].host, "h1");
}

Test(halt_list, invalid_members_are_ignored)
{
    const struct halt_list *list =
        parse("{\"failures\":[1,2,3,4,5,6,7,8,null,{\"host\":1,\"pointers\":[],"
              "\"releases\":[1,\"short\",\"much too long for an ID\"," A "]}]}");

    cr_assert_eq(list->n, HALT_FAILURES_MAX);
    cr_assert_eq(list->items[list->n - 1].suspects.n, 1);
    cr_assert_eq(parse("")->n + parse("x")->n + parse("[]")->n + parse("{}")->n, 0);
}
