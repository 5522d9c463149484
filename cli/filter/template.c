/* Parses a template into a list of parts and renders them in order, repeating the parts
 * between each and end once per key. */
#include "cli/filter/template.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/invisible.h"
#include "base/mem.h"
#include "cli/env_file.h"
#include "cli/files/layout.h"
#include "cli/load/list_order.h"
#include "cli/print/literal.h"
#include "cli/print/quote.h"

#define PLACEHOLDER_SHOWN 60 /* bytes of an invalid placeholder */
#define FORMS             "{{/KEY}}, {{/KEY|DEFAULT}}, {{each /PREFIX/}} or {{host}}"
#define BRACES            "\"{{\""

enum part_kind {
    PART_TEXT,
    PART_KEY,
    PART_EACH,
    PART_END,
    PART_VALUE,
    PART_NAME,
    PART_HOST,
};

enum function {
    FUNCTION_NONE,
    FUNCTION_RAW,
    FUNCTION_JSON,
    FUNCTION_YAML,
    FUNCTION_SHELL,
    FUNCTION_INDENT,
    FUNCTION_COUNT,
};

static const char *const function_names[FUNCTION_COUNT] = {
    [FUNCTION_RAW] = "raw ",     [FUNCTION_JSON] = "json ",     [FUNCTION_YAML] = "yaml ",
    [FUNCTION_SHELL] = "shell ", [FUNCTION_INDENT] = "indent ",
};

/* Filters of consul-template, confd, Helm and Jinja. No default looks like the first
 * group. The others are also ordinary words, which released templates use as defaults. */
#define FILTERS                                                                          \
    "@(@(to|from|must|parse|regex)[A-Z]*|@(to|from)_@(json|yaml|nice_*)|tojson|"         \
    "b@(32|64)@(enc|dec)?(ode)|base64?(URL)@(En|De)code|@(sha1|sha256|md5)@(sum|Hex)|"   \
    "trim[A-Z]*|replaceAll*|squote|shellQuote|urlquery|urlencode|nindent*|"              \
    "indent@( [0-9]|\\()*|@(replace|printf|required|join|split|trunc)@( [\"'0-9]|\\()*)"
#define MAYBE_FILTERS "@(quote|indent|upper|lower|title|trim|escape|base64|required|safe)"
#define SPACED_FILTERS                                                                   \
    "@(json|yaml|toml|shell|sh|int|string|raw)" /* if written " | json" */
#define USE_FUNCTION                                                                     \
    "write {{json /KEY}}, {{yaml /KEY}}, {{shell /KEY}} or {{indent /KEY}}, or "         \
    "{{raw /KEY|DEFAULT}} if it is a default"

struct template_part {
    enum function function;
    struct slice margin; /* of FUNCTION_INDENT */
    bool detects_margin; /* YAML takes the block's indentation from the value */
    enum part_kind kind;
    size_t line;
    struct slice text; /* the literal text, the key or the prefix */
    struct slice fallback;
    bool optional; /* fallback is set */
    bool filtered; /* fallback is a filter and must never become the value */
    size_t end;    /* PART_EACH: index of its PART_END */
};

/* ---- parsing ---- */

/* The text of the current line so far, as a shell and as JSON or YAML would read it. */
struct context {
    uint8_t last;
    bool escaped;
    uint8_t shell; /* the open quote or backtick, # in a comment, or 0 */
    size_t nested; /* open $( and ${ inside double quotes, which have their own quotes */
    uint8_t data;  /* the open quote, or 0 */
    uint8_t sign;  /* the last byte that is not blank */
};

struct parser {
    struct template *template;
    struct template_part *parts;
    size_t n;
    size_t capacity;
    const uint8_t *start;
    struct slice rest;
    struct context context;
    struct buf written; /* the current line so far, with an x for each value */
    size_t block;      /* the least indentation inside the open YAML block scalar, or 0 */
    bool block_adapts; /* its next line sets its indentation */
    struct template_part next; /* the function of the placeholder being read */
    size_t line;
    bool in_each;
    size_t each; /* index of the open PART_EACH */
};

static int refuse(const struct parser *p, struct slice placeholder, const char *why,
                  struct err *err)
{
    char *shown = plain_text(placeholder, PLACEHOLDER_SHOWN);
    int rc = err_set(err, ERR_INVALID, "%s:%zu: {{%s}} %s", p->template->name, p->line,
                     shown, why);

