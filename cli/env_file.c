/* Lines end with LF or CRLF or, in a file without any LF, with CR. */
#include "cli/env_file.h"

#include <ctype.h>
#include <stdio.h>

#include "base/invisible.h"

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

struct slice slice_trim(struct slice text)
{
    text = skip_blanks(text);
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

/* The value begins with its quote, and may continue on the following lines. Returns why
 * it is invalid, or NULL. */
static const char *read_quoted(struct slice *value, struct cursor *cursor)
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
    return tail.len > 0 && tail.ptr[0] != '#' ? "unexpected text after the closing quote"
                                              : NULL;
}

static int parse_line(const struct env_file *file, struct cursor *cursor, struct err *err)
{
    static const char export[] = "export";
    const size_t word = strlen(export);
    struct slice line = skip_blanks(take_line(cursor));
    const uint8_t *equals;
    const char *why = NULL;
    uint8_t quote = 0;
    int rc;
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
    if (file->decode == NULL) {
        why = name.len > 0 && isblank(equals[-1]) ? "remove the spaces around ="
                                                  : find_ambiguity(value);
    } else if (first.len > 0 && strchr("\"'`", first.ptr[0]) != NULL) {
        value = first;
        quote = first.ptr[0];
        why = read_quoted(&value, cursor);
    }
    if (why != NULL) {
        return err_set(err, ERR_INVALID, "%s", why);
    }
    if (file->decode == NULL && invisible_at_ends(value) != 0) {
        fprintf(stderr,
                "warning: %s, line %zu: the value begins or ends with an invisible "
                "character\n",
                file->path, cursor->line);
    }
    rc = file->decode != NULL ? file->decode(file->owner, &value, quote, err) : 0;
    return rc == 0 ? file->add(file->owner, slice_trim(name), value, err) : rc;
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
        int rc;

        if (file->line != NULL) {
            *file->line = line;
        }
        rc = parse_line(file, &cursor, err);
        if (rc != 0) {
            return err_prefix(err, rc, "%s, line %zu", file->path, line);
        }
    }
    return 0;
}
