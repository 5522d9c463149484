/* Parses the --token-issuers file, a YAML list of issuers. Fields are defined in a table;
 * unknown or invalid ones are reported with their line number. Keys come from separate
 * files or a command, in the form that the issuer publishes. Relative paths are resolved
 * against this file's directory. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "base/yaml_input.h"
#include "node/auth/issuers_private.h"

struct reader {
    const char *path;
    struct issuers *issuers;
    yaml_document_t document;
    struct err *err;
};

static int fail_at(const struct reader *reader, const yaml_node_t *node, const char *name,
                   const char *why)
{
    return err_set(reader->err, ERR_INVALID, "%s:%zu: %s %s", reader->path,
                   node->start_mark.line + 1, name, why);
}

static const yaml_node_t *node_at(struct reader *reader, int index)
{
    return yaml_document_get_node(&reader->document, index);
}

/* ---- values ---- */

/* Returns NULL if the node is not a nonempty string. */
static const char *text_of(const yaml_node_t *node)
{
    const char *text =
        node->type == YAML_SCALAR_NODE ? (const char *)node->data.scalar.value : NULL;

    return text != NULL && text[0] != '\0' && strlen(text) == node->data.scalar.length
               ? text
               : NULL;
}

static int parse_string(struct reader *reader, const char *name, const yaml_node_t *node,
                        char **out)
{
    const char *text = text_of(node);

    if (text == NULL) {
        return fail_at(reader, node, name, "must be a string");
    }
    *out = mem_strdup(text);
    return 0;
}

/* Reads one string or a list of strings. */
static int parse_strings(struct reader *reader, const char *name, const yaml_node_t *node,
                         struct texts *out)
{
    const yaml_node_item_t *item = node->data.sequence.items.start;
    int rc = 0;

    if (out->n > 0) {
        return fail_at(reader, node, name, "is specified twice");
    }
    if (node->type != YAML_SEQUENCE_NODE) {
        return parse_string(reader, name, node, &out->items[out->n++]);
    }
    for (; rc == 0 && item < node->data.sequence.items.top; item++) {
        rc = out->n < ISSUERS_TEXTS_MAX
                 ? parse_string(reader, name, node_at(reader, *item),
                                &out->items[out->n++])
                 : fail_at(reader, node, name, "has too many entries");
    }
    return rc;
}

/* ---- mappings ---- */

enum field_kind { FIELD_TEXT, FIELD_TEXTS, FIELD_RULES };

struct field {
    const char *name;
    enum field_kind kind;
    size_t offset;
};

struct fields {
    const char *hint; /* error text that lists the valid names */
    const struct field *items;
    size_t n;
};

static int parse_rules(struct reader *reader, const char *name, const yaml_node_t *node,
                       struct issuer *issuer);

static int parse_field(struct reader *reader, const struct field *field,
                       const yaml_node_t *node, void *out)
{
    char *target = (char *)out + field->offset;

    switch (field->kind) {
    case FIELD_TEXT:
        return *(char **)target == NULL
                   ? parse_string(reader, field->name, node, (char **)target)
                   : fail_at(reader, node, field->name, "is specified twice");
    case FIELD_TEXTS:
        return parse_strings(reader, field->name, node, (struct texts *)target);
    case FIELD_RULES:
        return parse_rules(reader, field->name, node, out);
    }
    UNREACHABLE();
}

static const struct field *find_field(const struct fields *fields, const char *name)
{
    for (size_t i = 0; name != NULL && i < fields->n; i++) {
        if (strcmp(fields->items[i].name, name) == 0) {
            return &fields->items[i];
        }
    }
    return NULL;
}

static int parse_mapping(struct reader *reader, const struct fields *fields,
                         const yaml_node_t *node, void *out)
{
    const yaml_node_pair_t *pair = node->data.mapping.pairs.start;
    int rc = 0;

    if (node->type != YAML_MAPPING_NODE) {
        return fail_at(reader, node, "here", fields->hint);
    }
    for (; rc == 0 && pair < node->data.mapping.pairs.top; pair++) {
        const yaml_node_t *key = node_at(reader, pair->key);
        const char *name = text_of(key);
        const struct field *field = find_field(fields, name);

        rc = field != NULL
                 ? parse_field(reader, field, node_at(reader, pair->value), out)
                 : fail_at(reader, key, name != NULL ? name : "here", fields->hint);
    }
    return rc;
}

#define FIELD(type, name, kind, member)                                                  \
    {                                                                                    \
        name, kind, offsetof(type, member)                                               \
    }

static int parse_rule(struct reader *reader, const yaml_node_t *node,
                      struct issuer_rule *rule)
{
    static const struct field items[] = {
        FIELD(struct issuer_rule, "claim", FIELD_TEXT, claim),
        FIELD(struct issuer_rule, "value", FIELD_TEXT, value),
        FIELD(struct issuer_rule, "user", FIELD_TEXT, user),
    };
    static const struct fields fields = {
        "is not a valid field: expected claim, value and user", items, ARRAY_LEN(items)};
    int rc = parse_mapping(reader, &fields, node, rule);

    if (rc == 0 && (rule->claim == NULL || rule->value == NULL || rule->user == NULL)) {
        rc = fail_at(reader, node, "this users entry", "requires claim, value and user");
    }
    return rc;
}

static int parse_rules(struct reader *reader, const char *name, const yaml_node_t *node,
                       struct issuer *issuer)
{
    const yaml_node_item_t *item = node->data.sequence.items.start;
    int rc = 0;

