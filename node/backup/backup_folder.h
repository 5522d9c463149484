/* Lists a member's backup directory by file names alone: snapshots and the log archives
 * that continue from them. For any thread that may block on the disk. */
#ifndef KVD_NODE_BACKUP_BACKUP_FOLDER_H
#define KVD_NODE_BACKUP_BACKUP_FOLDER_H

#include <stddef.h>

#include "base/err.h"
#include "node/backup/backup_name.h"

/* Records the time up to which the archive is complete, even if there were no recent
 * writes. */
#define BACKUP_UNTIL "until"

struct backup_file {
    struct backup_name name;
    char text[BACKUP_NAME_MAX];
};

struct backup_folder {
    char *path;
    struct backup_file *states; /* by index */
    size_t n_states;
    struct backup_file *archives; /* by first index, of equal ones the longest first */
    size_t n_archives;
    int64_t until_ms; /* Unix time up to which all entries are archived */
    uint64_t until;   /* index of the last such entry */
    int64_t stamp_ms; /* its timestamp, which identifies it; 0: unknown */
};

/* Returns 0 or ERR_IO. A directory without backups yields an empty list. */
int backup_folder_read(struct backup_folder *out, const char *path, struct err *err);
void backup_folder_close(struct backup_folder *folder);

/* Returns the archive that continues furthest after index, or NULL. *from is a search
 * cursor: start with 0 and reuse it for calls with increasing indexes. */
const struct backup_file *backup_folder_next(const struct backup_folder *folder,
                                             uint64_t index, size_t *from);

/* The latest point that can be restored. */
struct backup_reach {
    uint64_t index;
    int64_t revision;
    int64_t at_ms;
};
struct backup_reach backup_folder_reach(const struct backup_folder *folder,
                                        const struct backup_file *state);

/* Overwrites the file in place without syncing, because it is rewritten frequently. */
int backup_until_write(const char *folder, int64_t at_ms, uint64_t index,
                       int64_t stamp_ms, struct err *err);

#endif
