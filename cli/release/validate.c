/* JSON is parsed by jansson and YAML by libyaml. Only the syntax is checked, so custom
 * tags and multiple documents are accepted. */
#include "cli/release/validate.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <yaml.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/release/files.h"
#include "cli/run/child.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static const char *const leftovers[] = {"*~",     ".*.sw[a-p]", "#*#",   ".#*",
                                        "*.orig", "*.rej",      "*.bak", ".DS_Store"};

static bool is_named(const char *path, const char *pattern)
{
    const char *slash = strrchr(path, '/');

    return fnmatch(pattern, slash != NULL ? slash + 1 : path, FNM_CASEFOLD) == 0;
}

static int parse_json(struct slice text, struct err *err)
{
    size_t skip =
        slice_starts_with(text, slice_str(BYTE_ORDER_MARK)) ? strlen(BYTE_ORDER_MARK) : 0;
    json_error_t error;
    json_t *value =
        json_loadb((const char *)text.ptr + skip, text.len - skip,
                   JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &error);
    char *quotation;

    if (value != NULL) {
        json_decref(value);
        return 0;
    }
    quotation = strstr(error.text, " near '");
    if (quotation != NULL) {
        *quotation = '\0';
    }
    return err_set(err, ERR_INVALID, "line %d: invalid JSON: %s", error.line, error.text);
}

static int parse_yaml(struct slice text, struct err *err)
{
    yaml_parser_t parser;
    yaml_event_t event;
    bool ended = false;
    int ready = yaml_parser_initialize(&parser);
    int rc = 0;

    CHECK(ready == 1);
    yaml_parser_set_input_string(&parser, text.ptr, text.len);
    while (!ended && yaml_parser_parse(&parser, &event) == 1) {
        ended = event.type == YAML_STREAM_END_EVENT;
        yaml_event_delete(&event);
    }
    if (!ended) {
        size_t line = parser.problem_mark.line + 1;

        /* An encoding error has an offset instead of a line. */
        for (size_t i = 0; i < parser.problem_offset && i < text.len; i++) {
            line += text.ptr[i] == '\n';
        }
        rc = err_set(err, ERR_INVALID, "line %zu: invalid YAML: %s", line,
                     parser.problem != NULL ? parser.problem : "out of memory");
    }
    yaml_parser_delete(&parser);
    return rc;
}

typedef int (*parse_cb)(struct slice text, struct err *err);

static parse_cb parser_of(const char *path)
{
    if (is_named(path, "*.json")) {
        return parse_json;
    }
    return is_named(path, "*.yaml") || is_named(path, "*.yml") ? parse_yaml : NULL;
}

int validate_syntax(const char *path, struct slice content, struct err *err)
{
    parse_cb parse = parser_of(path);

    return parse != NULL ? parse(content.len > 0 ? content : slice_str(""), err) : 0;
}

/* Sets warning->code if the file deserves a warning. */
static int inspect(const struct tree *tree, const struct tree_file *file,
                   struct err *warning, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct slice content;
    int rc;

    for (size_t i = 0; i < ARRAY_LEN(leftovers); i++) {
        if (is_named(file->path, leftovers[i])) {
            err_set(warning, ERR_INVALID, "looks like a backup or editor file");
            return 0;
        }
    }
    if (parser_of(file->path) == NULL) {
        return 0;
    }
    rc = tree_read(tree, file, &arena, &content, err);
    if (rc == 0) {
        validate_syntax(file->path, content, warning);
    }
    arena_close(&arena);
    return rc;
}

int validate_tree(const struct tree *tree, bool strict, struct err *err)
{
    size_t n = 0;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < tree->n; i++) {
        struct err warning = {0};

        rc = inspect(tree, &tree->files[i], &warning, err);
        if (warning.code != 0) {
            char *path = tree_path_text(tree, tree->files[i].path);

            fprintf(stderr, "warning: %s: %s\n", path, warning.text);
            free(path);
            n++;
        }
    }
    return rc == 0 && strict && n > 0
               ? err_set(err, ERR_INVALID,
                         "%zu warning%s with --strict; nothing was stored", n,
                         n == 1 ? "" : "s")
               : rc;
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
