#include "cli/setup/config_text.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

static const char *next_line(const char *line)
{
    const char *end = strchrnul(line, '\n');

    return *end != '\0' ? end + 1 : end;
}

/* Blank lines and comments count only if a nested line follows them. */
static const char *find_end(const char *first)
{
    const char *end = next_line(first);

    for (const char *line = end; *line != '\0'; line = next_line(line)) {
        if (strchr("#\r\n", line[strspn(line, " \t")]) != NULL) {
            continue;
        }
        if (line[0] != ' ' && line[0] != '-' && line[0] != ']') {
            break;
        }
        end = next_line(line);
    }
    return end;
}

struct slice config_text_find(const char *text, const char *option)
{
    size_t len = strlen(option);

    for (const char *line = text; *line != '\0'; line = next_line(line)) {
        if (strncmp(line, option, len) == 0 && line[len] == ':') {
            return slice_of(line, (size_t)(find_end(line) - line));
        }
    }
    return slice_of(text + strlen(text), 0);
}

const char *config_text_value(const char *text, const char *option, struct arena *arena)
{
    struct slice entry = config_text_find(text, option);
    char *value;
    char *end;

    if (entry.len == 0) {
        return "";
    }
    value = arena_text(arena, (const char *)entry.ptr + strlen(option) + 1);
    value[strcspn(value, "\r\n")] = '\0';
    value += strspn(value, " ");
    if (value[0] == '"') {
        json_t *json = json_loads(value, JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, NULL);

        value = arena_text(arena, json_is_string(json) ? json_string_value(json) : "");
        json_decref(json);
        return value;
    }
    if (value[0] == '\'') {
        end = strchr(value + 1, '\'');
        if (end == NULL || end[1] == '\'') {
            return "";
        }
        *end = '\0';
        return value + 1;
    }
    end = strstr(value, " #");
    end = end != NULL ? end : value + strlen(value);
    while (end > value && end[-1] == ' ') {
        end--;
    }
    *end = '\0';
    return value;
}

const char *config_text_copy(const char *text, const char *source, const char *option,
                             struct arena *arena)
{
    struct slice old = config_text_find(text, option);
    struct slice new = config_text_find(source, option);
    size_t before = (size_t)((const char *)old.ptr - text);
    size_t size = strlen(text) + new.len + sizeof("\n");
    char *result = arena_alloc(arena, size);

    snprintf(result, size, "%.*s%s%.*s%s", (int)before, text,
             before > 0 && text[before - 1] != '\n' ? "\n" : "", (int)new.len,
             (const char *)new.ptr, (const char *)old.ptr + old.len);
    return result;
}
