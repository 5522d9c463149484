/* --backup-sync: a command that copies the backup directory elsewhere after each change.
 * Only one runs at a time; changes made meanwhile trigger another run. */
#ifndef KVD_NODE_BACKUP_BACKUP_SYNC_H
#define KVD_NODE_BACKUP_BACKUP_SYNC_H

#include <stdint.h>

#include "base/err.h"
#include "node/backup/backup_archiver.h"
#include "node/backup/backup_list.h"
#include "node/backup/backup_pipe.h"

/* What the directory holds, besides the archiver's progress. */
struct backup_sync_state {
    uint64_t made; /* full backups so far */
    enum backup_list_scope scope;
    int64_t wall_ms; /* the current Unix time */
};

struct backup_sync {
    const char *command; /* NULL: there is none */
    const char *folder;
    struct archiver *archiver; /* writes to that directory */
    int64_t interval_ms;       /* --backup-interval */
    struct err trouble;        /* the last failure, until a run succeeds; code 0: none */
    struct backup_pipe run;
    int64_t started_ms; /* of the current run, monotonic clock */
    int64_t overdue_ms; /* when the current run is next reported */
    uint64_t change;    /* identifies what the last run covers; 0: it has failed */
    uint64_t archived;  /* the last entry that it covers */
    uint64_t timeline;  /* the newest that a copy's history has; 0 for a new directory */
    bool is_history;    /* the last run lists only the history */
    int64_t next_ms;    /* earliest next run, monotonic clock */
    int64_t syncing_ms; /* Unix time of the last run's start; 0: it lists no backups */
    int64_t synced_ms;  /* the last nonzero syncing_ms of a successful run, or 0 */
};

/* Returns a negative code if the command failed, in which case it will be retried, and
 * repeatedly while it runs for longer than the backup interval or an hour. */
int backup_sync_step(struct backup_sync *sync, const struct backup_sync_state *state,
                     int64_t now_ms, struct err *err);

#endif
