/* Names and notes of a host's configuration version. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "cli/files/config_version.h"

static struct config_version version_of(const char *first, const char *second)
{
    struct config_version version = {.revision = 34, .n = second != NULL ? 2 : 1};

    strcpy(version.layers[0].base, first);
    version.layers[0].files = 2;
    if (second != NULL) {
        strcpy(version.layers[1].base, second);
        version.layers[1].files = 5;
    }
    return version;
}

static void expect_text(char *text, const char *wanted)
{
    cr_assert_str_eq(text, wanted);
    free(text);
}

Test(config_version, a_note_round_trips)
{
    struct config_version version = version_of("/base/releases/v1/", "/app/, x/");
    struct config_version read = {0};

    config_note_parse(&read, config_note(&version));
    cr_assert_eq(read.n, 2);
    cr_assert_eq(read.revision, 34);
    cr_assert_eq(read.layers[1].files, 5);
    cr_assert_not_null(config_layer_of(&read, "/app/, x/"));
    cr_assert(!config_differs(&read, &version));
}

Test(config_version, unknown_note_lines_are_ignored)
{
    struct config_version read = {0};

    config_note_parse(&read, NULL);
    config_note_parse(&read, strdup("some words\n\n3 files from nowhere"));
    cr_assert_eq(read.n, 0);
}

Test(config_version, the_name_lists_the_changed_layers)
{
    struct config_version old = version_of("/base/releases/v1/", "/app/releases/a1/");
    struct config_version new = version_of("/base/releases/v1/", "/app/releases/a2/");
    struct config_version keys = version_of("/app/", NULL);
    struct config_version one = version_of("/app/releases/a1/", NULL);

    expect_text(config_name(&new, &old), "a2");
    expect_text(config_name(&old, &new), "a1");
    expect_text(config_name(&new, &new), "revision 34");
    expect_text(config_name(&keys, &new), "revision 34");
    expect_text(config_name(&one, &one), "a1");
    expect_text(config_ids(&new), "v1 a2");
}

Test(config_version, a_release_matches_only_its_own_prefix)
{
    struct config_version version =
        version_of("/app/releases/a1/", "/app/eu/releases/e1/");

    cr_assert(slice_eq(config_release_id(&version, "/app/"), slice_str("a1")));
    cr_assert(slice_eq(config_release_id(&version, "/app/eu"), slice_str("e1")));
    cr_assert_eq(config_release_id(&version, "/ap").len, 0);
    version = version_of("/releases/r1/", "/app/");
    cr_assert(slice_eq(config_release_id(&version, "/"), slice_str("r1")));
    cr_assert_eq(config_release_id(&version, "/app").len, 0);
}
