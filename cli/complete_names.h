/* Completion of names that come from the file system or the cluster. */
#ifndef KVD_CLI_COMPLETE_NAMES_H
#define KVD_CLI_COMPLETE_NAMES_H

#include "cli/command.h"

struct typed_name {
    struct session *session;
    const struct command *command; /* may be NULL */
    const char *first;             /* first argument of the command, or NULL */
    const char *usage;             /* placeholder being completed, such as KEY or FILE */
    const char *typed;
    const char *lead; /* printed before each name, such as "--file=" */
};

/* Prints the completion type and the names that match the typed prefix. Returns false,
 * and prints nothing, if the placeholder does not stand for such names. */
bool complete_names(const struct typed_name *typed);

#endif
