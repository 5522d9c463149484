/* The subdirectories of --backup-dir that a member may delete from: its current one, and
 * those that this machine wrote before a recovery, a rejoin or a rollback.
 *
 * The file BACKUP_OWNER identifies the writer by machine ID, host name, data directory
 * and member name, and records when the directory was created. A cloned machine has the
 * same identity, so a directory counts as a former one only if it also ended before the
 * current one was created, and has the same origin. No other is ever touched. */
#ifndef KVD_NODE_BACKUP_BACKUP_OWNED_H
#define KVD_NODE_BACKUP_BACKUP_OWNED_H

#include "base/env.h"
#include "node/backup/backup_folder.h"
#include "node/backup/backup_link.h"
#include "node/backup/backup_lock.h"

#define BACKUP_OWNER "owner"

/* In the data directory: the path of the current subdirectory. */
#define BACKUP_LOCATION "BACKUPS"

struct backup_owned_folder {
    struct backup_folder files;
    bool is_superseded; /* the current directory's newest backup has all its writes */
    struct disk_file *writer; /* private */
};

struct backup_owned {
    struct backup_owned_folder *items; /* oldest first; the last is the current one */
    size_t n;
    struct backup_locks locks; /* private */
};

/* Marks the current directory as this machine's. The former directories of kvd 0.5.0 stay
 * unmarked, because that version promised to keep them. now_ms is Unix time. */
void backup_owned_mark(const struct backup_setup *setup, const char *current,
                       int64_t now_ms);

/* Locks and lists the directories; always close the list. Returns false while a reader
 * holds any of them: the space that a restore takes must not cost other backups either.
 */
bool backup_owned_open(struct backup_owned *out, const struct backup_setup *setup,
                       const char *current);
void backup_owned_close(struct backup_owned *owned);

#endif
