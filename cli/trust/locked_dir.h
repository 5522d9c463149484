/* A directory of private files that several kvctl processes may change. Writers lock it;
 * readers need no lock, because files are replaced atomically. */
#ifndef KVD_CLI_TRUST_LOCKED_DIR_H
#define KVD_CLI_TRUST_LOCKED_DIR_H

#include "base/buf.h"
#include "base/err.h"

struct locked_dir {
    const char *path;
    int fd;
};

/* Creates the directory and its parents durably, with mode 0700. */
int locked_dir_create(const char *path, struct err *err);

/* Returns ERR_BUSY if another process, which may be stopped, keeps the lock. */
int locked_dir_open(struct locked_dir *dir, const char *path, struct err *err);
void locked_dir_close(struct locked_dir *dir);

/* Reads a regular file into the empty `out`, without the lock, and strips a byte order
 * mark. Returns ERR_NOT_FOUND if there is no file. */
int locked_dir_read(const char *dir, const char *name, struct buf *out, struct err *err);

/* Replaces a file durably, keeping its owner, group and mode. A new file has mode 0600
 * and, if root creates it, the directory's owner. The record of a recovery has mode 0644:
 * it holds no secret, and every reader of the directory needs it. */
int locked_dir_put(const struct locked_dir *dir, const char *name, const char *text,
                   struct err *err);

#endif
