#include "cli/load/foreign.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/minmax.h"
#include "cli/load/yaml_types.h"

#define DETECT_BYTES (64 * KIB)
#define LINE_BYTES   128 /* bounds the cost of matching */

int foreign_refuse(const char *format, struct err *err)
{
    if (strcmp(format, "toml") == 0) {
        return err_set(err, ERR_INVALID,
                       "TOML is not supported; convert it with: python3 -c 'import json,"
                       "sys,tomllib; json.dump(tomllib.load(sys.stdin.buffer),sys.stdout,"
                       "default=str)' <FILE | kvctl load - --prefix PREFIX");
    }
    if (strcmp(format, "ini") == 0) {
        return err_set(err, ERR_INVALID,
                       "INI is not supported, because its dialects differ; to store the "
                       "file unchanged, put it in a directory and run: kvctl import DIR "
                       "--prefix PREFIX");
    }
    return 0;
}

static bool matches(const char *pattern, const char *text)
{
    return fnmatch(pattern, text, FNM_CASEFOLD | FNM_EXTMATCH) == 0;
}

static bool is_section(const char *line)
{
    return line[0] == '[' && isalpha((unsigned char)line[strspn(line, "[")]) &&
           strchr(line, ']') != NULL;
}

/* TOML has only typed values and quoted strings. */
static bool is_toml_value(const char *value)
{
    char word[LINE_BYTES];

    snprintf(word, sizeof(word), "%.*s", (int)strcspn(value, " \t#"), value);
    return (word[0] != '\0' && strchr("\"'[{", word[0]) != NULL) ||
           strcmp(word, "true") == 0 || strcmp(word, "false") == 0 ||
           (!isalpha((unsigned char)word[0]) && yaml_text_is_typed(word));
}

static const char *detect_by_content(struct slice text)
{
    size_t end = u64_min(text.len, DETECT_BYTES);
    bool section = false, setting = false, bare = false;

    for (size_t at = 0, len; at < end; at += len + 1) {
        char line[LINE_BYTES];
        const char *value;

        for (len = 0; at + len < end && strchr("\r\n", text.ptr[at + len]) == NULL;) {
            len++;
        }
        snprintf(line, sizeof(line), "%.*s", (int)len, (const char *)text.ptr + at);
        value = strchr(line, '=');
        if (is_section(line)) {
            section = true;
        } else if (value != NULL && matches("[a-z_]*", line + strspn(line, " \t"))) {
            value += 1 + strspn(value + 1, " \t");
            setting = true;
            bare |= !is_toml_value(value);
        }
        bare |= line[0] == ';';
    }
    if (!section || !setting) {
        return NULL;
    }
    return bare ? "ini" : "toml";
}

const char *foreign_detect(const char *name, struct slice text)
{
    if (matches("*.toml", name)) {
        return "toml";
    }
    return matches("*.@(ini|cnf)", name) ? "ini" : detect_by_content(text);
}
