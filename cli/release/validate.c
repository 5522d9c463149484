/* JSON is parsed by jansson, YAML by libyaml, and templates by the code that hosts run.
 * Custom YAML tags and multiple documents are accepted. Messages about JSON and YAML
 * never quote the content, which may be secret. */
#include "cli/release/validate.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/yaml_input.h"
#include "cli/filter/filter_folder.h"
#include "cli/filter/template.h"
#include "cli/load/formats.h"
#include "cli/print/quote.h"
#include "cli/release/preflight.h"
#include "cli/release/switching.h"
#include "cli/run/child.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define PATH_SHOWN      200

static const char *const leftovers[] = {"*~",     ".*.sw[a-p]", "#*#",   ".#*",
                                        "*.orig", "*.rej",      "*.bak", ".DS_Store"};

/* The checks of one set of files. */
struct validation {
    struct client *client;
    struct filter *filter;   /* that of a host with --render */
    const struct tree *tree; /* NULL: only what concerns hosts is checked */
    struct err unread;       /* why keys could not be read; code 0: they could */
    size_t warnings;
    bool rejects_large; /* the cluster has rejected a request over LIMIT_REQUEST_MAX */
};

/* In order of severity. */
enum fault {
    FAULT_NONE,
    FAULT_DOUBT,   /* a default that may be meant as a filter */
    FAULT_MEANING, /* a repeated key, an unknown alias, or a failure to render */
    FAULT_SYNTAX,
    FAULT_TEMPLATE, /* never stored: hosts would reject it, or ignore its filter */
};

static bool is_named(const char *path, const char *pattern)
{
    const char *slash = strrchr(path, '/');

    return fnmatch(pattern, slash != NULL ? slash + 1 : path, FNM_CASEFOLD) == 0;
}

static enum fault parse_json(struct slice text, size_t flags, struct err *err)
{
    size_t skip =
        slice_starts_with(text, slice_str(BYTE_ORDER_MARK)) ? strlen(BYTE_ORDER_MARK) : 0;
    json_error_t error;
    json_t *value = json_loadb(
        (const char *)text.ptr + skip, text.len - skip,
        JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL | flags, &error);
    char *quotation;

    if (value != NULL) {
        json_decref(value);
        return FAULT_NONE;
    }
    quotation = strstr(error.text, " near '");
    if (quotation != NULL) {
        *quotation = '\0';
    }
    err_set(err, ERR_INVALID, "line %d: invalid JSON: %s", error.line, error.text);
    return flags != 0 ? FAULT_MEANING : FAULT_SYNTAX;
}

/* What a YAML document has defined so far. */
struct yaml_names {
    json_t *anchors;
    json_t *open; /* per open collection: {"keys": {...}, "in_value": bool}, or null */
};

/* Returns the problem of an event that begins a node, or NULL. */
static const char *take_node(struct yaml_names *names, const yaml_event_t *event)
{
    json_t *parent = json_array_get(names->open, json_array_size(names->open) - 1);
    json_t *keys = json_object_get(parent, "keys");
    bool is_key = keys != NULL && !json_is_true(json_object_get(parent, "in_value"));
    const yaml_char_t *anchor = NULL;
    const char *problem = NULL;

    if (keys != NULL) {
        json_object_set_new(parent, "in_value", json_boolean(is_key));
    }
    if (event->type == YAML_ALIAS_EVENT) {
        return json_object_get(names->anchors, (const char *)event->data.alias.anchor) ==
                       NULL
                   ? "an alias has no anchor"
                   : NULL;
    }
    if (event->type == YAML_SCALAR_EVENT) {
        const char *key = (const char *)event->data.scalar.value;
        size_t len = event->data.scalar.length;

        anchor = event->data.scalar.anchor;
        if (is_key && strcmp(key, "<<") != 0) { /* merges may be repeated */
            problem =
                json_object_getn(keys, key, len) != NULL ? "a key is repeated" : NULL;
            json_object_setn_new_nocheck(keys, key, len, json_true());
        }
    } else if (event->type == YAML_MAPPING_START_EVENT) {
        anchor = event->data.mapping_start.anchor;
        json_array_append_new(names->open, json_pack("{s:{}}", "keys"));
    } else {
        anchor = event->data.sequence_start.anchor;
        json_array_append_new(names->open, json_null());
    }
    if (anchor != NULL) {
        json_object_set_new_nocheck(names->anchors, (const char *)anchor, json_true());
    }
    return problem;
}

