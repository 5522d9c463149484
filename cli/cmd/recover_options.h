/* The options of kvctl recover, shared by its two modes. */
#ifndef KVD_CLI_CMD_RECOVER_OPTIONS_H
#define KVD_CLI_CMD_RECOVER_OPTIONS_H

#include "cli/history/recover_source.h"

struct recover_options {
    int64_t rev;
    const char *at;
    const char *from;
    const char *stop_before;
    const char *pipe;
    const char *to_prefix;
    int64_t start_rev;
    bool overwrite;
    bool exact;
    bool dry_run;
    bool yes;
    bool ignore_releases;
};

/* Runs kvctl recover --exact on an open source (recover_exact.c). */
enum exit_code recover_exact(const struct recover_options *options, const char *prefix,
                             struct recover_source *source, struct kvd_client *client,
                             struct err *err);

#endif
