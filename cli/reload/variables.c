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
#include "base/prefix.h"
#include "cli/env_file.h"
#include "cli/files/folder_read.h"

#define ONE_BYTES (100 * KIB) /* per variable; below the kernel's limit */
#define ALL_BYTES (1 * MIB)   /* in total; likewise */

/* Names that begin with KVD_RELOAD_ are reserved. */
bool variables_is_name(struct slice name)
{
    if (slice_starts_with(name, slice_str("KVD_RELOAD_"))) {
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

int variables_append(struct variables *variables, struct slice name, struct slice value,
                     struct err *err)
{
    if (value.len > 0 && memchr(value.ptr, 0, value.len) != NULL) {
        return err_set(err, ERR_INVALID, "a variable cannot contain a zero byte");
    }
    variables->bytes += name.len + value.len + 2;
    if (name.len + value.len > ONE_BYTES || variables->bytes > ALL_BYTES) {
        return err_set(err, ERR_TOO_BIG,
                       "variables are limited to %llu KiB each and %llu KiB in total",
                       ONE_BYTES / KIB, ALL_BYTES / KIB);
    }
    variables->items =
        mem_grow(variables->items, (variables->n + 1) * sizeof(*variables->items));
    variables->items[variables->n++] =
        mem_printf("%.*s=%.*s", (int)name.len, (const char *)name.ptr, (int)value.len,
                   value.len > 0 ? (const char *)value.ptr : "");
    return 0;
}

/* Errors never quote a value, which may be secret. */
static int add(void *owner, struct slice name, struct slice value, struct err *err)
{
    struct variables *variables = owner;

    if (!variables_is_name(name)) {
        return err_set(err, ERR_INVALID,
                       "a variable name consists of letters, digits and underscores, "
                       "and does not begin with a digit or KVD_RELOAD_");
    }
    for (size_t i = 0; i < variables->n; i++) {
        if (strncmp(variables->items[i], (const char *)name.ptr, name.len) == 0 &&
            variables->items[i][name.len] == '=') {
            variables->bytes -= strlen(variables->items[i]) + 1;
            free(variables->items[i]); /* the last definition wins, as in a shell */
            variables->items[i] = variables->items[--variables->n];
        }
    }
    return variables_append(variables, name, value, err);
}

static struct slice without_last(struct slice text, uint8_t byte)
{
    return slice_of(text.ptr,
                    text.len - (text.len > 0 && text.ptr[text.len - 1] == byte));
}

/* base is the directory's name in error messages. */
static int add_files(struct variables *variables, const struct tree *tree,
                     const char *base, struct err *err)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < tree->n; i++) {
        struct arena arena = {.max = LIMIT_CLIENT_ARENA};
        const char *name = tree->files[i].path;
        struct slice content;

        rc = tree_read(tree, &tree->files[i], &arena, &content, err);
        if (rc == 0) {
            rc = add(variables, slice_str(name), without_last(content, '\n'), err);
            rc = rc == 0 ? 0 : err_prefix(err, rc, "%s/%s", base, name);
        }
        arena_close(&arena);
    }
    return rc;
}

static int add_file(struct variables *variables, const char *folder, const char *path,
                    struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const struct env_file lines = {.path = path, .add = add, .owner = variables};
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
    rc = rc == 0 ? env_file_parse(&lines, content, err) : rc;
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
