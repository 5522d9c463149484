/* Checks a directory before it is stored: built-in warnings and the operator's command.
 */
#ifndef KVD_CLI_RELEASE_VALIDATE_H
#define KVD_CLI_RELEASE_VALIDATE_H

#include "cli/files/folder_read.h"

/* Returns ERR_INVALID, with "line N: reason", if the path ends in .json, .yaml or .yml
 * and the content is malformed. The reason never quotes the content. */
int validate_syntax(const char *path, struct slice content, struct err *err);

/* Prints a warning for each malformed file and each editor leftover. If strict, any
 * warning results in ERR_INVALID. */
int validate_tree(const struct tree *tree, bool strict, struct err *err);

/* Runs a shell command with KVD_RELOAD_DIR set to the directory, which holds the tree.
 * Returns ERR_INVALID if the command fails or changes a file. */
int validate_command(const struct tree *tree, const char *directory, const char *command,
                     struct err *err);

#endif
