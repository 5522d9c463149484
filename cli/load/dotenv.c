/* The values of a .env file: comments, escapes and variables. cli/env_file.c finds the
 * names and quotes.
 *
 * The format has no specification. Where the dotenv libraries of Node, Python and PHP and
 * Docker Compose read a value differently, a warning names the line. */
#include <ctype.h>
#include <jansson.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/utf8.h"
#include "cli/env_file.h"
#include "cli/load/formats.h"

struct reader {
    struct load_pairs *pairs;
    json_t *defined; /* the index of each name's latest pair */
    bool cr_lines;   /* lines end with CR alone */
    const char *doubt;
    struct slice rest; /* of the value as written */
    uint8_t quote;
    struct buf value;
};

static int peek(const struct reader *r, size_t at)
{
    return at < r->rest.len ? r->rest.ptr[at] : 0;
}

static struct slice take(struct reader *r, size_t len)
{
    struct slice taken = slice_of(r->rest.ptr, len);

    r->rest = slice_of(r->rest.ptr + len, r->rest.len - len);
    return taken;
}

static bool take_byte(struct reader *r, int byte)
{
    return take(r, peek(r, 0) == byte).len > 0;
}

/* `out` is NULL in a default that is not needed. */
static int append(struct buf *out, struct slice text, struct err *err)
{
    return out == NULL || buf_append(out, text.ptr, text.len) == 0
               ? 0
               : err_set(err, ERR_TOO_BIG, "the value exceeds %zu MiB", out->max >> 20);
}

/* As in a shell, an earlier line takes precedence over the environment. */
static struct slice look_up(struct reader *r, const char *name)
{
    const json_t *index = json_object_get(r->defined, name);
    const char *inherited = getenv(name);

    if (index != NULL) {
        struct slice value = r->pairs->items[json_integer_value(index)].value;

        return value.len > 0 ? value : slice_str("");
    }
    return inherited != NULL ? slice_str(inherited) : slice_of(NULL, 0);
}

static int decode(struct reader *r, struct buf *out, int depth, struct err *err);

/* After the $ of $NAME, ${NAME}, ${NAME:-DEFAULT} or ${NAME:?MESSAGE}. Without the colon,
 * an empty value counts as set. */
static int expand(struct reader *r, struct buf *out, int depth, struct err *err)
{
    bool braces = take_byte(r, '{');
    char name[256] = "";
    struct slice value;
    bool colon, set;
    int form, rc = 0;

    for (size_t i = 0; i + 1 < sizeof(name) && (isalnum(peek(r, 0)) || peek(r, 0) == '_');
         i++) {
        name[i] = (char)*take(r, 1).ptr;
    }
    colon = braces && take_byte(r, ':');
    form = braces ? peek(r, 0) : '}';
    if (name[0] == '\0' || (form != '-' && form != '?' && (form != '}' || colon))) {
        return err_set(err, ERR_INVALID,
                       "only $NAME, ${NAME}, ${NAME:-DEFAULT} and ${NAME:?MESSAGE} are "
                       "expanded; use single quotes to keep the $");
    }
    if (depth == LOAD_DEPTH_MAX) {
        return err_set(err, ERR_TOO_BIG, "more than %d nested defaults", LOAD_DEPTH_MAX);
    }
    value = look_up(r, name);
    set = value.ptr != NULL && (value.len > 0 || !colon);
    if (form != '}') {
        take(r, 1);
        rc = decode(r, !set && form == '-' ? out : NULL, depth + 1, err);
    }
    if (rc == 0 && braces && !take_byte(r, '}')) {
        return err_set(err, ERR_INVALID, "${ has no matching }");
    }
    if (rc == 0 && !set && form != '-' && out != NULL) {
        /* Without braces, the name may be a part of a password. */
        return err_set(err, ERR_INVALID,
                       "%s has no value on an earlier line or in the environment; set "
                       "it, write ${NAME:-DEFAULT}, or use single quotes to keep the $",
                       braces ? name : "a variable");
    }
    return rc == 0 && set ? append(out, value, err) : rc;
}

static int decode_dollar(struct reader *r, struct buf *out, int depth, struct err *err)
{
    enum load_variables mode = r->pairs->variables;
    int next = peek(r, 0);
    bool certain = next == '{' || next == '(' || next == '_' || isupper(next);

    if (mode == LOAD_VARIABLES_EXPAND && (certain || islower(next))) {
        return expand(r, out, depth, err);
    }
    if (mode == LOAD_VARIABLES_REJECT && certain) {
        return err_set(err, ERR_INVALID,
                       "variables are not expanded by default; use --variables expand or "
                       "--variables literal, or single quotes to keep the $");
    }
    if (mode != LOAD_VARIABLES_LITERAL && (next == '$' || islower(next))) {
        r->doubt = "the $ is kept, but Docker Compose substitutes it; use single quotes";
    }
    return append(out, slice_str(take_byte(r, '$') ? "$$" : "$"), err);
}

