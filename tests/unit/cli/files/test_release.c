/* When a release is complete. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/files/release.h"

Test(release, the_manifest_is_stored_beside_the_files)
{
    struct arena arena = {.max = MIB};

    cr_assert(slice_eq(release_manifest_key(slice_str("/app/releases/r1/"), &arena),
                       slice_str("/app/releases/r1.json")));
    arena_close(&arena);
}

Test(release, a_manifest_round_trips)
{
    struct arena arena = {.max = MIB};
    json_t *programs = json_pack("[s]", "bin/run");
    struct release_manifest manifest = {.files = 3,
                                        .bytes = 120,
                                        .message = slice_str("new \"port\"\n"),
                                        .from = slice_str("v1"),
                                        .sum = slice_str("ab12"),
                                        .modes =
                                            release_modes_text(programs, NULL, &arena)};
    struct release_manifest read = {0};

    release_manifest_parse(&read, release_manifest_text(&manifest, &arena), &arena);

    cr_assert_eq(read.files, 3);
    cr_assert_eq(read.bytes, 120);
    cr_assert(slice_eq(read.message, manifest.message));
    cr_assert(slice_eq(read.from, manifest.from));
    cr_assert(slice_eq(read.sum, manifest.sum));
    cr_assert(slice_eq(read.modes, slice_str("{\"executable\":[\"bin/run\"]}")));
    json_decref(programs);
    arena_close(&arena);
}

Test(release, a_malformed_manifest_is_ignored)
{
    struct arena arena = {.max = MIB};
    struct release_manifest manifest = {0};

    release_manifest_parse(&manifest, slice_str("{\"files\":-1,\"message\":[]"), &arena);
    release_manifest_parse(&manifest, slice_str("{\"files\":\"a\",\"message\":[]}"),
                           &arena);

    cr_assert_eq(manifest.files, 0);
    cr_assert_eq(manifest.message.len, 0);
    arena_close(&arena);
}

Test(release, all_files_of_the_manifest_must_exist)
{
    struct release_manifest manifest = {.files = 3, .revision = 10};

    cr_assert(release_is_complete(&manifest, 3, 10));
    cr_assert(release_is_complete(&manifest, 4, 10), "one was added manually");
    cr_assert_not(release_is_complete(&manifest, 2, 10));
    cr_assert_not(release_is_complete(&manifest, 0, 0));
}

Test(release, a_release_without_its_own_manifest_is_complete)
{
    struct release_manifest none = {0};
    struct release_manifest older = {.files = 3, .revision = 10};

    cr_assert(release_is_complete(&none, 1, 10));
    cr_assert(release_is_complete(&older, 1, 11), "of a release that had the id before");
}
