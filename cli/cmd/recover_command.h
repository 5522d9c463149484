/* Composes command lines of kvctl recover --exact and undo for the operator to copy. They
 * reach the session's cluster, and contain no password. The caller frees the results. */
#ifndef KVD_CLI_CMD_RECOVER_COMMAND_H
#define KVD_CLI_CMD_RECOVER_COMMAND_H

#include "cli/cmd/recover_options.h"
#include "cli/history/exact.h"
#include "cli/session.h"

char *recover_command_text(const struct session *session, const char *prefix,
                           const struct recover_options *options);

/* The command that returns the target of a prepared `exact` to the revision. */
char *recover_command_revert(struct session *session, const struct exact *exact,
                             int64_t revision);

/* The command that reverts the revision's changes to the keys from `key` up to `end`,
 * or to `key` alone if `end` is NULL. */
char *recover_command_undo(const struct session *session, int64_t revision,
                           const char *key, const char *end);

#endif
