/* Lines end with LF or CRLF or, in a file without any LF, with CR. Variables are never
 * expanded, so a value that a shell would expand is rejected unless it is literal. */
#include "cli/env_file.h"

#include <ctype.h>

struct cursor {
    struct slice rest; /* the text after the current line */
    uint8_t ending;
    size_t line;
};

static struct slice after(struct slice text, size_t len)
{
    return slice_of(text.ptr + len, text.len - len);
}

static struct slice skip_blanks(struct slice text)
{
    while (text.len > 0 && isblank(text.ptr[0])) {
        text = after(text, 1);
    }
    return text;
}

/* Returns why a value is ambiguous, or NULL. */
static const char *find_ambiguity(struct slice value)
{
    if (value.len == 0) {
        return NULL;
    }
    if (value.ptr[0] == '"' || value.ptr[0] == '\'') {
        return "write the value without quotes; it is used literally";
    }
    if (isblank(value.ptr[0]) || isblank(value.ptr[value.len - 1])) {
        return "remove the spaces around the value";
    }
    if (memmem(value.ptr, value.len, " #", 2) != NULL ||
        memmem(value.ptr, value.len, "\t#", 2) != NULL) {
        return "put the comment on a line of its own";
    }
    return NULL;
}

static struct slice trim_end(struct slice text)
{
    while (text.len > 0 && isblank(text.ptr[text.len - 1])) {
        text.len--;
    }
    return text;
}

static struct slice take_line(struct cursor *cursor)
{
    struct slice line = cursor->rest;
    const uint8_t *end = memchr(line.ptr, cursor->ending, line.len);

    line.len = end != NULL ? (size_t)(end - line.ptr) : line.len;
    cursor->rest = after(cursor->rest, line.len + (end != NULL));
    cursor->line++;
    line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r';
    return line;
}

static const char expands[] = "variables are not expanded; write the final value, or put "
                              "it in single quotes to keep the $";

/* ${NAME}, $(command) or $NAME at that position. */
static bool is_expansion(struct slice text, size_t at)
{
    uint8_t next = at + 1 < text.len ? text.ptr[at + 1] : 0;

    return text.ptr[at] == '$' &&
           (next == '{' || next == '(' || next == '_' || (next >= 'A' && next <= 'Z'));
}

/* These return why the value is invalid, or NULL. */

static const char *read_unquoted(struct slice *value)
{
    for (size_t i = 0; i < value->len; i++) {
        if (value->ptr[i] == '#' && i > 0 && isblank(value->ptr[i - 1])) {
            value->len = i;
        } else if (is_expansion(*value, i)) {
            return expands;
        }
    }
    *value = trim_end(skip_blanks(*value));
    return NULL;
}

static const char *decode(struct slice *value, bool escapes, uint8_t ending,
                          struct arena *arena)
{
    static const char letters[] = "nrt\"\\$";
    static const char bytes[] = "\n\r\t\"\\$";
    uint8_t *out = arena_alloc(arena, value->len + 1);
    size_t len = 0;

    for (size_t i = 0; i < value->len; i++) {
        uint8_t c = value->ptr[i];
        uint8_t next = i + 1 < value->len ? value->ptr[i + 1] : 0;
        const char *escape = escapes && c == '\\' && next ? strchr(letters, next) : NULL;

        if (escape != NULL) {
            out[len++] = bytes[escape - letters];
            i++;
        } else if (escapes && is_expansion(*value, i)) {
            return expands;
        } else if (c != '\r' || next != '\n') {
            out[len++] = c == ending ? '\n' : c;
        }
    }
    *value = slice_of(out, len);
    return NULL;
}

/* The value begins with its quote, and may continue on the following lines. */
static const char *read_quoted(struct slice *value, struct cursor *cursor,
                               struct arena *arena)
{
    const uint8_t *limit = cursor->rest.ptr + cursor->rest.len;
    const uint8_t *end = value->ptr + 1;
    uint8_t quote = value->ptr[0];
    struct slice tail;

    for (; end < limit && *end != quote; end++) {
        end +=
            quote == '"' && *end == '\\' && end + 1 < limit && end[1] != cursor->ending;
        cursor->line += *end == cursor->ending;
    }
    if (end == limit) {
        return "the closing quote is missing";
    }
    *value = slice_of(value->ptr + 1, (size_t)(end - value->ptr - 1));
    cursor->rest = slice_of(end + 1, (size_t)(limit - end - 1));
    cursor->line--;
    tail = skip_blanks(take_line(cursor));
    return tail.len > 0 && tail.ptr[0] != '#'
               ? "unexpected text after the closing quote"
               : decode(value, quote == '"', cursor->ending, arena);
}

static int parse_line(const struct env_file *file, struct cursor *cursor, struct err *err)
{
    static const char export[] = "export";
    const size_t word = strlen(export);
    struct slice line = skip_blanks(take_line(cursor));
    const uint8_t *equals;
    const char *why;
    struct slice name, value, first;

    if (memchr(line.ptr, '\r', line.len) != NULL ||
        memchr(line.ptr, 0, line.len) != NULL) {
        return err_set(err, ERR_INVALID,
                       "unexpected carriage return or zero byte; save the file as UTF-8 "
                       "with one kind of line ending");
    }
    if (line.len == 0 || line.ptr[0] == '#') {
        return 0;
    }
    if (line.len > word && memcmp(line.ptr, export, word) == 0 &&
        isblank(line.ptr[word])) {
        line = skip_blanks(after(line, word));
    }
    equals = memchr(line.ptr, '=', line.len);
    if (equals == NULL) {
        return err_set(err, ERR_INVALID, "expected NAME=VALUE");
    }
    name = slice_of(line.ptr, (size_t)(equals - line.ptr));
    value = after(line, name.len + 1);
    first = skip_blanks(value);
    if (file->decoded == NULL) {
        why = name.len > 0 && isblank(equals[-1]) ? "remove the spaces around ="
                                                  : find_ambiguity(value);
    } else if (first.len > 0 && (first.ptr[0] == '"' || first.ptr[0] == '\'')) {
        value = first;
        why = read_quoted(&value, cursor, file->decoded);
    } else {
        why = read_unquoted(&value);
    }
    return why != NULL ? err_set(err, ERR_INVALID, "%s", why)
                       : file->add(file->owner, trim_end(name), value, err);
}

int env_file_parse(const struct env_file *file, struct slice text, struct err *err)
{
    struct cursor cursor = {
        .rest = text,
        .ending = text.len > 0 && memchr(text.ptr, '\n', text.len) != NULL ? '\n' : '\r'};

    if (text.len >= 3 && memcmp(text.ptr, "\xef\xbb\xbf", 3) == 0) {
        cursor.rest = after(text, 3);
    }
    while (cursor.rest.len > 0) {
        size_t line = cursor.line + 1;
        int rc = parse_line(file, &cursor, err);

        if (rc != 0) {
            return err_prefix(err, rc, "%s, line %zu", file->path, line);
        }
    }
    return 0;
}
