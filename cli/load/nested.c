#include "cli/load/nested.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cli/load/list_order.h"
#include "cli/load/losses.h"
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

static json_t *item_of(const json_t *object, size_t i)
{
    char index[INDEX_TEXT_SIZE];

    return json_object_get(object, (const char *)index_text(i, index).ptr);
}

/* Is it an object with the names 0, 1 and so on? */
static bool is_numbered(const json_t *node)
{
    for (size_t i = 0; i < json_object_size(node); i++) {
        if (item_of(node, i) == NULL) {
            return false;
        }
    }
    return json_object_size(node) > 0;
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

/* A mark is [node, line, losses]. It holds the node, so that no other gets its address.
 */
static json_t *mark_of(const struct load_pairs *pairs, const json_t *node)
{
    uintptr_t address = (uintptr_t)node;

    return json_object_getn(pairs->marks, (const char *)&address, sizeof(address));
}

unsigned nested_losses(const struct load_pairs *pairs, const json_t *node)
{
    return (unsigned)json_integer_value(json_array_get(mark_of(pairs, node), 2));
}

void nested_mark(struct load_pairs *pairs, json_t *node, size_t line, unsigned losses)
{
    uintptr_t address = (uintptr_t)node;

    losses |= nested_losses(pairs, node);
    pairs->marks = pairs->marks != NULL ? pairs->marks : json_object();
    json_object_setn_new_nocheck(
        pairs->marks, (const char *)&address, sizeof(address),
        json_pack("[OII]", node, (json_int_t)line, (json_int_t)losses));
}

void nested_mark_type(struct load_pairs *pairs, json_t *scalar, bool is_string)
{
    if (is_typed(json_string_value(scalar), json_string_length(scalar)) == is_string) {
        nested_mark(pairs, scalar, pairs->line, is_string ? LOSS_STRING : LOSS_TYPE);
    }
}

void nested_mark_collection(struct load_pairs *pairs, json_t *node, size_t line)
{
    if (json_object_size(node) + json_array_size(node) == 0) {
        nested_mark(pairs, node, line, LOSS_EMPTY);
    } else if (is_numbered(node)) {
        nested_mark(pairs, node, line, LOSS_NUMBERED);
    }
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
        load_warn(pairs,
                  "a slash in a name starts a directory, here and below, so dump "
                  "may return it as nesting; to keep such names, use kvctl import");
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
    uint8_t *key;
    size_t room;
};

static int flatten(struct walk *w, json_t *node, size_t len, struct slice name,
                   struct err *err);

static int add_leaf(struct walk *w, const json_t *node, size_t len, struct err *err)
{
    struct slice value = json_is_string(node) ? text_of(node) : slice_str("");
    struct load_pair *pair;
    int rc = load_pairs_add(w->pairs, slice_of(w->key, len), value, 0, err);

    if (rc != 0) {
        return rc;
    }
    pair = &w->pairs->items[w->pairs->n - 1];
    if (!json_is_string(node)) {
        pair->kind = json_is_array(node) ? LOAD_EMPTY_LIST : LOAD_EMPTY_MAPPING;
    } else if (value.len == 0 && w->key[len - 1] == '/') {
        pair->losses = LOSS_FOLDER;
    }
    return 0;
}

static int flatten_list(struct walk *w, const json_t *list, size_t len, struct err *err)
{
    struct load_pairs *pairs = w->pairs;
    char index[INDEX_TEXT_SIZE];

    for (size_t i = 0; i < json_array_size(list); i++) {
        size_t first = pairs->n;
        bool stored = false;
        int rc = flatten(w, json_array_get(list, i), len, index_text(i, index), err);

        if (rc != 0) {
            return rc;
        }
        for (size_t k = first; k < pairs->n; k++) { /* an outer list overwrites this */
            pairs->items[k].in_list = pairs->items[k].key.len - len;
            stored |= pairs->items[k].kind == LOAD_VALUE;
        }
        if (!stored && i + 1 < json_array_size(list)) {
            pairs->items[first].losses |= LOSS_GAP;
        }
    }
    return 0;
}

static void pass_on_mark(struct load_pairs *pairs, const json_t *node, bool is_root,
                         struct load_pair *first)
{
    unsigned losses = nested_losses(pairs, node);

    if (is_root) {
        losses = json_is_array(node) ? LOSS_TOP_LIST : losses & ~(unsigned)LOSS_NUMBERED;
    }
    first->losses |= losses;
    if (first->line == 0) {
        first->line = (size_t)json_integer_value(json_array_get(mark_of(pairs, node), 1));
    }
}

/* The node is called `name`, below the first `len` bytes of the key. Adds at least one
 * pair, except for an empty document. */
static int flatten(struct walk *w, json_t *node, size_t len, struct slice name,
                   struct err *err)
{
    size_t first = w->pairs->n;
    int rc = load_pairs_count_bytes(w->pairs, name.len, err);

    if (rc != 0 || len + 1 + name.len > LIMIT_CLIENT_SEND) {
        return rc != 0 ? rc : err_set(err, ERR_TOO_BIG, "a key is too long");
    }
    if (w->key == NULL || len + 1 + name.len > w->room) {
        w->room = 2 * (len + 1 + name.len);
        w->key = mem_grow(w->key, w->room);
    }
    if (len > 0) {
        w->key[len++] = '/';
    }
    memcpy(w->key + len, name.ptr, name.len);
    len += name.len;
    if (len > 0 && json_object_size(node) + json_array_size(node) == 0) {
        rc = add_leaf(w, node, len, err);
    } else {
        rc = flatten_list(w, node, len, err);
    }
    for (void *member = json_object_iter(node); rc == 0 && member != NULL;
         member = json_object_iter_next(node, member)) {
        rc = flatten(w, json_object_iter_value(member), len, name_at(member), err);
    }
    if (first < w->pairs->n) {
        pass_on_mark(w->pairs, node, len == 0, &w->pairs->items[first]);
    }
    return rc;
}

int nested_flatten(struct load_pairs *pairs, json_t *document, struct err *err)
{
    struct walk w = {.pairs = pairs};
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

/* The length of the key's first name in this object. A name is never empty, and a key
 * cannot be a directory too. */
static size_t name_length(const json_t *object, struct slice key)
{
    for (size_t len = 1; len + 1 < key.len; len++) {
        if (key.ptr[len] == '/' &&
            !json_is_string(json_object_getn(object, (const char *)key.ptr, len))) {
            return len;
        }
    }
    return key.len;
}

int nested_insert(struct load_pairs *counts, json_t *document, struct slice key,
                  size_t prefix_len, struct slice value, struct err *err)
{
    /* load_pairs_finish removes one slash from the beginning of a name. */
    prefix_len -= key.len == prefix_len || key.ptr[prefix_len] == '/';
    key = slice_of(key.ptr + prefix_len, key.len - prefix_len);
    if (!utf8_valid(key) || !utf8_valid(value)) {
        return err_set(err, ERR_INVALID, "it or its value is not UTF-8");
    }
    for (int depth = 1;; depth++) {
        const char *name = (const char *)key.ptr;
        size_t len = depth < LOAD_DEPTH_MAX ? name_length(document, key) : key.len;
        json_t *child = json_object_getn(document, name, len);

        if (len == key.len) {
            json_object_setn_new(
                document, name, len,
                json_stringn(value.len > 0 ? (const char *)value.ptr : "", value.len));
            return nested_count(counts, 1, 0, err);
        }
        if (child == NULL) {
            child = json_object();
            json_object_setn_new(document, name, len, child);
            counts->values++;
        }
        document = child;
        key = slice_of(key.ptr + len + 1, key.len - len - 1);
    }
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

static void write_scalar(struct buf *out, const json_t *node, bool yaml)
{
    if (is_typed(json_string_value(node), json_string_length(node))) {
        put(out, text_of(node));
    } else {
        write_text(out, text_of(node), yaml);
    }
}

static void write_node(struct buf *out, json_t *node, bool yaml, size_t depth)
{
    size_t n = json_object_size(node);
    void *member = json_object_iter(node);
    struct slice *names = mem_alloc((n + 1) * sizeof(*names));
    bool list = depth > 0 && is_numbered(node);
    size_t *order;

    for (size_t i = 0; i < n; i++, member = json_object_iter_next(node, member)) {
        names[i] = name_at(member);
    }
    order = list_order(names, n, 0);
    put(out, slice_str(yaml && n > 0 ? "" : list ? "[" : "{"));
    for (size_t i = 0; i < n; i++) {
        struct slice name = names[order[i]];
        json_t *child = json_object_getn(node, (const char *)name.ptr, name.len);

        put(out, slice_str(!yaml && i > 0 ? "," : ""));
        new_line(out, yaml ? depth : depth + 1);
        if (list) {
            put(out, slice_str(yaml ? "-" : ""));
        } else {
            write_name(out, name, yaml, depth);
        }
        put(out, slice_str((yaml ? json_is_string(child) : !list) ? " " : ""));
        if (json_is_string(child)) {
            write_scalar(out, child, yaml);
        } else {
            write_node(out, child, yaml, depth + 1);
        }
    }
    if (!yaml && n > 0) {
        new_line(out, depth);
    }
    put(out, slice_str(yaml && n > 0 ? "" : list ? "]" : "}"));
    free(order);
    free(names);
}

void nested_write(struct buf *out, json_t *document, enum load_format format)
{
    write_node(out, document, format == LOAD_YAML, 0);
    put(out, slice_str("\n"));
}
