/* Converts between jansson values and slices. */
#include "cli/files/json_text.h"

#include <stdlib.h>

#include "base/check.h"

json_t *json_text_new(struct slice text)
{
    json_t *value = json_stringn(text.len > 0 ? (const char *)text.ptr : "", text.len);

    return value != NULL ? value : json_string("?");
}

struct slice json_text_in(const json_t *object, const char *name, struct arena *arena)
{
    const json_t *text = json_object_get(object, name);

    return json_is_string(text) ? arena_dup(arena, slice_of(json_string_value(text),
                                                            json_string_length(text)))
                                : slice_of(NULL, 0);
}

struct slice json_text_dump(json_t *value, struct arena *arena)
{
    char *dumped = json_dumps(value, JSON_COMPACT);
    struct slice text;

    CHECK(dumped != NULL);
    text = arena_dup(arena, slice_str(dumped));
    free(dumped);
    json_decref(value);
    return text;
}

json_t *json_text_load(struct slice text)
{
    return text.len > 0 ? json_loadb((const char *)text.ptr, text.len, 0, NULL) : NULL;
}
