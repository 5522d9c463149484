/* Keeps backups out of the disk space that the member needs, if both share a file system.
 * The backup process claims space before it writes. With --backup-prune, a claim deletes
 * the oldest backups, and as a last resort the end of the log archive, but only if that
 * makes it succeed. On separate file systems every claim succeeds and nothing is deleted.
 *
 * Nothing is deleted either while a restore reads this machine's backups, unless the
 * member has lacked its reserve for ten minutes. */
#ifndef KVD_NODE_BACKUP_BACKUP_SPACE_H
#define KVD_NODE_BACKUP_BACKUP_SPACE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "node/backup/backup_link.h"

#define BACKUP_UNSEEN_MAX 16

/* Space that was freed, but that the file system did not yet report as free. */
struct backup_unseen {
    int64_t bytes;
    int64_t until_ms;
};

struct backup_space {
    const struct backup_setup *setup;
    const struct backup_reserve *reserve; /* the member's latest */
    const char *folder;
    uint64_t pruned;  /* backups that were deleted */
    bool archive_cut; /* the end of the archive was deleted; the owner clears this */
    int64_t now_ms;   /* monotonic; the owner updates it */
    size_t
        n_unseen; /* private, as all below: deletions so far, of which a ring is kept */
    struct backup_unseen unseen[BACKUP_UNSEEN_MAX];
    int64_t check_ms;  /* next check for an early backup */
    int64_t read_ms;   /* until when a restore counts as reading */
    int64_t short_ms;  /* since when a restore keeps the member short of space, or 0 */
    int64_t retain_ms; /* since when retention waits for a restore, or 0 */
    int64_t published; /* the threshold that readers were told */
};

enum backup_claim {
    BACKUP_CLAIM_OLDER,   /* may delete all that precedes the newest snapshot */
    BACKUP_CLAIM_ARCHIVE, /* and the archive after it, which must not be in use */
};

/* The free space in the data directory beyond the member's reserve; can be negative. */
int64_t backup_space_spare(const char *data_dir, const struct backup_reserve *reserve);

/* Returns 0 if `bytes` can be written, or else ERR_FULL. Deletes files only if that makes
 * the claim succeed. */
int backup_space_claim(struct backup_space *space, int64_t bytes, enum backup_claim scope,
                       struct err *err);

/* Deletes files if that gives the member its reserve, or else if it keeps the member
 * writable. Returns ERR_FULL if the member still lacks its reserve. */
int backup_space_release(struct backup_space *space, enum backup_claim scope,
                         struct err *err);

/* Applies --backup-keep. Returns false while a restore reads the backups. */
bool backup_space_retain(struct backup_space *space);

/* A message if that has been so for an hour, or else "". */
const char *backup_space_trouble(const struct backup_space *space);

/* The claim before a backup is requested or a stopped archive resumes. The error names
 * the space that the whole backup lacks. */
int backup_space_claim_start(struct backup_space *space, struct err *err);

/* Publishes the space that restores must leave; see backup_lock.h. `reopened`: the
 * directory has just been opened. */
void backup_space_publish(struct backup_space *space, bool reopened);

/* Whether the archive is about to take the space for the next backup. That backup is then
 * due at once, because it allows deleting the archive without losing the latest state. */
bool backup_space_wants_backup(struct backup_space *space);

#endif
