/* Changes the contexts file. A change locks the directory, reads the file and replaces it
 * atomically, so concurrent commands lose nothing. A file that cannot be parsed is never
 * overwritten. */
#ifndef KVD_CLI_ADMIN_CONTEXT_CHANGE_H
#define KVD_CLI_ADMIN_CONTEXT_CHANGE_H

#include "cli/context_file.h"

/* Like contexts_open, but excludes other changes until contexts_close. Without `wait`,
 * fails if one is in progress. */
int contexts_open_locked(struct contexts *contexts, bool wait, struct err *err);
int contexts_save(const struct contexts *contexts, struct err *err);

#endif