    free(shown);
    return rc;
}

static void skip(struct parser *p, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        p->line += p->rest.ptr[i] == '\n';
    }
    p->rest = slice_of(p->rest.ptr + len, p->rest.len - len);
}

static void follow_shell(struct context *c, uint8_t byte, bool active)
{
    if (c->shell == '"' && active && (byte == '(' || byte == '{')) {
        c->nested += c->nested > 0 || c->last == '$';
    } else if (c->nested > 0) {
        c->nested -= active && (byte == ')' || byte == '}');
    } else if (byte == c->shell && byte != '#' && (active || byte == '\'')) {
        c->shell = 0;
    } else if (c->shell == 0 && active &&
               (byte == '"' || byte == '\'' || byte == '`' ||
                (byte == '#' && strchr(" \t;&|(", c->last) != NULL))) {
        c->shell = byte;
    }
}

static void follow(struct context *c, struct slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte = text.ptr[i];
        bool active = !c->escaped;

        follow_shell(c, byte, active);
        if (byte == c->data && (active || byte == '\'')) {
            c->data = 0;
        } else if (c->data == 0 &&
                   (byte == '"' || (byte == '\'' && strchr(":-[{,", c->sign) != NULL))) {
            c->data = byte;
        }
        c->escaped = active && byte == '\\';
        c->last = byte;
        c->sign = isblank(byte) ? c->sign : byte;
        if (byte == '\n' || byte == '\r') {
            *c = (struct context){0};
        }
    }
}

static size_t skip_spaces(struct slice line, size_t at)
{
    while (at < line.len && line.ptr[at] == ' ') {
        at++;
    }
    return at;
}

/* Opens a block if the line ends with a header such as | or >2-. Its content must be
 * indented further than the key, or without one, than the last dash. */
static void open_block(struct parser *p, struct slice line)
{
    size_t at = skip_spaces(line, 0);
    size_t column = at;
    size_t end = at;
    size_t digit = 0;

    while (end < line.len &&
           (line.ptr[end] != '#' || (end > 0 && !isblank(line.ptr[end - 1])))) {
        end++;
    }
    while (end > at && strchr(" \t+-123456789", line.ptr[end - 1]) != NULL) {
        end--;
        digit = isdigit(line.ptr[end]) ? (size_t)(line.ptr[end] - '0') : digit;
    }
    p->block = 0;
    if (end == at || (line.ptr[end - 1] != '|' && line.ptr[end - 1] != '>') ||
        (end - 1 > at && !isblank(line.ptr[end - 2]))) {
        return;
    }
    for (; line.ptr[at] == '-' && line.ptr[at + 1] == ' ';
         at = skip_spaces(line, at + 1)) {
        column = at;
    }
    p->block = (at == end - 1 ? column : at) + (digit > 0 ? digit : 1);
    p->block_adapts = digit == 0;
}

static void follow_blocks(struct parser *p, struct slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        struct slice line = buf_slice(&p->written);
        size_t indentation;

        if (text.ptr[i] != '\n' && text.ptr[i] != '\r') {
            int rc = buf_append(&p->written, text.ptr + i, 1);

            CHECK(rc == 0);
            continue;
        }
        indentation = skip_spaces(line, 0);
        if (indentation < line.len && (p->block == 0 || indentation < p->block)) {
            open_block(p, line);
        } else if (indentation < line.len && p->block_adapts) {
            p->block = indentation;
            p->block_adapts = false;
        }
        buf_clear(&p->written);
    }
}

static struct template_part *add_part(struct parser *p, enum part_kind kind,
                                      struct slice text)
{
    p->parts = array_grow(p->parts, p->n, &p->capacity, sizeof(*p->parts));
    p->parts[p->n] = p->next;
    p->parts[p->n].kind = kind;
    p->parts[p->n].line = p->line;
    p->parts[p->n].text = text;
    p->next = (struct template_part){0};
    if (kind != PART_EACH && kind != PART_END) {
        text = kind == PART_TEXT ? text : slice_str("x");
        follow(&p->context, text);
        follow_blocks(p, text);
    }
    return &p->parts[p->n++];
}

static bool begins_with(struct slice text, const char *word)
{
    return slice_starts_with(text, slice_str(word));
}

