#include "cli/reload/halt_list.h"

#include <string.h>

#include "base/mem.h"
#include "cli/files/json_text.h"

static const char *const kind_names[HALT_KINDS] = {
    [HALT_KEYS] = "keys", [HALT_RELEASES] = "releases"};

bool halt_ids_have(const struct halt_ids *ids, struct halt_id id)
{
    for (size_t i = 0; i < ids->n; i++) {
        if (strcmp(ids->items[i].text, id.text) == 0) {
            return true;
        }
    }
    return false;
}

void halt_ids_add(struct halt_ids *ids, struct halt_id id)
{
    if (ids->n < ARRAY_LEN(ids->items) && !halt_ids_have(ids, id)) {
        ids->items[ids->n++] = id;
    }
}

const struct halt_pointer *halt_pointers_find(const struct halt_pointers *pointers,
                                              struct halt_id layer)
{
    for (size_t i = 0; i < pointers->n; i++) {
        if (strcmp(pointers->items[i].layer.text, layer.text) == 0) {
            return &pointers->items[i];
        }
    }
    return NULL;
}

void halt_pointers_add(struct halt_pointers *pointers, struct halt_id layer,
                       int64_t revision)
{
    if (pointers->n < ARRAY_LEN(pointers->items) &&
        halt_pointers_find(pointers, layer) == NULL) {
        pointers->items[pointers->n++] = (struct halt_pointer){layer, revision};
    }
}

void halt_list_remove(struct halt_list *list, size_t i)
{
    list->n--;
    memmove(list->items + i, list->items + i + 1, (list->n - i) * sizeof(*list->items));
}

/* ---- parsing ---- */

static const char *text_in(const json_t *object, const char *name, struct arena *arena)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text != NULL ? arena_text(arena, text) : "";
}

static bool parse_id(struct halt_id *id, const char *text)
{
    if (text == NULL || strlen(text) != HALT_ID_CHARS) {
        return false;
    }
    memcpy(id->text, text, sizeof(id->text));
    return true;
}

static void parse_ids(struct halt_ids *ids, const json_t *array)
{
    struct halt_id id;

    for (size_t i = 0; i < json_array_size(array); i++) {
        if (parse_id(&id, json_string_value(json_array_get(array, i)))) {
            halt_ids_add(ids, id);
        }
    }
}

static void parse_failure(struct halt_failure *failure, const json_t *object,
                          struct arena *arena)
{
    struct halt_id layer;
    const json_t *revision;
    const char *name;

    failure->host = text_in(object, "host", arena);
    failure->why = text_in(object, "why", arena);
    failure->cause = text_in(object, "cause", arena);
    failure->trial = json_is_true(json_object_get(object, "trial"));
    failure->revision = json_integer_value(json_object_get(object, "revision"));
    failure->until = json_integer_value(json_object_get(object, "until"));
    failure->kind =
        json_object_get(object, "releases") != NULL ? HALT_RELEASES : HALT_KEYS;
    parse_ids(&failure->suspects, json_object_get(object, kind_names[failure->kind]));
    parse_ids(&failure->spared, json_object_get(object, "spared"));
    json_object_foreach(json_object_get(object, "pointers"), name, revision)
    {
        if (parse_id(&layer, name)) {
            halt_pointers_add(&failure->pointers, layer, json_integer_value(revision));
        }
    }
}

struct halt_list *halt_list_parse(struct slice value, struct arena *arena)
{
    struct halt_list *list = arena_zero(arena, sizeof(*list));
    json_t *stored = json_text_load(value);
    const json_t *failures = json_object_get(stored, "failures");
    const char *host = text_in(stored, "host", arena);
    size_t n = json_array_size(failures);

    for (size_t i = n > HALT_FAILURES_MAX ? n - HALT_FAILURES_MAX : 0; i < n; i++) {
        parse_failure(&list->items[list->n++], json_array_get(failures, i), arena);
    }
    if (!json_is_array(failures) && *host != '\0') {
        list->items[list->n++] = (struct halt_failure){
            .host = host, .why = "", .cause = text_in(stored, "switches", arena)};
    }
    json_decref(stored);
    return list;
}

/* ---- formatting ---- */

static json_t *format_text(const char *text)
{
    return json_text_new(slice_str(text));
}

static json_t *format_ids(const struct halt_ids *ids)
{
    json_t *array = json_array();

    for (size_t i = 0; i < ids->n; i++) {
        json_array_append_new(array, json_string(ids->items[i].text));
    }
    return array;
}

static json_t *format_failure(const struct halt_failure *failure)
{
    json_t *pointers = json_object();
    json_t *object = json_pack(
        "{s:o,s:o,s:b,s:o,s:I,s:o,s:o}", "host", format_text(failure->host), "why",
        format_text(failure->why), "trial", failure->trial, "cause",
        format_text(failure->cause), "revision", (json_int_t)failure->revision,
        "pointers", pointers, kind_names[failure->kind], format_ids(&failure->suspects));

    for (size_t i = 0; i < failure->pointers.n; i++) {
        const struct halt_pointer *pointer = &failure->pointers.items[i];

        json_object_set_new(pointers, pointer->layer.text,
                            json_integer(pointer->revision));
    }
    if (failure->spared.n > 0) {
        json_object_set_new(object, "spared", format_ids(&failure->spared));
    }
    if (failure->until != 0) {
        json_object_del(object, "cause");
        json_object_set_new(object, "until", json_integer(failure->until));
    }
    return object;
}

bool halt_failure_equal(const struct halt_failure *a, const struct halt_failure *b)
{
    json_t *first = format_failure(a);
    json_t *second = format_failure(b);
    bool equal = json_equal(first, second);

    json_decref(first);
    json_decref(second);
    return equal;
}

struct slice halt_list_format(const struct halt_list *list, struct arena *arena)
{
    const struct halt_failure *latest = list->items; /* that halts kvctl 0.5.0, if any */
    json_t *failures;

    if (list->n == 0) {
        return slice_str("");
    }
    failures = json_array();
    for (size_t i = 0; i < list->n; i++) {
        json_array_append_new(failures, format_failure(&list->items[i]));
        latest = *list->items[i].cause != '\0' ? &list->items[i] : latest;
    }
    return json_text_dump(json_pack("{s:o,s:o,s:o}", "switches",
                                    format_text(latest->cause), "host",
                                    format_text(latest->host), "failures", failures),
                          arena);
}
