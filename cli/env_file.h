/* Parses files of NAME=VALUE lines, for kvctl reload --env and kvctl load. */
#ifndef KVD_CLI_ENV_FILE_H
#define KVD_CLI_ENV_FILE_H

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"

struct env_file {
    const char *path; /* for messages */
    /* NULL: values are literal, and a line that shells, systemd and Docker would read
     * differently is rejected. Otherwise quotes, escapes and trailing comments are read
     * as in .env files, and decoded values are allocated here. */
    struct arena *decoded;
    /* Checks the name and stores the pair. */
    int (*add)(void *owner, struct slice name, struct slice value, struct err *err);
    void *owner;
};

/* Errors name the file and the line, but never quote the text, which may be secret. */
int env_file_parse(const struct env_file *file, struct slice text, struct err *err);

#endif
