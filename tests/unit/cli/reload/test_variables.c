/* Variables of a program out of files. */
#include <criterion/criterion.h>
#include <sys/stat.h>

#include "cli/reload/variables.h"
#include "tests/unit/cli/folder_rig.h"

TestSuite(variables, .init = rig_start, .fini = rig_stop);

static struct variables variables;
static struct err err;

static int read_text(const char *text)
{
    rig_write("app.env", text, strlen(text));
    return variables_read(&variables, rig_folder, "app.env", &err);
}

Test(variables, each_file_of_a_folder_is_one)
{
    mkdir(rig_path("env"), 0777);
    rig_write("env/LEVEL", "info\n", 5);
    rig_write("env/TEXT", "\"a\"\r\n\n", 6);
    rig_write("other", "x", 1);

    cr_assert_eq(variables_read(&variables, rig_folder, "env", &err), 0, "%s", err.text);

    cr_assert_eq(variables.n, 2);
    cr_assert_str_eq(variables.items[0], "LEVEL=info");
    cr_assert_str_eq(variables.items[1], "TEXT=\"a\"\r\n", "only the last newline goes");
    variables_free(&variables);
}

Test(variables, a_file_has_lines_as_people_save_them)
{
    cr_assert_eq(read_text("\xef\xbb\xbf"
                           "# who\r\nA=1\r\n\r\nB_2= x=y $A\nC="),
                 0, "%s", err.text);

    cr_assert_eq(variables.n, 3);
    cr_assert_str_eq(variables.items[0], "A=1");
    cr_assert_str_eq(variables.items[1], "B_2= x=y $A");
    cr_assert_str_eq(variables.items[2], "C=");
    variables_free(&variables);
}

Test(variables, what_could_mean_two_things_is_refused)
{
    static const struct {
        const char *text, *why;
    } rows[] = {
        {"A=1\nB=\"x\"",
         "app.env, line 2: write the value without quotes; it is used literally"},
        {"export A=1", "app.env, line 1: \"export A\" is not a valid variable name"},
        {"secret", "app.env, line 1: expected NAME=VALUE"},
        {"1A=x", "app.env, line 1: \"1A\" is not a valid variable name"},
        {"KVD_RELOAD_DIR=/",
         "app.env, line 1: \"KVD_RELOAD_DIR\" is not a valid variable name"},
    };

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        cr_assert_eq(read_text(rows[i].text), ERR_INVALID, "%s", rows[i].text);
        cr_assert_str_eq(err.text, rows[i].why);
    }
    cr_assert_eq(variables_read(&variables, rig_folder, "none", &err), ERR_INVALID);
    cr_assert_str_eq(err.text, "there is no none for --env");
}

Test(variables, what_the_system_does_not_take_is_refused)
{
    static char text[300000] = "A=";

    memset(text + 2, 'x', sizeof(text) - 3);
    cr_assert_eq(read_text(text), ERR_TOO_BIG, "else the program could not start");
}
