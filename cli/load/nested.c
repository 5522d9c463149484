#include "cli/load/nested.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cli/print/literal.h"
#include "cli/print/quote.h"

#define NAME_SHOWN      100
#define EXACT_DIGITS    15   /* a double holds so many */
#define SIMPLE_KEY_MAX  1000 /* YAML needs "? " before a key of over 1024 characters */
#define INDEX_TEXT_SIZE 24

static struct slice text_of(const json_t *string)
{
    return slice_of(json_string_value(string), json_string_length(string));
}

static struct slice name_at(void *member)
{
    return slice_of(json_object_iter_key(member), json_object_iter_key_len(member));
}

static struct slice index_text(size_t i, char text[INDEX_TEXT_SIZE])
{
    snprintf(text, INDEX_TEXT_SIZE, "%zu", i);
    return slice_str(text);
}

static void put(struct buf *out, struct slice text)
{
    int rc = buf_append(out, text.ptr, text.len);

    CHECK(rc == 0);
}

/* ---- from a document to keys ---- */

int nested_count(struct load_pairs *pairs, size_t values, size_t depth, struct err *err)
{
    pairs->values += values;
    if (depth > LOAD_DEPTH_MAX) {
        return err_set(err, ERR_TOO_BIG, "more than %d levels of nesting",
                       LOAD_DEPTH_MAX);
    }
    return pairs->values <= LOAD_VALUES_MAX
               ? 0
               : err_set(err, ERR_TOO_BIG, "more than %d values, with aliases expanded",
                         LOAD_VALUES_MAX);
}

json_t *nested_list(struct load_pairs *pairs)
{
    json_t *list = json_array();
    uintptr_t address = (uintptr_t)list;

    pairs->list_lines = pairs->list_lines != NULL ? pairs->list_lines : json_object();
    json_object_setn_new_nocheck(pairs->list_lines, (const char *)&address,
                                 sizeof(address), json_integer((json_int_t)pairs->line));
    return list;
}

int nested_check_name(struct load_pairs *pairs, const json_t *object, const json_t *name,
                      struct err *err)
{
    struct slice text = text_of(name);
    char *shown;

    if (text.len == 0) {
        return err_set(err, ERR_INVALID,
                       "a name must be non-empty text; quote a value that begins with "
                       "{{, or render the template first");
    }
    if (!pairs->has_slash && memchr(text.ptr, '/', text.len) != NULL) {
        pairs->has_slash = true;
        load_warn(pairs, "a slash in a name starts a directory, here and below, so dump "
                         "returns it as nesting; to keep such names, use kvctl import");
    }
    if (json_object_getn(object, (const char *)text.ptr, text.len) == NULL) {
        return 0;
    }
    shown = plain_text(text, NAME_SHOWN);
    err_set(err, ERR_INVALID, "the name %s is repeated", shown);
    free(shown);
    return ERR_INVALID;
}

struct walk {
    struct load_pairs *pairs;
    uint8_t *key; /* LIMIT_CLIENT_SEND bytes, of which only the used ones are touched */
};

/* The node is called `name`, below the first `len` bytes of the key. */
static int flatten(struct walk *w, json_t *node, size_t len, struct slice name,
                   struct err *err)
{
    char index[INDEX_TEXT_SIZE];
    size_t first = w->pairs->n;
    uintptr_t address = (uintptr_t)node;
    int rc = load_pairs_count_bytes(w->pairs, name.len, err);

    if (rc != 0 || len + 1 + name.len > LIMIT_CLIENT_SEND) {
        return rc != 0 ? rc : err_set(err, ERR_TOO_BIG, "a key is too long");
    }
    if (len > 0) {
        w->key[len++] = '/';
    }
    memcpy(w->key + len, name.ptr, name.len);
    len += name.len;
    if (json_is_string(node)) {
        return load_pairs_add(w->pairs, slice_of(w->key, len), text_of(node), 0, err);
    }
    for (size_t i = 0; rc == 0 && i < json_array_size(node); i++) {
        rc = flatten(w, json_array_get(node, i), len, index_text(i, index), err);
    }
    for (size_t i = first; i < w->pairs->n; i++) { /* an outer list overwrites these */
        struct load_pair *pair = &w->pairs->items[i];

        pair->in_list = pair->key.len - len - (len > 0);
        pair->line = (size_t)json_integer_value(json_object_getn(
            w->pairs->list_lines, (const char *)&address, sizeof(address)));
    }
    for (void *member = json_object_iter(node); rc == 0 && member != NULL;
         member = json_object_iter_next(node, member)) {
        rc = flatten(w, json_object_iter_value(member), len, name_at(member), err);
    }
    return rc;
}

int nested_flatten(struct load_pairs *pairs, json_t *document, struct err *err)
{
    struct walk w = {.pairs = pairs, .key = mem_alloc(LIMIT_CLIENT_SEND)};
    int rc;

    pairs->line = 0;
    rc = json_is_string(document)
             ? err_set(err, ERR_INVALID,
                       "expected a mapping or a list, not a single value; check --format")
             : flatten(&w, document, 0, slice_str(""), err);
    free(w.key);
    return rc == 0 ? 0 : err_prefix(err, rc, "%s", pairs->path);
}

/* ---- from keys to a document ---- */