/* A key with such a character looks like another one, so its default would be used. */
static bool has_invisible(struct slice key)
{
    static const char *const marks[] = {"\t",           "\r",           "\xc2\xa0",
                                        "\xe2\x80\x8b", "\xe2\x80\xaf", "\xef\xbb\xbf"};

    for (size_t i = 0; i < ARRAY_LEN(marks); i++) {
        if (memmem(key.ptr, key.len, marks[i], strlen(marks[i])) != NULL) {
            return true;
        }
    }
    return false;
}

/* Only a warning, because hosts must keep rendering the releases that are stored. */
static void check_visible(struct parser *p, struct slice key, struct slice placeholder)
{
    if (p->template->warning.code == 0 && invisible_find(key) != 0) {
        refuse(p, placeholder, "has an invisible character in its key",
               &p->template->warning);
    }
}

static int parse_each(struct parser *p, struct slice placeholder, struct err *err)
{
    static const size_t word = sizeof("each ") - 1;
    struct slice prefix =
        slice_trim(slice_of(placeholder.ptr + word, placeholder.len - word));

    if (prefix.len == 0 || prefix.ptr[0] != '/' || prefix.ptr[prefix.len - 1] != '/') {
        return refuse(p, placeholder, "needs a prefix that begins and ends with a slash",
                      err);
    }
    if (p->in_each) {
        return refuse(p, placeholder, "cannot be nested", err);
    }
    check_visible(p, prefix, placeholder);
    p->in_each = true;
    p->each = p->n;
    add_part(p, PART_EACH, prefix);
    return 0;
}

/* Checks each part of the text after the first bar. A filter is only a warning here,
 * because hosts must keep rendering the releases that are already stored. */
static void check_default(struct parser *p, struct template_part *key,
                          struct slice placeholder, struct slice rest, bool spaced)
{
    struct template *template = p->template;

    while (rest.len > 0) {
        const uint8_t *bar = memchr(rest.ptr + 1, '|', rest.len - 1);
        size_t len = bar != NULL ? (size_t)(bar - rest.ptr) : rest.len;
        struct slice part = slice_trim(slice_of(rest.ptr + 1, len - 1));
        char word[PLACEHOLDER_SHOWN];

        snprintf(word, sizeof(word), "%.*s", (int)part.len, (const char *)part.ptr);
        key->filtered |= fnmatch(FILTERS, word, FNM_EXTMATCH) == 0;
        if (key->filtered && !template->has_filter) {
            template->has_filter = true;
            refuse(p, placeholder, "has a filter, which is not applied: " USE_FUNCTION,
                   &template->warning);
        } else if (template->warning.code == 0 &&
                   (fnmatch(MAYBE_FILTERS, word, FNM_EXTMATCH) == 0 ||
                    (spaced && fnmatch(SPACED_FILTERS, word, FNM_EXTMATCH) == 0))) {
            err_set(
                &template->warning, ERR_INVALID,
                "%s:%zu: \"%s\" after the bar is a default, not a filter: " USE_FUNCTION,
                template->name, p->line, word);
        }
        rest = slice_of(rest.ptr + len, rest.len - len);
    }
}

static int parse_key(struct parser *p, struct slice placeholder, struct err *err)
{
    const uint8_t *bar = memchr(placeholder.ptr, '|', placeholder.len);
    size_t len = bar != NULL ? (size_t)(bar - placeholder.ptr) : placeholder.len;
    struct slice key = slice_trim(slice_of(placeholder.ptr, len));
    struct template_part *part;

    if (memchr(placeholder.ptr, '{', placeholder.len) != NULL) {
        return refuse(p, placeholder, "cannot contain a brace", err); /* ambiguous */
    }
    if (has_invisible(key)) {
        return refuse(p, placeholder, "has an invisible character in its key", err);
    }
    check_visible(p, key, placeholder);
    part = add_part(p, PART_KEY, key);
    if (bar != NULL) {
        struct slice written = slice_of(bar + 1, placeholder.len - len - 1);

        part->optional = true;
        part->fallback = slice_trim(written);
        if (part->fallback.len == 0 && key.len == len) {
            part->fallback = written; /* {{/separator| }} */
        }
    }
    if (part->function == FUNCTION_RAW) {
        return 0;
    }
    if ((key.len < len && begins_with(part->fallback, "default ")) ||
        begins_with(part->fallback, "default \"") ||
        begins_with(part->fallback, "default(")) {
        return refuse(p, placeholder, "has no functions: write {{/KEY|DEFAULT}}", err);
    }
    check_default(p, part, placeholder,
                  slice_of(placeholder.ptr + len, placeholder.len - len), key.len < len);
    return 0;
}

