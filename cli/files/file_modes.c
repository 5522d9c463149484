/* Converts the manifest's lists into one table from path to mode. */
#include "cli/files/file_modes.h"

#include <stdlib.h>

#include "base/hex.h"
#include "base/mem.h"
#include "cli/files/json_text.h"

#define MODE_ORDINARY   0644
#define MODE_EXECUTABLE 0755
#define MODE_BOTH       0700

json_t *file_modes_name(struct slice path)
{
    json_t *name = json_stringn((const char *)path.ptr, path.len);
    char *hex;

    if (name != NULL) {
        return name;
    }
    hex = mem_zero(2 * path.len + 2);
    hex[0] = '/';
    hex_encode(path.ptr, path.len, hex + 1);
    name = json_string(hex);
    free(hex);
    return name;
}

/* Gives the listed paths mode, or both if an earlier list has them too. */
static void add_list(json_t *of, const json_t *list, mode_t mode, mode_t both)
{
    size_t i;
    const json_t *path;

    json_array_foreach(list, i, path)
    {
        const char *text = json_string_value(path);

        if (text != NULL) {
            json_object_set_new(
                of, text, json_integer(json_object_get(of, text) != NULL ? both : mode));
        }
    }
}

void file_modes_open(struct file_modes *modes, struct slice manifest)
{
    json_t *parsed = json_text_load(manifest);

    modes->of = json_object();
    modes->others = MODE_ORDINARY;
    add_list(modes->of, json_object_get(parsed, "executable"), MODE_EXECUTABLE,
             MODE_EXECUTABLE);
    add_list(modes->of, json_object_get(parsed, "private"), FILE_MODE_PRIVATE, MODE_BOTH);
    json_decref(parsed);
}

void file_modes_close(struct file_modes *modes)
{
    json_decref(modes->of);
    modes->of = NULL;
}

mode_t file_modes_get(const struct file_modes *modes, struct slice path)
{
    json_t *name = file_modes_name(path);
    const json_t *mode =
        json_object_getn(modes->of, json_string_value(name), json_string_length(name));

    json_decref(name);
    return mode != NULL ? (mode_t)json_integer_value(mode) : modes->others;
}
