/* File modes from a release's note. */
#include <criterion/criterion.h>

#include "cli/files/file_modes.h"

static struct file_modes modes;

static mode_t mode_of(const char *path)
{
    return file_modes_get(&modes, slice_str(path));
}

Test(file_modes, executable_and_private_files_get_their_modes)
{
    file_modes_open(&modes, slice_str("{\"executable\":[\"bin/run\",\"secret\"],"
                                      "\"private\":[\"db.password\",\"secret\"]}"));

    cr_assert_eq(mode_of("bin/run"), 0755);
    cr_assert_eq(mode_of("db.password"), 0600);
    cr_assert_eq(mode_of("secret"), 0700);
    cr_assert_eq(mode_of("bin"), 0644);
    file_modes_close(&modes);
}

Test(file_modes, a_malformed_manifest_gives_default_modes)
{
    static const char *const notes[] = {"", "{", "[]", "{\"executable\":\"a\"}",
                                        "{\"private\":[1,null,{}]}"};

    for (size_t i = 0; i < sizeof(notes) / sizeof(notes[0]); i++) {
        file_modes_open(&modes, slice_str(notes[i]));
        cr_assert_eq(mode_of("a"), 0644, "%s", notes[i]);
        file_modes_close(&modes);
    }
}