static bool fits(const struct context *c, enum function function)
{
    if (function == FUNCTION_SHELL) {
        return c->shell == 0 && !c->escaped && c->last != '$';
    }
    if (function == FUNCTION_YAML && strchr(":-?[{,", c->sign) == NULL) {
        return false; /* in the middle of a plain scalar */
    }
    return (function != FUNCTION_JSON && function != FUNCTION_YAML) ||
           (c->data == 0 &&
            strchr(function == FUNCTION_YAML ? " \t[{," : " \t[{,:=(", c->last) != NULL);
}

/* Moves a leading function from the placeholder to p->next. A function protects the
 * surrounding structure only in the right position, which is checked here. */
static int parse_function(struct parser *p, struct slice *written, struct err *err)
{
    struct slice placeholder = slice_trim(*written);
    const uint8_t *open = written->ptr - strlen("{{");
    const uint8_t *margin = open;
    enum function function = FUNCTION_RAW;
    struct slice operand;

    while (function < FUNCTION_COUNT &&
           !begins_with(placeholder, function_names[function])) {
        function++;
    }
    if (function == FUNCTION_COUNT) {
        return 0;
    }
    operand = slice_trim(slice_of(placeholder.ptr + strlen(function_names[function]),
                                  placeholder.len - strlen(function_names[function])));
    if (!begins_with(operand, "/") && !slice_eq(operand, slice_str("value")) &&
        !slice_eq(operand, slice_str("name")) && !slice_eq(operand, slice_str("host"))) {
        return refuse(p, placeholder,
                      "needs /KEY, value, name or host after the function", err);
    }
    while (margin > p->start && isblank(margin[-1])) {
        margin--;
    }
    if (function == FUNCTION_INDENT &&
        (margin == open ||
         (margin > p->start && margin[-1] != '\n' && margin[-1] != '\r'))) {
        return refuse(p, placeholder, "must come first on an indented line", err);
    }
    if (function == FUNCTION_INDENT &&
        (p->block == 0 || skip_spaces(buf_slice(&p->written), 0) < p->block)) {
        return refuse(p, placeholder,
                      "must be inside a YAML block: write KEY: | above it, and indent it "
                      "further than KEY",
                      err);
    }
    if (!fits(&p->context, function)) {
        return refuse(
            p, placeholder,
            "writes its own quotes, so it must be a whole value, outside quotes "
            "and comments",
            err);
    }
    p->next = (struct template_part){.function = function,
                                     .margin = slice_of(margin, (size_t)(open - margin)),
                                     .detects_margin =
                                         function == FUNCTION_INDENT && p->block_adapts};
    *written = slice_of(operand.ptr, (size_t)(written->ptr + written->len - operand.ptr));
    return 0;
}

static int parse_placeholder(struct parser *p, struct slice written, struct err *err)
{
    static const struct {
        const char *word;
        enum part_kind kind;
        bool in_each;
    } words[] = {{"host", PART_HOST, false},
                 {"value", PART_VALUE, true},
                 {"name", PART_NAME, true},
                 {"end", PART_END, true}};
    struct slice placeholder = slice_trim(written);

    if (begins_with(placeholder, "/")) {
        return parse_key(p, written, err);
    }
    if (slice_eq(placeholder, slice_str(BRACES))) {
        add_part(p, PART_TEXT, slice_str("{{"));
        return 0;
    }
    if (begins_with(placeholder, "each ")) {
        return parse_each(p, placeholder, err);
    }
    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        if (!slice_eq(placeholder, slice_str(words[i].word))) {
            continue;
        }
        if (words[i].in_each && !p->in_each) {
            return refuse(p, placeholder, "is valid only inside {{each /PREFIX/}}", err);
        }
        if (words[i].kind == PART_END) {
            p->parts[p->each].end = p->n;
            p->in_each = false;
        }
        add_part(p, words[i].kind, placeholder);
        return 0;
    }
    return refuse(p, placeholder,
                  "is not a known placeholder: use " FORMS ", or {{" BRACES
                  "}} for literal braces",
                  err);
}

