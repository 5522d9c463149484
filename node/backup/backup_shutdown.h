/* Limits how long the backup process outlives its member, in case the backup directory or
 * a pipe command hangs. */
#ifndef KVD_NODE_BACKUP_BACKUP_SHUTDOWN_H
#define KVD_NODE_BACKUP_BACKUP_SHUTDOWN_H

/* Call once at the start. The member's exit then calls backup_shutdown_begin, even during
 * a step that hangs. Takes SIGALRM and SIGUSR1. */
void backup_shutdown_prepare(void);

/* Allows a few seconds to archive the last entries, then calls backup_shutdown_now. */
void backup_shutdown_begin(void);

/* Kills this process and all that it started, which form a process group. */
void backup_shutdown_now(void);

#endif