    if (node->type != YAML_SEQUENCE_NODE) {
        return fail_at(reader, node, name,
                       "must be a list of entries with claim, value and user");
    }
    for (; rc == 0 && item < node->data.sequence.items.top; item++) {
        if (issuer->n_rules == ISSUERS_RULES_MAX) {
            return fail_at(reader, node, name, "has more than 1024 entries");
        }
        issuer->rules =
            mem_grow(issuer->rules, (issuer->n_rules + 1) * sizeof(*issuer->rules));
        issuer->rules[issuer->n_rules] = (struct issuer_rule){0};
        rc =
            parse_rule(reader, node_at(reader, *item), &issuer->rules[issuer->n_rules++]);
    }
    return rc;
}

/* ---- issuers ---- */

static void add_sources(struct reader *reader, struct issuer *issuer)
{
    const char *slash = strrchr(reader->path, '/');
    int len = slash != NULL ? (int)(slash + 1 - reader->path) : 0;
    char *directory = mem_printf("%.*s", len, reader->path);

    for (size_t i = 0; i < issuer->key_files.n; i++) {
        const char *file = issuer->key_files.items[i];
        char *path = mem_printf("%s%s", file[0] == '/' ? "" : directory, file);

        issuers_add_source(reader->issuers, issuer, path, NULL);
        free(path);
    }
    if (issuer->key_command != NULL) {
        issuers_add_source(reader->issuers, issuer, issuer->key_command,
                           len > 0 ? directory : ".");
    }
    free(directory);
}

static int parse_issuer(struct reader *reader, const yaml_node_t *node,
                        struct issuer *issuer)
{
    static const struct field items[] = {
        FIELD(struct issuer, "issuer", FIELD_TEXT, name),
        FIELD(struct issuer, "audience", FIELD_TEXTS, audience),
        FIELD(struct issuer, "keys", FIELD_TEXTS, key_files),
        FIELD(struct issuer, "keys_command", FIELD_TEXT, key_command),
        FIELD(struct issuer, "user", FIELD_TEXT, user),
        FIELD(struct issuer, "prefix", FIELD_TEXT, prefix),
        FIELD(struct issuer, "users", FIELD_RULES, rules),
    };
    static const struct fields fields = {
        "is not a valid field: expected issuer, audience, keys, keys_command, user, "
        "prefix or users",
        items, ARRAY_LEN(items)};
    int rc = parse_mapping(reader, &fields, node, issuer);

    if (rc != 0) {
        return rc;
    }
    if (issuer->name == NULL) {
        return fail_at(reader, node, "issuer",
                       "is missing: specify the iss claim of the issuer's tokens");
    }
    if (issuer->audience.n == 0) {
        return fail_at(reader, node, "audience",
                       "is missing: specify the expected aud claim, so that tokens for "
                       "other services are rejected");
    }
    if (issuer->key_files.n == 0 && issuer->key_command == NULL) {
        return fail_at(reader, node, "keys",
                       "is missing: specify a JWKS file or a PEM file of public keys, or "
                       "specify keys_command");
    }
    if (issuer->user == NULL && issuer->n_rules == 0) {
        return fail_at(reader, node, "user",
                       "is missing: specify the claim that contains the user name, or "
                       "specify users");
    }
    add_sources(reader, issuer);
    return 0;
}

static int parse_issuers(struct reader *reader, const yaml_node_t *root)
{
    const yaml_node_item_t *item;
    int rc = 0;

    if (root == NULL || root->type != YAML_SEQUENCE_NODE ||
        root->data.sequence.items.start == root->data.sequence.items.top) {
        return err_set(reader->err, ERR_INVALID,
                       "%s: expected a list of issuers, each beginning with \"- issuer: "
                       "https://...\"",
                       reader->path);
    }
    item = root->data.sequence.items.start;
    for (; rc == 0 && item < root->data.sequence.items.top; item++) {
        const yaml_node_t *node = node_at(reader, *item);

        rc =
            reader->issuers->n < ISSUERS_MAX
                ? parse_issuer(reader, node,
                               &reader->issuers->items[reader->issuers->n++])
                : fail_at(reader, node, "this issuer", "exceeds the limit of 32 issuers");
    }
    return rc;
}

static int read_text(struct reader *reader, struct slice text)
{
    yaml_parser_t parser;
    size_t line;
    int rc;

    if (yaml_input_open(&parser, text, &line, reader->err) != 0) {
        return err_prefix(reader->err, ERR_INVALID, "%s:%zu", reader->path, line);
    }
    if (yaml_parser_load(&parser, &reader->document) == 1) {
        const yaml_node_t *root = yaml_document_get_root_node(&reader->document);

        rc = parse_issuers(reader, root);
        reader->issuers->ends_in_line =
            rc == 0 && root->data.sequence.style != YAML_FLOW_SEQUENCE_STYLE &&
            text.ptr[text.len - 1] != '\n';
        yaml_document_delete(&reader->document);
    } else {
        rc = err_set(reader->err, ERR_INVALID, "%s:%zu: invalid YAML: %s", reader->path,
                     parser.problem_mark.line + 1,
                     parser.problem != NULL ? parser.problem : "out of memory");
    }
    yaml_parser_delete(&parser);
    return rc;
}

int issuers_read(struct issuers **out, const char *path, struct err *err)
{
    struct buf bytes = BUF_INIT(LIMIT_ISSUERS_FILE);
    struct reader reader = {.issuers = mem_zero(sizeof(struct issuers)), .err = err};
    int rc;

    reader.path = path;
    reader.issuers->path = mem_strdup(path);
    rc = small_file_read(reader.path, &bytes, err);
    if (rc == 0) {
        rc = read_text(&reader, buf_slice(&bytes));
    }
    buf_close(&bytes);
    if (rc != 0) {
        issuers_close(reader.issuers);
        return rc;
    }
    *out = reader.issuers;
    return 0;
}
