/* Text is rewrapped to the terminal's width. */
#include "cli/print/fill.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

static char *filled;
static size_t size;

static FILE *begin(void)
{
    FILE *out = open_memstream(&filled, &size);

    cr_assert_not_null(out);
    return out;
}

Test(fill, a_cell_wraps_at_its_column)
{
    FILE *out = begin();

    fputs("--name  ", out);
    fill_cell(
        out, 8,
        "words that need more than the line has got, which is eighty columns in all, "
        "go on below");
    fclose(out);
    cr_expect_str_eq(filled,
                     "--name  words that need more than the line has got, which is "
                     "eighty columns in\n        all, go on below\n");
    free(filled);
}

Test(fill, paragraphs_wrap_and_examples_do_not)
{
    char longest[201];
    FILE *out = begin();

    memset(longest, 'x', sizeof(longest) - 1);
    longest[200] = '\0';
    fill_text(out, "a short\nline\n\nExample:\n  kvctl get  x\nend ");
    fill_text(out, longest);
    fclose(out);
    cr_expect_eq(
        strncmp(filled, "a short line\n\nExample:\n  kvctl get  x\nend\nxxx", 45), 0,
        "%s", filled);
    cr_expect_eq(strlen(strstr(filled, "xxx")), 201, "a word is not cut: %s", filled);
    free(filled);
}
