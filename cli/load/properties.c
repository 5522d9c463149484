/* Java properties, as java.util.Properties.load(Reader) specifies them: continuation
 * lines are joined, then the line is split at the first unescaped =, : or blank, and then
 * the escapes are decoded.
 *
 * Almost any text is valid by these rules, so the marks of other formats are errors. */
#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/env_file.h"
#include "cli/load/encoding.h"
#include "cli/load/formats.h"

#define START_MAX 256

struct cursor {
    const uint8_t *at;
    const uint8_t *end;
    size_t line;
    size_t indent;   /* of the last physical line */
    size_t heading;  /* 1 + the indent of the previous entry, if it may open a mapping */
    uint8_t comment; /* the # or ! of the previous line, if that was a comment */
    bool ignored;    /* this document has a separator that Spring ignores */
};

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\f';
}

/* The next physical line, without leading blanks and its LF, CR or CRLF. */
static struct slice take_line(struct cursor *c)
{
    struct slice line;

    for (c->indent = 0; c->at < c->end && is_blank(*c->at); c->indent++) {
        c->at++;
    }
    line = slice_of(c->at, 0);
    for (; c->at < c->end && *c->at != '\n' && *c->at != '\r'; c->at++) {
        line.len++;
    }
    c->at += c->at < c->end && *c->at == '\r';
    c->at += c->at < c->end && *c->at == '\n';
    c->line++;
    return line;
}

/* Writes the next logical line to out and returns its length. */
static size_t join_lines(struct cursor *c, uint8_t *out)
{
    size_t len = 0;
    size_t backslashes;

    do {
        struct slice line = take_line(c);

        if (len == 0 && line.len > 0 && (line.ptr[0] == '#' || line.ptr[0] == '!')) {
            memcpy(out, line.ptr, line.len);
            return line.len;
        }
        backslashes = 0;
        while (backslashes < line.len && line.ptr[line.len - 1 - backslashes] == '\\') {
            backslashes++;
        }
        memcpy(out + len, line.ptr, line.len);
        len += line.len - backslashes % 2;
    } while (backslashes % 2 == 1);
    return len;
}

/* Returns the code unit of a \uXXXX at the start of text, or -1. */
static long read_unit(const uint8_t *text, size_t len)
{
    char digits[5] = "";

    if (len < 6 || text[0] != '\\' || text[1] != 'u') {
        return -1;
    }
    memcpy(digits, text + 2, 4);
    return strspn(digits, "0123456789abcdefABCDEF") == 4 ? strtol(digits, NULL, 16) : -1;
}

/* Decodes in place. Returns false for a malformed \u or an unpaired surrogate. */
static bool unescape(uint8_t *text, size_t len, struct slice *out)
{
    static const char letters[] = "tnrf";
    size_t to = 0;

    for (size_t i = 0; i < len;) {
        if (text[i] != '\\' || i + 1 == len) {
            text[to++] = text[i++];
        } else if (text[i + 1] != 'u') {
            const char *letter = text[i + 1] != 0 ? strchr(letters, text[i + 1]) : NULL;

            text[to++] = letter != NULL ? "\t\n\r\f"[letter - letters] : text[i + 1];
            i += 2;
        } else {
            long rune = read_unit(text + i, len - i);
            long low = rune >> 10 == 0x36 ? read_unit(text + i + 6, len - i - 6) : -1;

            if (low >> 10 == 0x37) {
                rune = 0x10000 + ((rune & 0x3ff) << 10) + (low & 0x3ff);
                i += 6;
            } else if (rune < 0 || rune >> 11 == 0x1b) {
                return false;
            }
            to += encoding_write_utf8(text + to, (uint32_t)rune);
            i += 6;
        }
    }
    *out = slice_of(text, to);
    return true;
}

static bool matches(const char *pattern, const char *line)
{
    return fnmatch(pattern, line, FNM_EXTMATCH) == 0;
}

/* Returns an error if the line belongs to another format, and warns if it may. `start`
 * is the beginning of the line, which bounds the cost of matching. */
static int check_line(struct load_pairs *pairs, struct cursor *c, const char *start,
                      struct err *err)
{
    static const struct {
        const char *pattern;
        const char *format;
    } foreign[] = {
        {"---", "YAML; use --format yaml"},
        {"- *", "YAML; use --format yaml"},
        {"[[{]", "JSON; use --format json"},
        {"[[{][\"{]*", "JSON; use --format json"},
        {"\\[*([!=:])]", "an INI or TOML section; use kvctl import"},
        {"<[?!<]*", "XML or a merge conflict"},
        {"<*>", "XML or HTML"},
        {"export [A-Z_]*=*", "a .env file; use --format env"},
    };
    size_t key_len = strcspn(start, "=: \t");
    const char *value = start + key_len + strspn(start + key_len, ": \t");
    bool colon = start[key_len] == ':';
    bool nested = colon && c->heading > 0 && c->indent >= c->heading;

