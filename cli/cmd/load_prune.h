/* What kvctl load does about keys under its prefix that the file lacks. */
#ifndef KVD_CLI_CMD_LOAD_PRUNE_H
#define KVD_CLI_CMD_LOAD_PRUNE_H

#include "cli/load/formats.h"
#include "cli/session.h"

struct load_command {
    struct load_options file;
    const char *leased;
    const char *fence;
    bool overwrite;
    bool prune;
    bool skip_existing;
    bool dry_run;
    bool strict;
    bool ignore_releases;
};

/* Makes the prefix equal to the pairs, and prints the result. */
enum exit_code load_prune(struct session *session, const struct load_command *options,
                          const struct load_pairs *pairs, struct err *err);

/* Warns about the keys that --prune would delete, if the user may read them. Dumps and
 * exports are exempt, because they often hold a part of a prefix. */
int load_warn_leftovers(struct session *session, const struct load_command *options,
                        const struct load_pairs *pairs, struct err *err);

#endif
