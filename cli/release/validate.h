/* Checks a directory before it is stored: built-in warnings and the operator's command.
 */
#ifndef KVD_CLI_RELEASE_VALIDATE_H
#define KVD_CLI_RELEASE_VALIDATE_H

#include "cli/release/files.h"

/* Files are checked by the suffix of their path: .json, .yaml, .yml or .kvt. Templates
 * are rendered with the cluster's keys, and names and limits checked, by the code of
 * hosts. */

/* Returns ERR_INVALID if an edit adds a kind of fault that the old content did not have.
 * JSON with comments, for example, may stay so. old.ptr is NULL for a new file. */
int validate_edit(struct client *client, const char *path, struct slice old,
                  struct slice edited, struct err *err);

/* Prints a warning for each faulty file, editor leftover and reason for hosts to reject
 * the files. If strict, any warning results in ERR_INVALID. A malformed template, or one
 * with a filter, always does. */
int validate_tree(struct client *client, const struct tree *tree, bool strict,
                  struct err *err);

/* Returns ERR_INVALID if the file is a template that no host can parse. */
int validate_template(struct slice path, struct slice content, struct err *err);

/* validate_tree for a stored release that is to be activated, limited to templates and
 * names. Closes the source. */
int validate_release(struct client *client, struct file_source *files, bool strict,
                     struct err *err);

#define VALIDATE_STRICT_HELP "fail instead of warning if hosts could not use the release"

/* Runs a shell command with KVD_RELOAD_DIR set to the directory, which holds the tree.
 * Returns ERR_INVALID if the command fails or changes a file. */
int validate_command(const struct tree *tree, const char *directory, const char *command,
                     struct err *err);

#endif