    c->heading = colon && matches("?(# *|&[A-Za-z]*)", value) ? c->indent + 1 : 0;
    for (size_t i = 0; i < ARRAY_LEN(foreign); i++) {
        if (nested || matches(foreign[i].pattern, start)) {
            return err_set(err, ERR_INVALID, "this is not a property but %s",
                           foreign[i].format);
        }
    }
    if (c->ignored && matches("spring.@(config.activate.|profiles[=: ])*", start)) {
        return err_set(
            err, ERR_INVALID,
            "Spring would apply this condition to the lines above the separator "
            "too; put an empty line before the separator");
    }
    if (colon && matches("@([\"'[{|>]*|* #*)", value)) {
        load_warn(pairs, "quotes, brackets and comments are part of the value; if this "
                         "is YAML, use --format yaml");
    } else if (matches("=*([ \t])@(\"*\"|'*')", value)) {
        load_warn(pairs, "the quotes are part of the value, as in Java");
    }
    return 0;
}

static int add_property(struct load_pairs *pairs, uint8_t *line, size_t len,
                        struct err *err)
{
    size_t key_len = 0;
    size_t at;
    bool separated = false;
    struct slice key, value;

    while (key_len < len && line[key_len] != '=' && line[key_len] != ':' &&
           !is_blank(line[key_len])) {
        key_len += line[key_len] == '\\' && key_len + 1 < len ? 2 : 1;
    }
    for (at = key_len; at < len; at++) {
        if (!separated && (line[at] == '=' || line[at] == ':')) {
            separated = true;
        } else if (!is_blank(line[at])) {
            break;
        }
    }
    if (at < len && is_blank(line[len - 1]) && line[len - 2] != '\\') {
        load_warn(pairs, "the spaces at the end are part of the value, as in Java; other "
                         "readers remove them");
    }
    for (size_t i = 0; i + 1 < len; i += 1 + (line[i] == '\\')) {
        if (line[i] == '\\' && isalnum(line[i + 1]) &&
            strchr("tnrfu", line[i + 1]) == NULL) {
            load_warn(pairs,
                      "the backslash is dropped, as in Java; write two backslashes "
                      "to keep it");
            break;
        }
    }
    if (!unescape(line, key_len, &key) || !unescape(line + at, len - at, &value)) {
        return err_set(err, ERR_INVALID,
                       "invalid \\uXXXX escape; write a backslash as two backslashes");
    }
    return load_pairs_add(pairs, key, value, 0, err);
}

/* Spring ignores a separator that continues a comment. */
static void take_separator(struct load_pairs *pairs, struct cursor *c, uint8_t sign)
{
    c->ignored = c->comment == sign;
    if (c->ignored) {
        load_warn(pairs, "after a comment line, Spring does not start another document");
    } else {
        pairs->document = pairs->line;
        c->heading = 0;
    }
}

int load_properties(struct load_pairs *pairs, struct slice text, struct err *err)
{
    struct cursor cursor = {.at = text.ptr, .end = text.ptr + text.len};
    uint8_t *line = mem_alloc(text.len + 1);
    int rc = 0;

    pairs->document = 1;
    while (rc == 0 && cursor.at < cursor.end) {
        struct slice trimmed;
        char start[START_MAX];
        size_t len;

        pairs->line = cursor.line + 1;
        len = join_lines(&cursor, line);
        trimmed = slice_trim(slice_of(line, len));
        snprintf(start, sizeof(start), "%.*s", (int)trimmed.len, trimmed.ptr);
        if (cursor.indent == 0 && matches("[#!]---", start)) {
            take_separator(pairs, &cursor, line[0]);
        } else if (len > 0 && (line[0] == '#' || line[0] == '!')) {
            cursor.comment = line[0];
        } else if (len == 0) {
            cursor.comment = 0;
        } else {
            cursor.comment = 0;
            rc = check_line(pairs, &cursor, start, err);
            rc = rc == 0 ? add_property(pairs, line, len, err) : rc;
        }
        if (rc != 0) {
            err_prefix(err, rc, "%s, line %zu", pairs->path, pairs->line);
        }
    }
    free(line);
    return rc;
}
