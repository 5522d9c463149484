/* Parses files of NAME=VALUE lines, for kvctl reload --env and kvctl load. */
#ifndef KVD_CLI_ENV_FILE_H
#define KVD_CLI_ENV_FILE_H

#include "base/err.h"
#include "base/slice.h"

struct env_file {
    const char *path; /* for messages */
    size_t *line;     /* if not NULL, set to the line that the callbacks are called for */
    /* NULL: values are literal, and a line that shells, systemd and Docker would read
     * differently is rejected. Otherwise a value may be quoted and span lines. The
     * callback gets the text between the quotes or, if quote is 0, all after the =. */
    int (*decode)(void *owner, struct slice *value, uint8_t quote, struct err *err);
    /* Checks the name and stores the pair. */
    int (*add)(void *owner, struct slice name, struct slice value, struct err *err);
    void *owner;
};

/* Errors name the file and the line, but never quote the text, which may be secret. */
int env_file_parse(const struct env_file *file, struct slice text, struct err *err);

/* Removes spaces and tabs from both ends. */
struct slice slice_trim(struct slice text);

#endif
