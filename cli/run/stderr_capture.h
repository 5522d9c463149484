/* Forwards a command's stderr and keeps the first line as the error message in case the
 * command fails. */
#ifndef KVD_CLI_RUN_STDERR_CAPTURE_H
#define KVD_CLI_RUN_STDERR_CAPTURE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

struct complaint {
    int fd;         /* read end of the pipe; -1: closed */
    bool discard;   /* neither forward nor keep anything; set after opening */
    char line[200]; /* private from here on */
    size_t len;
    bool whole;
};

/* Stores the write end, for the command, in *theirs. Returns ERR_IO on failure. */
int complaint_open(struct complaint *complaint, int *theirs, struct err *err);

/* Never blocks. */
void complaint_read(struct complaint *complaint);
void complaint_close(struct complaint *complaint);

/* Returns ERR_REFUSED with the saved line or, if there is none, "WHO ended with CODE". */
int complaint_explain(const struct complaint *complaint, const char *who, int exit_code,
                      struct err *err);

#endif
