/* Template values saved in a file. */
#include "cli/reload/saved_values.h"

#include "base/limits.h"
#include "tests/unit/cli/folder_rig.h"

TestSuite(saved_values, .init = rig_start, .fini = rig_stop);

Test(saved_values, arbitrary_bytes_round_trip)
{
    uint8_t all[256];
    struct value pairs[2] = {{slice_str("/web/a"), slice_of(all, sizeof(all))},
                             {slice_str("/web/b"), slice_of("", 0)}};
    struct values_read saved[] = {
        {.key = slice_str("/web/"), .prefix = true, .values = pairs, .n = 2},
        {.key = slice_of("k\xff\0y", 4), .values = pairs, .n = 1},
        {.key = slice_str("/none")}};
    struct values_read read = {.key = slice_str("/web/"), .prefix = true};
    struct arena arena = {.max = MIB};
    json_t *loaded;

    for (size_t i = 0; i < sizeof(all); i++) {
        all[i] = (uint8_t)i;
    }
    cr_assert_eq(saved_values_write(rig_path(SAVED_VALUES), saved, 3, NULL), 0);
    loaded = saved_values_load(rig_folder);
    cr_assert_eq(saved_values_find(loaded, &read, &arena, NULL), 0);
    cr_assert_eq(read.n, 2);
    cr_assert(slice_eq(read.values[0].key, pairs[0].key));
    cr_assert(slice_eq(read.values[0].value, pairs[0].value));
    cr_assert_eq(read.values[1].value.len, 0);
    read = (struct values_read){.key = slice_str("/none")};
    cr_assert_eq(saved_values_find(loaded, &read, &arena, NULL), 0);
    cr_assert_eq(read.n, 0);
    json_decref(loaded);
    arena_close(&arena);
}

Test(saved_values, an_unsaved_key_is_not_found)
{
    struct values_read saved = {.key = slice_str("/db"), .prefix = true};
    struct values_read read = {.key = slice_str("/db")};
    struct arena arena = {.max = MIB};
    struct err err;
    json_t *loaded;

    cr_assert_null(saved_values_load(rig_folder));
    cr_assert_eq(saved_values_write(rig_path(SAVED_VALUES), &saved, 1, NULL), 0);
    loaded = saved_values_load(rig_folder);
    cr_assert_eq(saved_values_find(loaded, &read, &arena, &err), ERR_NOT_FOUND);
    cr_assert_str_eq(err.text, "/db is not in the backup");
    json_decref(loaded);
    arena_close(&arena);
}