/* Decodes to the end of the value or, inside ${...}, to the closing brace. */
static int decode(struct reader *r, struct buf *out, int depth, struct err *err)
{
    static const char letters[] = "nr$t\"\\";
    bool plain = r->quote == '\'' || r->quote == '`';
    int rc = 0;

    while (rc == 0 && r->rest.len > 0 && (depth == 0 || peek(r, 0) != '}')) {
        uint8_t c = *take(r, 1).ptr;
        const char *escape =
            c == '\\' && peek(r, 0) != 0 ? strchr(letters, peek(r, 0)) : NULL;

        if (c == '$' && !plain) {
            rc = decode_dollar(r, out, depth, err);
            continue;
        }
        if (escape != NULL &&
            (r->quote == '"' || (!plain && *escape == '$' &&
                                 r->pairs->variables == LOAD_VARIABLES_EXPAND))) {
            c = "\n\r$\t\"\\"[escape - letters];
            take(r, 1);
            if (escape >= strchr(letters, 't')) {
                r->doubt = "\\t, \\\" and \\\\ are decoded, but Node's dotenv keeps the "
                           "backslash; use single quotes";
            }
        } else if (c == '\r' && (take_byte(r, '\n') || r->cr_lines)) {
            c = '\n';
        }
        rc = append(out, slice_of(&c, 1), err);
    }
    return rc;
}

/* Removes the comment from a value without quotes. */
static void cut_comment(struct reader *r)
{
    struct slice text = r->rest;

    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != '#') {
            continue;
        }
        if (i > 0 && isblank(text.ptr[i - 1])) {
            text.len = i;
        } else if (i == 0 && isblank(peek(r, 1))) {
            r->doubt = "the value is empty, but some readers take the comment for the "
                       "value; put a space before the #";
            text.len = 0;
        } else {
            r->doubt = "the # is part of the value, but Node's dotenv starts a comment "
                       "there; quote the value";
        }
    }
    r->rest = slice_trim(text);
    if (r->rest.len > 0 && r->rest.ptr[r->rest.len - 1] == '\\') {
        r->doubt = "the final backslash is kept, but shells and systemd continue the "
                   "line; use single quotes";
    }
}

static int read_value(void *owner, struct slice *value, uint8_t quote, struct err *err)
{
    struct reader *r = owner;
    int rc;

    r->rest = *value;
    r->quote = quote;
    r->doubt = quote == '`' ? "backticks are read as quotes, as in Node's dotenv; other "
                              "readers keep them or run a command; use single quotes"
                            : NULL;
    if (quote == 0) {
        cut_comment(r);
    }
    buf_clear(&r->value);
    rc = decode(r, &r->value, 0, err);
    *value = buf_len(&r->value) > 0 ? buf_slice(&r->value) : slice_str("");
    if (rc == 0 && r->doubt != NULL) {
        load_warn(r->pairs, r->doubt);
    }
    return rc;
}

static int add_variable(void *owner, struct slice name, struct slice value,
                        struct err *err)
{
    struct reader *r = owner;

    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];

        if (c > 127 || (!isalnum(c) && c != '_' && c != '.' && c != '-')) {
            return err_set(err, ERR_INVALID,
                           "a name consists of letters, digits, _, . and -");
        }
    }
    if (!utf8_valid(value)) {
        return err_set(err, ERR_INVALID,
                       "the value is not UTF-8; save the file as UTF-8");
    }
    if (r->pairs->variables == LOAD_VARIABLES_EXPAND) {
        json_object_setn_new(r->defined, (const char *)name.ptr, name.len,
                             json_integer((json_int_t)r->pairs->n));
    }
    return load_pairs_add(r->pairs, name, value, 0, err);
}

int load_dotenv(struct load_pairs *pairs, struct slice text, struct err *err)
{
    struct reader r = {.pairs = pairs,
                       .defined = json_object(),
                       .cr_lines = memchr(text.ptr, '\n', text.len) == NULL,
                       .value = BUF_INIT(LIMIT_CLIENT_SEND)};
    const struct env_file file = {.path = pairs->path,
                                  .line = &pairs->line,
                                  .decode = read_value,
                                  .add = add_variable,
                                  .owner = &r};
    int rc = env_file_parse(&file, text, err);

    buf_close(&r.value);
    json_decref(r.defined);
    return rc;
}
