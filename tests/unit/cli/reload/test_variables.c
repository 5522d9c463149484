/* Environment variables read from files. */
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

Test(variables, each_file_of_a_directory_is_a_variable)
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

Test(variables, common_env_file_syntax_is_accepted)
{
    cr_assert_eq(read_text("\xef\xbb\xbf"
                           "# who\r\nexport A=1\r\n \t\r\n  # why\n\tB_2=x=y $A#1\nC="),
                 0, "%s", err.text);

    cr_assert_eq(variables.n, 3);
    cr_assert_str_eq(variables.items[0], "A=1");
    cr_assert_str_eq(variables.items[1], "B_2=x=y $A#1");
    cr_assert_str_eq(variables.items[2], "C=");
    variables_free(&variables);
}

Test(variables, lines_may_end_with_carriage_returns)
{
    cr_assert_eq(read_text("# settings\rA=1\rexported=2\r"), 0, "%s", err.text);

    cr_assert_eq(variables.n, 2);
    cr_assert_str_eq(variables.items[0], "A=1");
    cr_assert_str_eq(variables.items[1], "exported=2");
    variables_free(&variables);
}

Test(variables, the_last_value_of_a_repeated_name_wins)
{
    cr_assert_eq(read_text("A=1\nAB=2\nA=3"), 0, "%s", err.text);

    cr_assert_eq(variables.n, 2);
    cr_assert_str_eq(variables.items[0], "AB=2");
    cr_assert_str_eq(variables.items[1], "A=3");
    variables_free(&variables);
}

#define BAD_NAME                                                                         \
    "app.env, line 1: a variable name consists of letters, digits and underscores, "     \
    "and does not begin with a digit or KVD_RELOAD_"

Test(variables, ambiguous_lines_are_rejected)
{
    static const struct {
        const char *text, *why;
    } rows[] = {
        {"A=1\nB=\"x\"",
         "app.env, line 2: write the value without quotes; it is used literally"},
        {"secret", "app.env, line 1: expected NAME=VALUE"},
        {"TOKEN: secret==", BAD_NAME},
        {"1A=x", BAD_NAME},
        {"KVD_RELOAD_DIR=/", BAD_NAME},
        {"A = 1", "app.env, line 1: remove the spaces around ="},
        {"A=1 ", "app.env, line 1: remove the spaces around the value"},
        {"A=1 # why", "app.env, line 1: put the comment on a line of its own"},
        {"# note\rA=1\n",
         "app.env, line 1: unexpected carriage return or zero byte; save "
         "the file as UTF-8 with one kind of line ending"},
    };

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        cr_assert_eq(read_text(rows[i].text), ERR_INVALID, "%s", rows[i].text);
        cr_assert_str_eq(err.text, rows[i].why);
    }
    cr_assert_eq(variables_read(&variables, rig_folder, "none", &err), ERR_INVALID);
    cr_assert_str_eq(err.text, "there is no none for --env");
}

Test(variables, variables_that_exec_cannot_pass_are_rejected)
{
    static char text[300000] = "A=";

    memset(text + 2, 'x', sizeof(text) - 3);
    cr_assert_eq(read_text(text), ERR_TOO_BIG, "else the program could not start");
}