static const char *take_event(struct yaml_names *names, const yaml_event_t *event)
{
    yaml_event_type_t type = event->type;

    if (type == YAML_DOCUMENT_START_EVENT) {
        json_object_clear(names->anchors);
    } else if (type == YAML_MAPPING_END_EVENT || type == YAML_SEQUENCE_END_EVENT) {
        json_array_remove(names->open, json_array_size(names->open) - 1);
    }
    return type == YAML_ALIAS_EVENT || type == YAML_SCALAR_EVENT ||
                   type == YAML_MAPPING_START_EVENT || type == YAML_SEQUENCE_START_EVENT
               ? take_node(names, event)
               : NULL;
}

static enum fault parse_yaml(struct slice text, struct err *err)
{
    struct yaml_names names;
    enum fault fault = FAULT_NONE;
    yaml_parser_t parser;
    yaml_event_t event;
    bool ended = false;
    size_t line;

    if (yaml_input_open(&parser, text, &line, err) != 0) {
        err_prefix(err, ERR_INVALID, "line %zu", line);
        return FAULT_SYNTAX;
    }
    names = (struct yaml_names){json_object(), json_array()};
    while (!ended && yaml_parser_parse(&parser, &event) == 1) {
        const char *problem = take_event(&names, &event);

        if (problem != NULL && fault == FAULT_NONE) {
            fault = FAULT_MEANING;
            err_set(err, ERR_INVALID, "line %zu: invalid YAML: %s",
                    event.start_mark.line + 1, problem);
        }
        ended = event.type == YAML_STREAM_END_EVENT;
        yaml_event_delete(&event);
    }
    if (!ended) {
        line = parser.problem_mark.line + 1;
        /* An encoding error has an offset instead of a line. */
        for (size_t i = 0; i < parser.problem_offset && i < text.len; i++) {
            line += text.ptr[i] == '\n';
        }
        fault = FAULT_SYNTAX;
        err_set(err, ERR_INVALID, "line %zu: invalid YAML: %s", line,
                parser.problem != NULL ? parser.problem : "out of memory");
    }
    yaml_parser_delete(&parser);
    json_decref(names.anchors);
    json_decref(names.open);
    return fault;
}

/* .NET allows comments and trailing commas. */
static enum fault parse_appsettings(struct slice text, struct err *err)
{
    size_t skip =
        slice_starts_with(text, slice_str(BYTE_ORDER_MARK)) ? strlen(BYTE_ORDER_MARK) : 0;
    struct load_pairs pairs;
    int rc;

    load_pairs_open(&pairs, "as .NET reads it", LOAD_JSON);
    pairs.quiet = true;
    rc = load_json(&pairs, slice_of(text.ptr + skip, text.len - skip), err);
    load_pairs_close(&pairs);
    return rc == 0 ? FAULT_NONE : FAULT_SYNTAX;
}

static enum fault parse_data(const char *path, struct slice content, struct err *err)
{
    struct slice text = content.len > 0 ? content : slice_str("");

    if (is_named(path, "appsettings*.json") && parse_json(text, 0, err) != FAULT_NONE) {
        return parse_appsettings(text, err);
    }
    if (is_named(path, "*.json")) {
        return parse_json(text, 0, err) != FAULT_NONE
                   ? FAULT_SYNTAX
                   : parse_json(text, JSON_REJECT_DUPLICATES, err);
    }
    return is_named(path, "*.yaml") || is_named(path, "*.yml") ? parse_yaml(text, err)
                                                               : FAULT_NONE;
}

static struct validation validation_of(struct client *client, const struct tree *tree)
{
    static const struct filter_options host = {
        .render = true, .quiet = true, .host = "host"};

    return (struct validation){
        .client = client, .filter = filter_open(&host, client, 0), .tree = tree};
}

/* A key that cannot be read is no fault of the template. */
static bool renders(struct validation *v, const char *path, struct slice content,
                    struct arena *arena, struct err *err)
{
    struct filter_file file = {.path = slice_str(path), .content = content};
    int rc = v->unread.code == 0 ? filter_apply(v->filter, &file, err) : v->unread.code;

    if (rc == 0 &&
        parse_data(slice_text(file.path, arena), file.content, err) != FAULT_NONE) {
        rc = err_prefix(err, ERR_INVALID, "after rendering");
    }
    if (rc == ERR_NOT_FOUND || rc == ERR_INVALID || rc == ERR_TOO_BIG) {
        return false;
    }
    if (rc != 0 && v->unread.code == 0) {
        fprintf(stderr, "note: the template was not checked: %s\n", err->text);
        if (!switching_denied(rc, v->client)) {
            v->unread = *err;
        }
    }
    return true;
}

