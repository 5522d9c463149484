/* Reads the YAML configuration file, in etcd's format: a mapping from options to values.
 *
 * A list becomes a comma-separated value. TLS options may be grouped in sections, without
 * their common prefix. An empty value sets nothing. All syntax errors and unknown or
 * repeated options are reported together, with line numbers.
 *
 * Earlier versions parsed `option: value` lines themselves and accepted some that are not
 * valid YAML. Such a file is parsed again with its values quoted. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/yaml_input.h"
#include "node/config/settings.h"

struct yaml_file {
    struct settings *settings;
    const char *path;
    yaml_document_t document;
    bool seen[OPTIONS_MAX]; /* by option */
    size_t n_merges;        /* so far; aliases can form a cycle */
    bool merging;           /* a key that was seen already is overridden, not repeated */
    bool is_yaml;           /* part of it parsed */
};

/* ---- sections ---- */

#define PREFIXES   2
#define MERGES_MAX 64

static const struct section {
    const char *name;
    const char *prefixes[PREFIXES]; /* of the section's options */
} sections[] = {
    {"client-transport-security", {"", "client-cert-"}},
    {"peer-transport-security", {"peer-", "peer-cert-"}},
    {"socket-options", {"socket-", ""}},
};

static const struct section *find_section(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(sections); i++) {
        if (strcmp(sections[i].name, name) == 0) {
            return &sections[i];
        }
    }
    return NULL;
}

static size_t find_option(const struct section *section, const char *key)
{
    size_t option = options_count();

    if (section == NULL) {
        return options_find(key);
    }
    for (size_t i = 0; i < PREFIXES && option == options_count(); i++) {
        char *flag = mem_printf("%s%s", section->prefixes[i], key);

        option = options_find(flag);
        free(flag);
    }
    return option;
}

/* ---- values ---- */

static void fault(const struct yaml_file *file, const yaml_node_t *node, const char *key,
                  const char *why)
{
    struct err err;

    err_set(&err, ERR_INVALID, "%s:%zu: %s%s%s", file->path, node->start_mark.line + 1,
            key, key[0] != '\0' ? " " : "", why);
    settings_fault(file->settings, &err);
}

static bool is_plain(const yaml_node_t *node)
{
    return node->type == YAML_SCALAR_NODE &&
           node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
}

/* Unquoted, these mean null. */
static bool is_null(const yaml_node_t *node)
{
    const char *text = (const char *)node->data.scalar.value;

    return node->data.scalar.length == 0 ||
           (is_plain(node) && (strcmp(text, "~") == 0 || strcmp(text, "null") == 0));
}

/* Null and NULL, too, unless the option could take them as a name or a path. */
static bool is_unset(size_t option, const yaml_node_t *node)
{
    enum option_kind kind = options_at(option)->kind;
    const char *text = (const char *)node->data.scalar.value;

    return is_plain(node) && kind != OPTION_TEXT && kind != OPTION_FILE &&
           (strcmp(text, "Null") == 0 || strcmp(text, "NULL") == 0);
}

/* Reads a scalar, or a list of scalars joined by commas. False for any other node. */
static bool value_of(struct yaml_file *file, const yaml_node_t *node, struct buf *out)
{
    if (node->type == YAML_SCALAR_NODE) {
        if (!is_null(node)) {
            buf_append(out, node->data.scalar.value, node->data.scalar.length);
        }
        return memchr(node->data.scalar.value, '\0', node->data.scalar.length) == NULL;
    }
    if (node->type != YAML_SEQUENCE_NODE) {
        return false;
    }
    for (const yaml_node_item_t *item = node->data.sequence.items.start;
         item < node->data.sequence.items.top; item++) {
        const yaml_node_t *one = yaml_document_get_node(&file->document, *item);

        if (one->type != YAML_SCALAR_NODE) {
            return false;
        }
        if (item > node->data.sequence.items.start) {
            buf_append(out, ",", 1);
        }
        if (!value_of(file, one, out)) {
            return false;
        }
    }
    return true;
}

/* An unsupported section is rejected regardless of its content. */
static bool text_of(struct yaml_file *file, size_t option, const yaml_node_t *node,
                    struct buf *out)
{
    if (node->type == YAML_MAPPING_NODE && options_at(option)->kind == OPTION_FOREIGN) {
        buf_append(out, "{...}", 5);
        return true;
    }
    return is_unset(option, node) || value_of(file, node, out);
}

/* List items are joined with commas, so the item "a,b" would admit the names a and b, and
 * a single empty item would admit every name. */
static bool widens_allowed_names(struct yaml_file *file, size_t option,
                                 const yaml_node_t *node)
{
    if (node->type != YAML_SEQUENCE_NODE ||
        strstr(options_at(option)->flag, "-cert-allowed-") == NULL) {
        return false;
    }
    for (const yaml_node_item_t *id = node->data.sequence.items.start;
         id < node->data.sequence.items.top; id++) {
        const yaml_node_t *item = yaml_document_get_node(&file->document, *id);

        if (item->type == YAML_SCALAR_NODE &&
            (is_null(item) ||
             strchr((const char *)item->data.scalar.value, ',') != NULL)) {
            return true;
        }
    }
    return false;
}

