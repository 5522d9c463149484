/* Checks that a file is an intact backup (api/backup.h). */
#ifndef KVD_NODE_BACKUP_BACKUP_CHECK_H
#define KVD_NODE_BACKUP_BACKUP_CHECK_H

#include "api/backup.h"
#include "base/err.h"

/* Reads the whole file. Returns ERR_INVALID with the problem and its offset, or
 * ERR_IO. */
int backup_check(int fd, const char *path, struct backup_about *out, struct err *err);

/* Reads exactly len bytes, or returns ERR_IO with path in the message. */
int backup_read_at(int fd, const char *path, void *bytes, size_t len, uint64_t offset,
                   struct err *err);

#endif
