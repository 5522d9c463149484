/* The backup process: the kvd binary, started by the member (node/maintenance/backups.h).
 * A hung disk or command blocks only this process. */
#ifndef KVD_NODE_BACKUP_BACKUP_PROCESS_H
#define KVD_NODE_BACKUP_BACKUP_PROCESS_H

#include <stdbool.h>

/* Whether the program was started as the backup process. */
bool backup_process_is(int argc, char **argv);

/* Runs until the member exits, and returns the exit code. */
int backup_process_run(void);

#endif