static void put_value(struct yaml_file *file, size_t option, const yaml_node_t *key,
                      const yaml_node_t *value)
{
    const char *name = (const char *)key->data.scalar.value;
    struct buf text = BUF_INIT(SETTINGS_FILE_MAX * 2);

    if (file->seen[option]) {
        if (!file->merging) {
            fault(file, key, name, "is set more than once");
        }
    } else if (widens_allowed_names(file, option, value)) {
        fault(file, value, name,
              "must not list a name that is empty or contains a comma");
    } else if (!text_of(file, option, value, &text)) {
        fault(file, value, name, "must be a string or a list of strings");
    } else if (buf_len(&text) > 0) {
        char *where =
            mem_printf("%s:%zu: %s", file->path, key->start_mark.line + 1, name);

        buf_append(&text, "", 1);
        if (settings_put(file->settings, option, SETTING_FILE, where,
                         (const char *)buf_slice(&text).ptr)) {
            file->settings->items[option].unquoted = is_plain(value);
        }
        free(where);
    }
    file->seen[option] = true;
    buf_close(&text);
}

/* ---- options ---- */

static void unknown(const struct yaml_file *file, const struct section *section,
                    const yaml_node_t *key)
{
    const char *name = (const char *)key->data.scalar.value;
    const char *meant = section == NULL ? options_suggest(name) : NULL;
    struct err err;

    if (meant != NULL) {
        err_set(&err, ERR_INVALID, "%s:%zu: unknown option %s; did you mean %s?",
                file->path, key->start_mark.line + 1, name, meant);
    } else {
        err_set(&err, ERR_INVALID, "%s:%zu: unknown option %s%s%s; see kvd --help",
                file->path, key->start_mark.line + 1, name, section != NULL ? " in " : "",
                section != NULL ? section->name : "");
    }
    settings_fault(file->settings, &err);
}

static void read_mapping(struct yaml_file *file, const struct section *section,
                         const yaml_node_t *mapping);

static void read_pair(struct yaml_file *file, const struct section *section,
                      const yaml_node_pair_t *pair)
{
    const yaml_node_t *key = yaml_document_get_node(&file->document, pair->key);
    const yaml_node_t *value = yaml_document_get_node(&file->document, pair->value);
    const struct section *inner;
    size_t option;

    if (key->type != YAML_SCALAR_NODE) {
        fault(file, key, "", "expected \"option: value\"");
        return;
    }
    inner = section == NULL ? find_section((const char *)key->data.scalar.value) : NULL;
    if (inner != NULL && value->type == YAML_MAPPING_NODE) {
        read_mapping(file, inner, value);
        return;
    }
    option = find_option(section, (const char *)key->data.scalar.value);
    if (inner != NULL && value->type == YAML_SCALAR_NODE && is_null(value)) {
        return; /* an empty section */
    }
    if (option == options_count() || options_at(option)->kind == OPTION_META) {
        unknown(file, section, key);
    } else {
        put_value(file, option, key, value);
    }
}

static bool is_merge_key(struct yaml_file *file, const yaml_node_pair_t *pair)
{
    const yaml_node_t *key = yaml_document_get_node(&file->document, pair->key);

    return is_plain(key) && strcmp((const char *)key->data.scalar.value, "<<") == 0;
}

/* The value of YAML 1.1's merge key: a mapping, or a list of them. */
static void merge(struct yaml_file *file, const struct section *section,
                  yaml_node_item_t id)
{
    const yaml_node_t *node = yaml_document_get_node(&file->document, id);
    bool was_merging = file->merging;

    file->merging = true;
    if (++file->n_merges > MERGES_MAX) {
        fault(file, node, "<<", "merges too many mappings");
    } else if (node->type == YAML_MAPPING_NODE) {
        read_mapping(file, section, node);
    } else if (node->type == YAML_SEQUENCE_NODE) {
        for (const yaml_node_item_t *item = node->data.sequence.items.start;
             item < node->data.sequence.items.top; item++) {
            merge(file, section, *item);
        }
    } else {
        fault(file, node, "<<", "must refer to a mapping");
    }
    file->merging = was_merging;
}

/* A mapping's own keys take precedence over merged ones, wherever they stand. */
static void read_mapping(struct yaml_file *file, const struct section *section,
                         const yaml_node_t *mapping)
{
    const yaml_node_pair_t *start = mapping->data.mapping.pairs.start;
    const yaml_node_pair_t *end = mapping->data.mapping.pairs.top;

    for (const yaml_node_pair_t *pair = start; pair < end; pair++) {
        if (!is_merge_key(file, pair)) {
            read_pair(file, section, pair);
        }
    }
    for (const yaml_node_pair_t *pair = start; pair < end; pair++) {
        if (is_merge_key(file, pair)) {
            merge(file, section, pair->value);
        }
    }
}