int nested_insert(struct load_pairs *counts, json_t *document, struct slice key,
                  struct slice value, struct err *err)
{
    if (!utf8_valid(key) || !utf8_valid(value)) {
        return err_set(err, ERR_INVALID, "it or its value is not UTF-8");
    }
    for (int depth = 0; depth < LOAD_DEPTH_MAX; depth++) {
        const char *name = (const char *)key.ptr;
        const char *slash = memchr(name, '/', key.len);
        size_t len = slash != NULL ? (size_t)(slash - name) : key.len;
        json_t *child = json_object_getn(document, name, len);

        if (len == 0) {
            return err_set(err, ERR_INVALID, "it has an empty name after a slash");
        }
        if (child != NULL && (slash == NULL || !json_is_object(child))) {
            return err_set(err, ERR_INVALID, "one of its directories is also a key");
        }
        if (child == NULL) {
            child = slash != NULL
                        ? json_object()
                        : json_stringn(value.len > 0 ? (const char *)value.ptr : "",
                                       value.len);
            json_object_setn_new(document, name, len, child);
            counts->values++;
        }
        if (slash == NULL) {
            return nested_count(counts, 0, 0, err);
        }
        document = child;
        key = slice_of(slash + 1, key.len - len - 1);
    }
    return err_set(err, ERR_INVALID, "it has more than %d levels", LOAD_DEPTH_MAX);
}

/* Is it a boolean or a number that every parser prints back unchanged? */
static bool is_typed(const char *text, size_t len)
{
    const char *digits = text + (text[0] == '-');
    const char *point = digits + strspn(digits, "0123456789");
    const char *end = *point == '.' ? point + 1 + strspn(point + 1, "0123456789") : point;

    if (strlen(text) != len || len > EXACT_DIGITS || strcmp(text, "-0") == 0) {
        return false;
    }
    if (point == digits) {
        return strcmp(text, "true") == 0 || strcmp(text, "false") == 0;
    }
    return *end == '\0' && (digits[0] != '0' || point == digits + 1) &&
           (end == point || (end[-1] > '0' && strncmp(digits, "0.0000", 6) != 0));
}

/* Is it a string without quotes in both YAML 1.1 and 1.2? text ends with a zero byte. */
static bool is_word(struct slice text)
{
    static const char *const typed[] = {"y",   "n",    "yes",   "no",  "on",
                                        "off", "true", "false", "null"};

    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];

        if (c == 0 || c > 127 ||
            (!isalpha(c) && (i == 0 || strchr("0123456789_.-/", c) == NULL))) {
            return false;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(typed); i++) {
        if (strcasecmp((const char *)text.ptr, typed[i]) == 0) {
            return false;
        }
    }
    return text.len > 0;
}

static void write_text(struct buf *out, struct slice text, bool yaml)
{
    int rc = yaml && is_word(text) ? buf_append(out, text.ptr, text.len)
                                   : literal_string(out, text);

    CHECK(rc == 0);
}

static void new_line(struct buf *out, size_t depth)
{
    put(out, slice_str(buf_len(out) > 0 ? "\n" : ""));
    for (size_t i = 0; i < depth; i++) {
        put(out, slice_str("  "));
    }
}

static void write_name(struct buf *out, struct slice name, bool yaml, size_t depth)
{
    bool explicit = yaml && 6 * name.len > SIMPLE_KEY_MAX; /* if all of it is escaped */

    put(out, slice_str(explicit ? "? " : ""));
    write_text(out, name, yaml);
    if (explicit) {
        new_line(out, depth);
    }
    put(out, slice_str(":"));
}

static json_t *item_of(const json_t *object, size_t i)
{
    char index[INDEX_TEXT_SIZE];

    return json_object_get(object, (const char *)index_text(i, index).ptr);
}

static void write_node(struct buf *out, json_t *node, bool yaml, size_t depth)
{
    size_t n = json_object_size(node);
    void *member = json_object_iter(node);
    bool list = depth > 0;

    if (json_is_string(node)) {
        if (is_typed(json_string_value(node), json_string_length(node))) {
            put(out, text_of(node));
        } else {
            write_text(out, text_of(node), yaml);
        }
        return;
    }
    for (size_t i = 0; list && i < n; i++) {
        list = item_of(node, i) != NULL;
    }
    put(out, slice_str(yaml && n > 0 ? "" : list ? "[" : "{"));
    for (size_t i = 0; i < n; i++, member = json_object_iter_next(node, member)) {
        json_t *child = list ? item_of(node, i) : json_object_iter_value(member);

        put(out, slice_str(!yaml && i > 0 ? "," : ""));
        new_line(out, yaml ? depth : depth + 1);
        if (list) {
            put(out, slice_str(yaml ? "-" : ""));
        } else {
            write_name(out, name_at(member), yaml, depth);
        }
        put(out, slice_str((yaml ? json_is_string(child) : !list) ? " " : ""));
        write_node(out, child, yaml, depth + 1);
    }
    if (!yaml && n > 0) {
        new_line(out, depth);
    }
    put(out, slice_str(yaml && n > 0 ? "" : list ? "]" : "}"));
}

void nested_write(struct buf *out, json_t *document, enum load_format format)
{
    write_node(out, document, format == LOAD_YAML, 0);
    put(out, slice_str("\n"));
}
