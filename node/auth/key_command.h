/* Runs an issuer's keys_command and collects its output without waiting for it, so that a
 * slow identity provider occupies no thread. For a worker thread. */
#ifndef KVD_NODE_AUTH_KEY_COMMAND_H
#define KVD_NODE_AUTH_KEY_COMMAND_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/buf.h"
#include "base/err.h"

/* Initially zeroed. */
struct key_command {
    pid_t pid;         /* also its process group; 0: not running */
    struct buf output; /* its standard output so far */
    int output_fd;     /* private from here on */
    int errors_fd;
    struct buf errors; /* the beginning of its standard error */
};

/* Starts a shell command in a directory, with no input and no arguments. */
int key_command_open(struct key_command *command, const char *text, const char *directory,
                     struct err *err);

/* Returns ERR_BUSY while the command runs and 0 once it has succeeded. err quotes its
 * standard error but never the command, which may contain a secret. */
int key_command_poll(struct key_command *command, struct err *err);

/* Kills whatever is left of the command's process group. */
void key_command_close(struct key_command *command);

#endif
