/* Decides when a backup is due and which backups are retained. */
#ifndef KVD_NODE_BACKUP_BACKUP_SCHEDULE_H
#define KVD_NODE_BACKUP_BACKUP_SCHEDULE_H

#include <stdbool.h>
#include <stddef.h>

#include "node/backup/backup_folder.h"

/* Marks the snapshots to retain: `keep` of them about interval_ms apart, plus up to as
 * many of the newest ones in between, which were taken to close archive gaps. The newest
 * snapshot is always retained. */
void backup_keep(const struct backup_folder *folder, size_t keep, int64_t interval_ms,
                 bool *stays);

/* The member ID staggers backup times across the interval. */
bool backup_is_due(const struct backup_folder *folder, uint64_t id, int64_t interval_ms,
                   int64_t now_ms);

#endif
