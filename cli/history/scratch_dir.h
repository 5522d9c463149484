/* A private temporary directory for files that hold a cluster's data. One per process. */
#ifndef KVD_CLI_HISTORY_SCRATCH_DIR_H
#define KVD_CLI_HISTORY_SCRATCH_DIR_H

#include "base/err.h"

/* Creates it in $TMPDIR or /var/tmp. It is also removed if a signal such as SIGINT or
 * SIGTERM ends the process. *path is valid until scratch_dir_close. */
int scratch_dir_open(const char **path, struct err *err);

/* Removes it with its files. Safe if it is not open. */
void scratch_dir_close(void);

#endif