/* ---- text ---- */

/* The parser reports a missing colon or closing quote at a later position. */
static void explain(const struct yaml_file *file, const yaml_parser_t *parser,
                    struct slice text, struct err *err)
{
    const yaml_mark_t *problem = &parser->problem_mark;
    bool is_tab = problem->index < text.len && text.ptr[problem->index] == '\t';
    bool scans = parser->error == YAML_SCANNER_ERROR && parser->context != NULL;
    const yaml_mark_t *mark = scans && !is_tab ? &parser->context_mark : problem;

    err_set(err, ERR_INVALID, "%s:%zu: %s; %s", file->path, mark->line + 1,
            parser->problem != NULL ? parser->problem : "out of memory",
            is_tab ? "indent with spaces, not tabs"
                   : "expected \"option: value\" on this line and the previous one; "
                     "quote values that contain \": \" or YAML special characters");
}

/* Reads every document. Returns false and sets err if the text is not a YAML mapping. */
static bool read_text(struct yaml_file *file, struct slice text, struct err *err)
{
    const yaml_node_t *root = NULL;
    yaml_parser_t parser;
    bool good = true;
    size_t line;

    if (yaml_input_open(&parser, text, &line, err) != 0) {
        err_prefix(err, ERR_INVALID, "%s:%zu", file->path, line);
        return false;
    }
    do {
        if (yaml_parser_load(&parser, &file->document) != 1) {
            explain(file, &parser, text, err);
            good = false;
            break;
        }
        root = yaml_document_get_root_node(&file->document);
        if (root != NULL && root->type == YAML_MAPPING_NODE) {
            file->is_yaml = true;
            read_mapping(file, NULL, root);
        } else if (root != NULL && (root->type != YAML_SCALAR_NODE || !is_null(root))) {
            err_set(err, ERR_INVALID, "%s:%zu: expected \"option: value\"", file->path,
                    root->start_mark.line + 1);
            good = false;
        }
        yaml_document_delete(&file->document);
    } while (good && root != NULL);
    yaml_parser_delete(&parser);
    return good;
}

/* Quotes the value of an `option: value` line; copies other lines unchanged. */
static void quote_line(const char *line, size_t len, struct buf *out)
{
    size_t name = strspn(line, "abcdefghijklmnopqrstuvwxyz0123456789-");
    const char *end = line + len;
    const char *at = line + name;

    if (name == 0 || name >= len || *at != ':') {
        buf_append(out, line, len);
        return;
    }
    at++;
    while (at < end && (*at == ' ' || *at == '\t')) {
        at++;
    }
    buf_append(out, line, name);
    buf_append(out, ": ", 2);
    if (at == end || strchr("'\"[#\r", *at) != NULL) {
        buf_append(out, at, (size_t)(end - at));
        return;
    }
    buf_append(out, "'", 1);
    for (; at < end && !(at[0] == ' ' && at + 1 < end && at[1] == '#') && *at != '\r';
         at++) {
        buf_append(out, *at == '\'' ? "''" : at, *at == '\'' ? 2 : 1);
    }
    buf_append(out, "'", 1);
}

char *settings_quote_values(const char *text)
{
    struct buf out = BUF_INIT(strlen(text) * 4 + KIB);
    char *quoted;

    while (*text != '\0') {
        size_t len = strcspn(text, "\n");

        quote_line(text, len, &out);
        buf_append(&out, "\n", 1);
        text += len + (text[len] == '\n');
    }
    buf_append(&out, "", 1);
    quoted = mem_strdup((const char *)buf_slice(&out).ptr);
    buf_close(&out);
    return quoted;
}

void settings_read_text(struct settings *settings, const char *path, const char *text)
{
    struct yaml_file file = {.settings = settings, .path = path};
    char *quoted = settings_quote_values(text);
    struct err again;
    struct err err;

    if (!read_text(&file, slice_str(text), &err) &&
        (file.is_yaml || !read_text(&file, slice_str(quoted), &again))) {
        settings_fault(settings, &err);
    }
    free(quoted);
}

int settings_read_file(struct settings *settings, const char *path, struct err *err)
{
    FILE *file = fopen(path, "re");
    char *text;
    size_t len;
    int rc = 0;

    if (file == NULL) {
        return err_set(err, ERR_IO, "--config-file=%s: %s", path, strerror(errno));
    }
    text = mem_alloc(SETTINGS_FILE_MAX + 1);
    len = fread(text, 1, SETTINGS_FILE_MAX + 1, file);
    if (ferror(file)) {
        rc = err_set(err, ERR_IO, "--config-file=%s: %s", path, strerror(errno));
    } else if (len > SETTINGS_FILE_MAX || memchr(text, '\0', len) != NULL) {
        rc = err_set(err, ERR_INVALID,
                     "--config-file=%s: not a text file of at most %d KiB", path,
                     SETTINGS_FILE_MAX / 1024);
    } else {
        text[len] = '\0';
        settings_read_text(settings, path, text);
    }
    free(text);
    fclose(file);
    return rc;
}
