/* A JSON object with a member for each key ("=/db/host") and each prefix (marked by "*"
 * instead of "="), whose value is an array of alternating keys and values. JSON strings
 * cannot hold arbitrary bytes, so each byte becomes the code point with its number. */
#include "cli/reload/saved_values.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/files/folder_swap.h"

static json_t *text_of(struct slice bytes)
{
    char *text = mem_alloc(2 * bytes.len + 1);
    json_t *value;
    size_t n = 0;

    for (size_t i = 0; i < bytes.len; i++) {
        uint8_t byte = bytes.ptr[i];

        if (byte < 0x80) {
            text[n++] = (char)byte;
        } else {
            text[n++] = (char)(0xc0 | byte >> 6);
            text[n++] = (char)(0x80 | (byte & 0x3f));
        }
    }
    value = json_stringn(text, n);
    free(text);
    return value;
}

static struct slice bytes_of(const json_t *value, struct arena *arena)
{
    const char *text = json_string_value(value);
    size_t len = json_string_length(value);
    uint8_t *bytes = arena_alloc(arena, len + 1);
    size_t n = 0;

    for (size_t i = 0; i < len; i++) {
        uint8_t byte = (uint8_t)text[i];

        bytes[n++] = byte < 0x80 || i + 1 == len
                         ? byte
                         : (uint8_t)(byte << 6 | ((uint8_t)text[++i] & 0x3f));
    }
    return slice_of(bytes, n);
}

/* Returns the allocated member name for a read. */
static char *name_of(const struct values_read *read)
{
    json_t *text = text_of(read->key);
    char *name = mem_printf("%c%s", read->prefix ? '*' : '=', json_string_value(text));

    json_decref(text);
    return name;
}

static int write_all(const char *path, const json_t *all, struct err *err)
{
    char *text = json_dumps(all, JSON_COMPACT);
    int rc = file_replace(path, text, 0600, err);

    free(text);
    return rc;
}

int saved_values_write(const char *path, const struct values_read *reads, size_t n,
                       struct err *err)
{
    json_t *all = json_object();
    int rc;

    for (size_t i = 0; i < n; i++) {
        json_t *list = json_array();
        char *name = name_of(&reads[i]);

        for (size_t k = 0; k < reads[i].n; k++) {
            json_array_append_new(list, text_of(reads[i].values[k].key));
            json_array_append_new(list, text_of(reads[i].values[k].value));
        }
        json_object_set_new(all, name, list);
        free(name);
    }
    rc = write_all(path, all, err);
    json_decref(all);
    return rc;
}

int saved_values_copy(const char *path, const char *folder, struct err *err)
{
    json_t *all = json_load_file(path, JSON_ALLOW_NUL, NULL);
    char *to = mem_printf("%s/" SAVED_VALUES, folder);
    int rc = 0;

    if (all != NULL) {
        rc = write_all(to, all, err);
    } else if (access(path, F_OK) == 0) {
        rc = err_set(err, ERR_IO, "%s cannot be read", path);
    }
    free(to);
    json_decref(all);
    return rc;
}

json_t *saved_values_load(const char *folder)
{
    char *path = mem_printf("%s/" SAVED_VALUES, folder);
    json_t *all = json_load_file(path, JSON_ALLOW_NUL, NULL);

    free(path);
    return all;
}

int saved_values_find(void *owner, struct values_read *read, struct arena *arena,
                      struct err *err)
{
    char *name = name_of(read);
    const json_t *list = json_object_get(owner, name);
    size_t n = json_array_size(list) / 2;
    struct value *values;

    free(name);
    if (list == NULL) {
        return err_set(err, ERR_NOT_FOUND, "%.*s is not in the backup",
                       (int)read->key.len, (const char *)read->key.ptr);
    }
    values = arena_alloc(arena, (n + 1) * sizeof(*values));
    for (size_t i = 0; i < n; i++) {
        values[i].key = bytes_of(json_array_get(list, 2 * i), arena);
        values[i].value = bytes_of(json_array_get(list, 2 * i + 1), arena);
    }
    read->values = values;
    read->n = n;
    return 0;
}
