/* Values are literal. A line that shells, systemd and Docker would read in different ways
 * is rejected; a directory of files can express any value. The text may have been
 * decrypted, so errors name the file and the line but never quote it. */
#include "cli/reload/variables.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/folder_read.h"

#define ONE_BYTES (100 * KIB) /* the system takes a little more ... */
#define ALL_BYTES (1 * MIB)   /* ... of each, and of all */

/* KVD_RELOAD_... are ours. */
static bool is_name(struct slice name)
{
    static const char ours[] = "KVD_RELOAD_";

    if (name.len >= strlen(ours) && memcmp(name.ptr, ours, strlen(ours)) == 0) {
        return false;
    }
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] != '_' && !isalpha(name.ptr[i]) &&
            (i == 0 || !isdigit(name.ptr[i]))) {
            return false;
        }
    }
    return name.len > 0;
}

/* where: "env/LEVEL" or "app.env, line 3". Values may be secrets: they are not shown. */
static int add(struct variables *variables, struct slice name, struct slice value,
               const char *where, struct err *err)
{
    if (!is_name(name)) {
        return err_set(err, ERR_INVALID,
                       "%s: a variable name consists of letters, digits and underscores, "
                       "and does not begin with a digit or KVD_RELOAD_",
                       where);
    }
    for (size_t i = 0; i < variables->n; i++) {
        if (strncmp(variables->items[i], (const char *)name.ptr, name.len) == 0 &&
            variables->items[i][name.len] == '=') {
            variables->bytes -= strlen(variables->items[i]) + 1;
            free(variables->items[i]); /* the last one counts, as in a shell */
            variables->items[i] = variables->items[--variables->n];
        }
    }
    if (value.len > 0 && memchr(value.ptr, 0, value.len) != NULL) {
        return err_set(err, ERR_INVALID, "%s: a variable cannot contain a zero byte",
                       where);
    }
    variables->bytes += name.len + value.len + 2;
    if (name.len + value.len > ONE_BYTES || variables->bytes > ALL_BYTES) {
        return err_set(err, ERR_TOO_BIG,
                       "%s: variables are limited to %llu KiB each and %llu KiB in total",
                       where, ONE_BYTES / KIB, ALL_BYTES / KIB);
    }
    variables->items =
        mem_grow(variables->items, (variables->n + 1) * sizeof(*variables->items));
    variables->items[variables->n++] =
        mem_printf("%.*s=%.*s", (int)name.len, (const char *)name.ptr, (int)value.len,
                   value.len > 0 ? (const char *)value.ptr : "");
    return 0;
}

static struct slice without_last(struct slice text, uint8_t byte)
{
    return slice_of(text.ptr,
                    text.len - (text.len > 0 && text.ptr[text.len - 1] == byte));
}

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

static int add_line(struct variables *variables, struct slice line, const char *where,
                    struct err *err)
{
    static const char export[] = "export";
    const size_t word = strlen(export);
    const uint8_t *equals;
    const char *why;
    struct slice name, value;

    line = skip_blanks(without_last(line, '\r'));
    if (memchr(line.ptr, '\r', line.len) != NULL ||
        memchr(line.ptr, 0, line.len) != NULL) {
        return err_set(err, ERR_INVALID,
                       "%s: unexpected carriage return or zero byte; save the file as "
                       "UTF-8 with one kind of line ending",
                       where);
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
        return err_set(err, ERR_INVALID, "%s: expected NAME=VALUE", where);
    }
    name = slice_of(line.ptr, (size_t)(equals - line.ptr));
    value = after(line, name.len + 1);
    why = name.len > 0 && isblank(equals[-1]) ? "remove the spaces around ="
                                              : find_ambiguity(value);
    return why != NULL ? err_set(err, ERR_INVALID, "%s: %s", where, why)
                       : add(variables, name, value, where, err);
}

/* Lines end with LF or CRLF or, in a file without any LF, with CR. */
static int add_lines(struct variables *variables, struct slice text, const char *path,
                     struct err *err)
{
    int ending = text.len > 0 && memchr(text.ptr, '\n', text.len) != NULL ? '\n' : '\r';
    int rc = 0;

    if (text.len >= 3 && memcmp(text.ptr, "\xef\xbb\xbf", 3) == 0) {
        text = after(text, 3);
    }
    for (size_t number = 1; rc == 0 && text.len > 0; number++) {
        const uint8_t *end = memchr(text.ptr, ending, text.len);
        size_t len = end != NULL ? (size_t)(end - text.ptr) : text.len;
        char *where = mem_printf("%s, line %zu", path, number);

        rc = add_line(variables, slice_of(text.ptr, len), where, err);
        free(where);
        text = after(text, len + (end != NULL));
    }
    return rc;
}

/* base: of the files, as it is said to people. */
static int add_files(struct variables *variables, const struct tree *tree,
                     const char *base, struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < tree->n; i++) {
        struct arena arena = {.max = LIMIT_CLIENT_ARENA};
        char *where = mem_printf("%s/%s", base, tree->files[i].path);
        struct slice content;

        rc = tree_read(tree, &tree->files[i], &arena, &content, err);
        rc = rc == 0 ? add(variables, slice_str(tree->files[i].path),
                           without_last(content, '\n'), where, err)
                     : rc;
        free(where);
        arena_close(&arena);
    }
    return rc;
}

static int add_file(struct variables *variables, const char *folder, const char *path,
                    struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const struct tree_file *file = NULL;
    struct slice content;
    struct tree tree;
    int rc = tree_open(&tree, folder, 0, err);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < tree.n && file == NULL; i++) {
        file = strcmp(tree.files[i].path, path) == 0 ? &tree.files[i] : NULL;
    }
    rc = file != NULL ? tree_read(&tree, file, &arena, &content, err)
                      : err_set(err, ERR_INVALID, "%s is not a file", path);
    rc = rc == 0 ? add_lines(variables, content, path, err) : rc;
    arena_close(&arena);
    tree_close(&tree);
    return rc;
}

int variables_read(struct variables *variables, const char *folder, const char *path,
                   struct err *err)
{
    char *full = mem_printf("%s/%s", folder, path);
    struct stat st;
    struct tree tree;
    int rc;

    *variables = (struct variables){0};
    if (lstat(full, &st) != 0) {
        rc = err_set(err, ERR_INVALID, "there is no %s for --env", path);
    } else if (!S_ISDIR(st.st_mode)) {
        rc = add_file(variables, folder, path, err);
    } else {
        rc = tree_open(&tree, full, 0, err);
        if (rc == 0) {
            rc = add_files(variables, &tree, path, err);
            tree_close(&tree);
        }
    }
    free(full);
    if (rc != 0) {
        variables_free(variables);
    }
    return rc;
}

void variables_free(struct variables *variables)
{
    for (size_t i = 0; i < variables->n; i++) {
        free(variables->items[i]);
    }
    free(variables->items);
    *variables = (struct variables){0};
}
