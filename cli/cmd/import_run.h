/* The steps of kvctl import that release edit and release promote share. They are defined
 * in cmd_import.c. */
#ifndef KVD_CLI_CMD_IMPORT_RUN_H
#define KVD_CLI_CMD_IMPORT_RUN_H

#include "cli/cmd/fence_option.h"
#include "cli/release/hosts.h"
#include "cli/release/import.h"

#define IMPORT_FIELD(name) offsetof(struct import_options, name)

/* Option rows for a struct that begins with struct import_options. */
/* clang-format off */
#define IMPORT_SPECS                                                                     \
    {"message", 0, OPTION_TEXT, IMPORT_FIELD(message), "TEXT",                           \
     "description of the release, shown by release list"},                               \
    {"to", 0, OPTION_TEXT, IMPORT_FIELD(to), "HOSTS",                                    \
     "activate only on one host, a label or a percentage (10%); none: do not activate"}, \
    {"check", 0, OPTION_TEXT, IMPORT_FIELD(check), "COMMAND",                            \
     "store nothing unless COMMAND succeeds; the files are in $KVD_RELOAD_DIR"},         \
    {"wait", 0, OPTION_DURATION, IMPORT_FIELD(wait_ms), "TIME", HOSTS_WAIT_HELP},        \
    {"fence", 0, OPTION_TEXT, IMPORT_FIELD(fence), "NAME:TOKEN", FENCE_HELP},            \
    {"keep", 0, OPTION_NUMBER, IMPORT_FIELD(keep), "N",                                  \
     "keep only the N newest releases, those in use, the rollback target and the one "   \
     "last rolled back"}

/* Further rows for commands that store files which the operator has not just edited. */
#define IMPORT_REVIEW_SPECS                                                              \
    {"onto", 0, OPTION_TEXT, IMPORT_FIELD(onto), "ID",                                   \
     "store only if this release is still current"},                                     \
    {"strict", 0, OPTION_FLAG, IMPORT_FIELD(strict), NULL,                               \
     "fail instead of warning about invalid files or files that hosts would reject"},    \
    {"dry-run", 0, OPTION_FLAG, IMPORT_FIELD(dry_run), NULL,                             \
     "show the differences without changing anything"}
/* clang-format on */

enum exit_code import_check_options(const struct import_options *options,
                                    struct err *err);

/* Validates the tree, which is in directory, as --strict and --check specify. */
int import_validate(struct session *session, const struct import_options *options,
                    const struct tree *tree, const char *directory, struct err *err);

/* Stores the tree and prints the result. *live is the ID of the release that the selected
 * hosts should now run; len 0: none. */
enum exit_code import_run(struct session *session, const struct import_options *options,
                          const struct tree *tree, struct slice *live, struct err *err);

/* Implements --wait. */
enum exit_code import_wait(struct session *session, const struct import_options *options,
                           struct slice live, struct err *err);

#endif