/* Parses the text up to the next placeholder, or that placeholder. In a run of opening
 * braces, the last two begin the placeholder. */
static int parse_part(struct parser *p, struct err *err)
{
    const uint8_t *open = memmem(p->rest.ptr, p->rest.len, "{{", 2);
    const uint8_t *end = p->rest.ptr + p->rest.len;
    const uint8_t *line_end, *close;
    struct slice placeholder;

    while (open != NULL && open + 2 < end && open[2] == '{') {
        open++;
    }
    if (open != p->rest.ptr) {
        size_t len = open != NULL ? (size_t)(open - p->rest.ptr) : p->rest.len;

        add_part(p, PART_TEXT, slice_of(p->rest.ptr, len));
        skip(p, len);
        return 0;
    }
    line_end = memchr(open, '\n', p->rest.len);
    line_end = line_end != NULL ? line_end : end;
    close = memmem(open + 2, (size_t)(line_end - open) - 2, "}}", 2);
    if (close == NULL) {
        return err_set(err, ERR_INVALID, "%s:%zu: {{ has no matching }}",
                       p->template->name, p->line);
    }
    placeholder = slice_of(open + 2, (size_t)(close - open) - 2);
    skip(p, placeholder.len + 4);
    return parse_function(p, &placeholder, err) == 0
               ? parse_placeholder(p, placeholder, err)
               : ERR_INVALID;
}

int template_parse(struct template *template, const char *name, struct slice text,
                   struct arena *arena, struct err *err)
{
    struct parser p = {.template = template,
                       .start = text.ptr,
                       .rest = text,
                       .written = BUF_SECRET(SIZE_MAX / 2),
                       .line = 1};
    size_t size;
    int rc = 0;

    *template = (struct template){.name = name};
    if (text.len > 0 && memmem(text.ptr, text.len, "{\0{", 3) != NULL) {
        return err_set(err, ERR_INVALID, "%s:1: the file is UTF-16; save it as UTF-8",
                       name);
    }
    while (rc == 0 && p.rest.len > 0) {
        rc = parse_part(&p, err);
    }
    if (rc == 0 && p.in_each) {
        p.line = p.parts[p.each].line;
        rc = refuse(&p, slice_str("each"), "has no {{end}}", err);
    }
    size = p.n * sizeof(*p.parts);
    template->parts = rc == 0 && p.n > 0 ? arena_try(arena, size) : NULL;
    if (template->parts != NULL) {
        memcpy(template->parts, p.parts, size);
        template->n = p.n;
    } else if (rc == 0 && p.n > 0) {
        rc = err_set(err, ERR_TOO_BIG, "%s is too large for a template", name);
    }
    free(p.parts);
    buf_close(&p.written);
    return rc;
}

/* ---- rendering ---- */

struct renderer {
    const struct template *template;
    struct values *values;
    const char *host;
    struct buf *out;
    struct slice name; /* of the current key in an each loop */
    struct slice value;
};

static int render_key(struct renderer *r, const struct template_part *part,
                      struct slice *text, struct err *err)
{
    struct values_read read;
    char *key;
    int rc = values_find(r->values, part->text, false, &read, err);

    if (rc != 0) {
        return err_prefix(err, rc, "%s:%zu", r->template->name, part->line);
    }
    if (read.n == 0 && (!part->optional || part->filtered)) {
        key = plain_text(part->text, PLACEHOLDER_SHOWN);
        rc = err_set(err, ERR_NOT_FOUND,
                     "%s:%zu: there is no key %s; if it is optional, use {{%s|DEFAULT}}",
                     r->template->name, part->line, key, key);
        free(key);
        return rc;
    }
    *text = read.n > 0 ? read.values[0].value : part->fallback;
    return 0;
}

/* A final line break is harmless where the line of the template ends anyway. */
static bool breaks_line(const struct renderer *r, const struct template_part *part,
                        struct slice value)
{
    const struct template_part *next = part + 1;
    bool ends_line = next == r->template->parts + r->template->n ||
                     (next->kind == PART_TEXT &&
                      (begins_with(next->text, "\n") || begins_with(next->text, "\r\n")));
    bool broken = false;

    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] == '\n' || value.ptr[i] == '\r') {
            broken = true;
        } else if (broken) {
            return true;
        }
    }
    return broken && !ends_line;
}

