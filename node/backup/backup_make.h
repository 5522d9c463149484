/* Creates and verifies one backup from a snapshot. Runs in a separate process and
 * blocks on disks and commands for as long as they take. */
#ifndef KVD_NODE_BACKUP_BACKUP_MAKE_H
#define KVD_NODE_BACKUP_BACKUP_MAKE_H

#include "api/backup.h"
#include "base/env.h"
#include "base/err.h"
#include "node/backup/backup_status.h"

struct backup_make {
    struct disk *disk;
    const char *folder;
    const char *copy;      /* path of the immutable snapshot */
    const char *pipe;      /* filter command, or NULL */
    const char *pipe_back; /* its reverse, for verification; or NULL */
    struct backup_about about;
};

/* Returns ERR_CORRUPT if the state read back differs from the one written. */
int backup_make(const struct backup_make *make, struct backup_record *out,
                struct err *err);

#endif
