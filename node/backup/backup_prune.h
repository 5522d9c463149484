/* Deletes files from a member's backup directory. The newest snapshot always stays, and
 * the order of deletions leaves no gap after a crash. A file that cannot be deleted is
 * skipped. */
#ifndef KVD_NODE_BACKUP_BACKUP_PRUNE_H
#define KVD_NODE_BACKUP_BACKUP_PRUNE_H

#include <stddef.h>
#include <stdint.h>

/* Deletes the files that a terminated process left unfinished. */
void backup_prune_leftovers(const char *path);

/* Deletes the files that --backup-keep no longer covers. */
void backup_prune_expired(const char *path, size_t keep, int64_t interval_ms);

/* Disk space that the next two functions could free. */
struct backup_prunable {
    int64_t older;   /* all that precedes the newest snapshot */
    int64_t archive; /* the log archive after the newest snapshot */
};
struct backup_prunable backup_prunable(const char *path);

/* Deletes the oldest snapshots and their archives until `bytes` are freed. Returns the
 * bytes freed, and adds the number of snapshots to *count. */
int64_t backup_prune_oldest(const char *path, int64_t bytes, uint64_t *count);

/* Shortens the archive after the newest snapshot from its end, until `bytes` are freed.
 * Returns the bytes freed. */
int64_t backup_prune_archive(const char *path, int64_t bytes);

/* The disk space that a file occupies; 0 if it is missing. */
int64_t backup_file_bytes(const char *dir, const char *name);

#endif
