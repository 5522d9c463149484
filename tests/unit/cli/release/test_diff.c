/* Human-readable and machine-readable diffs. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "cli/release/diff.h"

static char *text;
static size_t len;
static struct printer printer;
static struct diff diff;

static void start(void)
{
    printer = (struct printer){.out = open_memstream(&text, &len)};
    diff = (struct diff){.printer = &printer, .left = "v1", .right = "conf"};
}

static void stop(void)
{
    free(text);
}

TestSuite(diff, .init = start, .fini = stop);

static struct file_item item(const char *path, const char *content, unsigned modes)
{
    return (struct file_item){.path = path != NULL ? slice_str(path) : slice_of(NULL, 0),
                              .content = slice_str(content),
                              .modes = modes};
}

static const char *of(struct file_item left, struct file_item right)
{
    cr_assert_eq(diff_end(&diff, diff_file(&diff, &left, &right, NULL), NULL), 0);
    fclose(printer.out);
    return text;
}

Test(diff, text_is_compared_line_by_line)
{
    cr_assert_str_eq(of(item("a", "x\ny\n", 0), item("a", "x\nz", 0)),
                     "--- v1/a\n+++ conf/a\n@@ -1,2 +1,2 @@\n x\n-y\n+z\n"
                     "\\ No newline at end of file\n");
}

Test(diff, a_path_cannot_inject_lines)
{
    cr_assert_str_eq(of(item(NULL, "", 0), item("a\n+++ b", "x\n", 0)),
                     "--- /dev/null\n+++ \"conf/a\\n+++ b\"\n@@ -0,0 +1 @@\n+x\n");
}

/* As `diff -u` prints it. */
Test(diff, added_and_deleted_files_are_shown_in_full)
{
    cr_assert_str_eq(of(item("a", "x\n\ny", 0), item(NULL, "", 0)),
                     "--- v1/a\n+++ /dev/null\n@@ -1,3 +0,0 @@\n-x\n-\n-y\n"
                     "\\ No newline at end of file\n");
}

Test(diff, secrets_are_not_shown)
{
    cr_assert_str_eq(of(item("a", "old", 0), item("a", "new", FILE_PRIVATE)),
                     "Private files v1/a and conf/a differ\n");
}

Test(diff, a_mode_is_a_difference)
{
    cr_assert_str_eq(of(item("a", "x", 0), item("a", "x", FILE_EXECUTABLE)),
                     "v1/a is ordinary, conf/a is executable\n");
}

Test(diff, without_diff_only_names_are_printed)
{
    setenv("PATH", "/nowhere", 1);

    cr_assert_str_eq(of(item("a", "x", 0), item("a", "y", 0)),
                     "Text files v1/a and conf/a differ\n");
    cr_assert(diff.no_program);
}

/* More files than one process compares at a time. */
Test(diff, many_files_are_printed_in_order)
{
    char path[16], left[32], right[32], expected[160];
    const char *at;

    for (int i = 0; i < 250; i++) {
        struct file_item old, new;

        snprintf(path, sizeof(path), "%d", i);
        snprintf(left, sizeof(left), "diff a/%d\n+++ x\n", i);
        snprintf(right, sizeof(right), "diff b/%d\n+++ x\n", i);
        old = i % 10 == 0 ? item(NULL, "", 0) : item(path, left, 0);
        new = item(path, right, 0);
        cr_assert_eq(diff_file(&diff, &old, &new, NULL), 0);
    }
    cr_assert_eq(diff_end(&diff, 0, NULL), 0);
    fclose(printer.out);
    at = text;
    for (int i = 0; i < 250; i++) {
        snprintf(expected, sizeof(expected),
                 i % 10 == 0 ? "--- /dev/null\n+++ conf/%d\n@@ -0,0 +1,2 @@\n+diff b/%d\n"
                               "++++ x\n"
                             : "--- v1/%d\n+++ conf/%d\n@@ -1,2 +1,2 @@\n-diff a/%d\n"
                               "+diff b/%d\n +++ x\n",
                 i, i, i, i);
        cr_assert_eq(strncmp(at, expected, strlen(expected)), 0, "%d: %.100s", i, at);
        at += strlen(expected);
    }
    cr_assert_eq(*at, '\0');
    cr_assert_eq(diff.files, 250);
}
