/* Replaces kvctl with another program, but only after the session has ended. An earlier
 * exec would skip the renewal of certificates, or interrupt it. */
#ifndef KVD_CLI_DEFERRED_EXEC_H
#define KVD_CLI_DEFERRED_EXEC_H

#include <stddef.h>

#include "base/err.h"
#include "cli/exit.h"

/* Call it at most once, while the session is open. It takes the variables (NAME=VALUE),
 * which override inherited ones. The words of argv must outlive the session. */
void deferred_exec_set(const char *const *argv, char **variables, size_t n_variables);

/* Returns EXIT_OK if no program was set, and 126 or 127 if it cannot be run. The program
 * is looked up in kvctl's own PATH. */
enum exit_code deferred_exec_run(struct err *err);

#endif