static bool begins_with_blank(struct slice text)
{
    size_t at = 0;
    size_t len;
    uint32_t rune = 0;

    while ((len = utf8_decode(slice_of(text.ptr + at, text.len - at), &rune)) > 0 &&
           literal_is_break(rune)) {
        at += len;
    }
    return rune == ' ' || rune == '\t';
}

static int insert(struct renderer *r, const struct template_part *part, struct slice text,
                  struct err *err)
{
    const char *why = "is not UTF-8";
    size_t before = buf_len(r->out);
    int rc;

    if (part->detects_margin && text.len > 0 && begins_with_blank(text)) {
        why = "begins with a blank; give the block its indentation, as in |2";
        rc = ERR_INVALID;
    } else if (part->function == FUNCTION_INDENT) {
        why = "has a control character or is not UTF-8";
        rc = literal_indented(r->out, text, part->margin);
    } else if (part->function == FUNCTION_SHELL) {
        why = "has a zero byte";
        rc = literal_shell(r->out, text);
    } else if (part->function == FUNCTION_JSON || part->function == FUNCTION_YAML) {
        rc = literal_string(r->out, text);
    } else {
        rc = buf_append(r->out, text.ptr, text.len);
    }
    if (rc == 0 && r->template->is_env && part->kind != PART_TEXT && text.len > 0 &&
        breaks_line(r, part,
                    slice_of(buf_slice(r->out).ptr + before, buf_len(r->out) - before))) {
        why = "contains a line break and would set another variable; for such values "
              "give --env a directory";
        rc = ERR_INVALID;
    }
    if (rc == ERR_INVALID) {
        return err_set(err, rc, "%s:%zu: a value %s", r->template->name, part->line, why);
    }
    return rc == 0 ? 0
                   : err_set(err, ERR_TOO_BIG, "%s:%zu: the output exceeds %zu MiB",
                             r->template->name, part->line, r->out->max >> 20);
}

static int render_part(struct renderer *r, const struct template_part *part,
                       struct err *err)
{
    struct slice text = part->text;
    int rc = 0;

    switch (part->kind) {
    case PART_KEY:
        rc = render_key(r, part, &text, err);
        break;
    case PART_VALUE:
        text = r->value;
        break;
    case PART_NAME:
        text = r->name;
        break;
    case PART_HOST:
        text = slice_str(r->host);
        break;
    case PART_TEXT:
    case PART_EACH:
    case PART_END:
        break;
    }
    return rc == 0 ? insert(r, part, text, err) : rc;
}

/* The caller frees the indexes. */
static size_t *order_of(const struct values_read *read)
{
    struct slice *keys = mem_alloc((read->n + 1) * sizeof(*keys));
    size_t *order;

    for (size_t i = 0; i < read->n; i++) {
        keys[i] = read->values[i].key;
    }
    order = list_order(keys, read->n, read->key.len);
    free(keys);
    return order;
}

/* Renders the parts between each and end once per key. */
static int render_each(struct renderer *r, const struct template_part *each,
                       struct err *err)
{
    const struct template_part *end = &r->template->parts[each->end];
    struct values_read read;
    size_t *order;
    int rc = values_find(r->values, each->text, true, &read, err);

    if (rc != 0) {
        return err_prefix(err, rc, "%s:%zu", r->template->name, each->line);
    }
    order = order_of(&read);
    for (size_t i = 0; rc == 0 && i < read.n; i++) {
        const struct value *item = &read.values[order[i]];
        struct slice key = item->key;

        if (item->value.len == 0 && key.ptr[key.len - 1] == '/') {
            continue; /* a folder key, as Consul has them */
        }
        r->name = slice_of(key.ptr + each->text.len, key.len - each->text.len);
        r->value = item->value;
        for (const struct template_part *part = each + 1; rc == 0 && part < end; part++) {
            rc = render_part(r, part, err);
        }
    }
    free(order);
    return rc;
}

int template_render(const struct template *template, struct values *values,
                    const char *host, struct buf *out, struct err *err)
{
    struct renderer r = {
        .template = template, .values = values, .host = host, .out = out};
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < template->n; i++) {
        const struct template_part *part = &template->parts[i];

        if (part->kind == PART_EACH) {
            rc = render_each(&r, part, err);
            i = part->end;
        } else {
            rc = render_part(&r, part, err);
        }
    }
    return rc;
}