int validate_template(struct slice path, struct slice content, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct template template;
    int rc =
        slice_ends_with(path, FILTER_TEMPLATE)
            ? template_parse(&template, slice_text(path, &arena), content, &arena, err)
            : 0;

    arena_close(&arena);
    return rc == 0 ? 0 : ERR_INVALID;
}

/* Whether the write will fail for its size. Only etcd can accept such a file. */
static bool is_oversized(struct validation *v, const char *path, size_t size)
{
    struct preflight check;
    struct err ignored;

    if (size > LIMIT_REQUEST_MAX && !v->rejects_large) {
        if (preflight_open(&check, v->client, false, &ignored) == 0) {
            preflight_count(&check, slice_str(path), PREFLIGHT_ABSENT, LIMIT_REQUEST_MAX);
            v->rejects_large = preflight_size(&check, &ignored) == ERR_TOO_BIG;
        }
        preflight_close(&check);
    }
    return size > LIMIT_REQUEST_MAX && v->rejects_large;
}

static enum fault find_fault(struct validation *v, const char *path, struct slice content,
                             struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    enum fault fault = FAULT_NONE;
    struct template template;

    if (is_oversized(v, path, content.len)) {
        return FAULT_NONE; /* parsing it would only delay the refusal */
    }
    if (!slice_ends_with(slice_str(path), FILTER_TEMPLATE)) {
        return parse_data(path, content, err);
    }
    if (template_parse(&template, path, content, &arena, err) != 0) {
        fault = FAULT_TEMPLATE;
    } else if (!template.has_filter && !renders(v, path, content, &arena, err)) {
        fault = FAULT_MEANING;
    } else if (template.warning.code != 0) {
        *err = template.warning;
        fault = template.has_filter ? FAULT_TEMPLATE : FAULT_DOUBT;
    }
    arena_close(&arena);
    return fault;
}

int validate_edit(struct client *client, const char *path, struct slice old,
                  struct slice edited, struct err *err)
{
    struct validation v = validation_of(client, NULL);
    enum fault before = old.ptr != NULL ? find_fault(&v, path, old, err) : FAULT_NONE;
    enum fault after = find_fault(&v, path, edited, err);

    filter_close(v.filter);
    /* An edit must repair such a template, and may not add another fault instead. */
    return after > (before == FAULT_TEMPLATE ? FAULT_NONE : before)
               ? err_prefix(err, ERR_INVALID, "%s", path)
               : 0;
}

/* A file that is about to be imported. Sets warning->code if it deserves a warning. */
static int inspect_new(struct validation *v, const char *path, struct slice content,
                       struct err *warning, struct err *err)
{
    enum fault fault = find_fault(v, path, content, warning);

    if (fault == FAULT_TEMPLATE) {
        return err_set(err, ERR_INVALID,
                       "%s; nothing was stored. If the file is not a template, "
                       "remove " FILTER_TEMPLATE " from its name",
                       warning->text);
    }
    if (fault == FAULT_NONE) {
        warning->code = 0;
    }
    for (size_t i = 0; i < ARRAY_LEN(leftovers); i++) {
        if (is_named(path, leftovers[i])) {
            err_set(warning, ERR_INVALID, "looks like a backup or editor file");
        }
    }
    return 0;
}

/* The same for a file of a stored release. */
static int inspect_stored(struct validation *v, const char *path, struct slice content,
                          struct arena *arena, struct err *warning, struct err *err)
{
    if (validate_template(slice_str(path), content, err) != 0) {
        return err_prefix(err, ERR_INVALID,
                          "hosts would reject a template of this release; import a "
                          "corrected one, or switch to another");
    }
    if (!filter_renders(v->filter, slice_str(path)) ||
        renders(v, path, content, arena, warning)) {
        warning->code = 0;
    }
    return 0;
}

static int inspect(struct validation *v, const struct file_item *file, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const char *path = slice_text(file->path, &arena);
    struct err warning = {0};
    int rc = v->tree != NULL
                 ? inspect_new(v, path, file->content, &warning, err)
                 : inspect_stored(v, path, file->content, &arena, &warning, err);

    if (rc == 0 && warning.code != 0) {
        char *name = v->tree != NULL ? tree_path_text(v->tree, path)
                                     : plain_text(file->path, PATH_SHOWN);

        fprintf(stderr, "warning: %s: %s\n", name, warning.text);
        free(name);
        v->warnings++;
    }
    arena_close(&arena);
    return rc;
}

