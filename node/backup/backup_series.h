/* Keeps a member's backup directory to a single history. A member whose data was rolled
 * back must start a new directory, or a restore could combine files of both histories. */
#ifndef KVD_NODE_BACKUP_BACKUP_SERIES_H
#define KVD_NODE_BACKUP_BACKUP_SERIES_H

#include "node/backup/backup_folder.h"
#include "node/backup/backup_link.h"

/* Whether the member's history, as of the order, agrees with the directory's. It may be
 * behind the directory, as after a crash. */
bool backup_series_agrees(const struct backup_folder *folder, const char *data_dir,
                          const struct backup_order *order);

/* Records the member's history in the directory, unless the member is behind it. Call
 * before adding a file. */
int backup_series_record(const char *folder, const struct backup_order *order,
                         struct err *err);

#endif
