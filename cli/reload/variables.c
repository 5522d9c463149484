/* Values are taken as they are. What programs read in different ways, such as quotes in a
 * file of lines, is refused: a folder has no such questions. Empty lines and those that
 * begin with # are left out, as are a byte order mark and the \r that some editors
 * write. */
#include "cli/reload/variables.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/folder_read.h"
#include "cli/print/quote.h"

#define SHOWN     60          /* bytes of a name that is none */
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
        char *shown = quote_text(name, SHOWN);

        err_set(err, ERR_INVALID, "%s: %s is not a valid variable name", where, shown);
        free(shown);
        return ERR_INVALID;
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

static int add_line(struct variables *variables, struct slice line, const char *where,
                    struct err *err)
{
    const uint8_t *equals;
    struct slice value;

    line = without_last(line, '\r');
    if (line.len == 0 || line.ptr[0] == '#') {
        return 0;
    }
    equals = memchr(line.ptr, '=', line.len);
    if (equals == NULL) {
        return err_set(err, ERR_INVALID, "%s: expected NAME=VALUE", where);
    }
    value = slice_of(equals + 1, line.len - (size_t)(equals - line.ptr) - 1);
    if (value.len > 0 && (value.ptr[0] == '"' || value.ptr[0] == '\'')) {
        return err_set(err, ERR_INVALID,
                       "%s: write the value without quotes; it is used literally", where);
    }
    return add(variables, slice_of(line.ptr, (size_t)(equals - line.ptr)), value, where,
               err);
}

static int add_lines(struct variables *variables, struct slice text, const char *path,
                     struct err *err)
{
    int rc = 0;

    if (text.len >= 3 && memcmp(text.ptr, "\xef\xbb\xbf", 3) == 0) {
        text = slice_of(text.ptr + 3, text.len - 3);
    }
    for (size_t number = 1; rc == 0 && text.len > 0; number++) {
        const uint8_t *end = memchr(text.ptr, '\n', text.len);
        size_t len = end != NULL ? (size_t)(end - text.ptr) : text.len;
        char *where = mem_printf("%s, line %zu", path, number);

        rc = add_line(variables, slice_of(text.ptr, len), where, err);
        free(where);
        len += end != NULL;
        text = slice_of(text.ptr + len, text.len - len);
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
