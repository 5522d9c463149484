/* Reads a program's environment variables from files. In a directory each file is one
 * variable, without its final newline. In a single file each line is NAME=VALUE. */
#ifndef KVD_CLI_RELOAD_VARIABLES_H
#define KVD_CLI_RELOAD_VARIABLES_H

#include <stddef.h>

#include "base/err.h"
#include "base/slice.h"

struct variables {
    char **items; /* NAME=VALUE */
    size_t n;
    size_t bytes;
};

bool variables_is_name(struct slice name);

/* The name must be valid and new. Returns ERR_INVALID or ERR_TOO_BIG for a value that an
 * environment cannot hold. */
int variables_append(struct variables *variables, struct slice name, struct slice value,
                     struct err *err);

/* path is relative to folder. Returns ERR_INVALID with the location of an invalid
 * variable. */
int variables_read(struct variables *variables, const char *folder, const char *path,
                   struct err *err);
void variables_free(struct variables *variables);

#endif