static void warn_hosts(struct validation *v, const struct err *why)
{
    fprintf(stderr, "warning: hosts with --render would reject these files: %s\n",
            why->text);
    v->warnings++;
}

/* An empty list is valid, but a mistyped prefix looks the same. */
static void note_empty_lists(const struct validation *v)
{
    size_t n;
    const struct values_read *reads = filter_reads(v->filter, &n);

    for (size_t i = 0; i < n; i++) {
        if (reads[i].prefix && reads[i].n == 0) {
            char *prefix = plain_text(reads[i].key, PATH_SHOWN);

            fprintf(stderr, "note: no key begins with %s, so its {{each}} is empty now\n",
                    prefix);
            free(prefix);
        }
    }
}

static int inspect_all(struct validation *v, struct file_source *files, struct err *err)
{
    struct arena arena = {.max = SIZE_MAX / 2}; /* bounded by the input */
    struct slice *paths = NULL;
    size_t n = 0, capacity = 0;
    struct err why;
    int rc;

    while ((rc = file_source_next(files, err)) == 0 && files->item.path.ptr != NULL &&
           (rc = inspect(v, &files->item, err)) == 0) {
        paths = array_grow(paths, n, &capacity, sizeof(*paths));
        paths[n++] = arena_dup(&arena, files->item.path);
    }
    if (rc == 0 && filter_check_names(v->filter, paths, n, &why) != 0) {
        warn_hosts(v, &why);
    }
    if (rc == 0 && filter_check_reads(v->filter, &why) != 0) {
        warn_hosts(v, &why);
    }
    if (rc == 0 && v->tree != NULL) {
        note_empty_lists(v);
    }
    free(paths);
    arena_close(&arena);
    return rc;
}

static int validate_files(struct client *client, const struct tree *tree,
                          struct file_source *files, bool strict, struct err *err)
{
    struct validation v = validation_of(client, tree);
    int rc = inspect_all(&v, files, err);

    filter_close(v.filter);
    file_source_close(files);
    if (rc != 0 || !strict) {
        return rc;
    }
    if (v.warnings > 0) {
        return err_set(err, ERR_INVALID, "%zu warning%s with --strict; nothing was %s",
                       v.warnings, v.warnings == 1 ? "" : "s",
                       tree != NULL ? "stored" : "changed");
    }
    if (v.unread.code != 0) {
        *err = v.unread;
        return err_prefix(err, err->code, "--strict cannot check the templates");
    }
    return 0;
}

int validate_tree(struct client *client, const struct tree *tree, bool strict,
                  struct err *err)
{
    struct file_source files;

    file_source_folder(&files, tree);
    return validate_files(client, tree, &files, strict, err);
}

int validate_release(struct client *client, struct file_source *files, bool strict,
                     struct err *err)
{
    return validate_files(client, NULL, files, strict, err);
}

/* The command's stdout goes to stderr, which keeps -w json parseable. */
static int run_check(const char *directory, const char *command, struct err *err)
{
    char *absolute = realpath(directory, NULL);
    char *variable =
        mem_printf("KVD_RELOAD_DIR=%s", absolute != NULL ? absolute : directory);
    struct child_spec spec = {.argv =
                                  (const char *const[]){"/bin/sh", "-c", command, NULL},
                              .env = (const char *const[]){variable, NULL},
                              .stdin_fd = open("/dev/null", O_RDONLY | O_CLOEXEC),
                              .stdout_fd = STDERR_FILENO,
                              .no_login = true};
    struct child child;
    int rc = child_start(&child, &spec, err);

    if (rc == 0) {
        child.exit_code = -1; /* in case its status cannot be collected */
        child_wait(&child);
    }
    if (rc == 0 && child.exit_code != 0) {
        rc = err_set(err, ERR_INVALID,
                     "--check failed with exit code %d; nothing was stored",
                     child.exit_code);
    }
    if (spec.stdin_fd >= 0) {
        close(spec.stdin_fd);
    }
    free(variable);
    free(absolute);
    return rc;
}

int validate_command(const struct tree *tree, const char *directory, const char *command,
                     struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct contents before, after;
    int rc = contents_of_folder(tree, &arena, &before, err);

    rc = rc == 0 ? run_check(directory, command, err) : rc;
    rc = rc == 0 ? contents_of_folder(tree, &arena, &after, err) : rc;
    if (rc == 0 && !slice_eq(before.sum, after.sum)) {
        rc = err_set(err, ERR_INVALID,
                     "a file changed during --check; nothing was stored");
    }
    arena_close(&arena);
    return rc;
}
