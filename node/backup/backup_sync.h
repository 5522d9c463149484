/* --backup-sync: a command that copies the backup directory elsewhere after each change.
 * Only one runs at a time; changes made meanwhile trigger another run. */
#ifndef KVD_NODE_BACKUP_BACKUP_SYNC_H
#define KVD_NODE_BACKUP_BACKUP_SYNC_H

#include <stdint.h>

#include "base/err.h"
#include "node/backup/backup_pipe.h"

struct backup_sync {
    const char *command; /* NULL: there is none */
    const char *folder;
    int64_t interval_ms; /* --backup-interval */
    struct err trouble;  /* the last failure, until a run succeeds; code 0: none */
    struct backup_pipe run;
    int64_t started_ms; /* of the current run, monotonic clock */
    int64_t overdue_ms; /* when the current run is next reported */
    uint64_t running;   /* change number being copied */
    uint64_t done;      /* change number last copied */
    int64_t next_ms;    /* earliest next run, monotonic clock */
};

/* change is a nonzero number that differs whenever the directory has changed. Returns a
 * negative code if the command failed, in which case it will be retried, and repeatedly
 * while it runs for longer than the backup interval or an hour. */
int backup_sync_step(struct backup_sync *sync, uint64_t change, int64_t now_ms,
                     struct err *err);

#endif
