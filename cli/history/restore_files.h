/* Restores a snapshot file, a tree of backups or a member's data into a new data
 * directory.
 *
 * Selects the files needed to reach the recovery target, copies the backup (through a
 * command, if one is given) and verifies its checksum. node/offline/restore.h does the
 * rest. An etcd snapshot is converted instead of copied. */
#ifndef KVD_CLI_HISTORY_RESTORE_FILES_H
#define KVD_CLI_HISTORY_RESTORE_FILES_H

#include <stdio.h>

#include "node/backup/backup_plan.h"
#include "node/offline/restore.h"
#include "node/os/apply_failure.h"

/* Valid only during the report. */
struct restore_outcome {
    const struct backup_plan *plan;
    const char *data_dir;             /* that was restored instead of backups, or NULL */
    const struct etcd_contents *etcd; /* NULL for a kvd backup */
    struct backup_about about;        /* of a kvd backup */
    struct restore_result result;
};

struct restore_files {
    struct restore_options restore;
    const char *pipe;
    struct apply_point stop; /* if it names a place, the source is a data directory */
    bool allow_gap;
    bool skip_hash_check;
    bool keeps_reserve; /* of disk space for a member; the directory must exist */
    bool checks_first;  /* another user can read the copy, and may have planted a link */
    bool drops_revoked_keys; /* by the later archives at the path and in backup_dir */
    bool stays;      /* the result keeps its disk space while a member continues to run */
    bool is_scratch; /* the result is only read, and no member starts from it */
    const char *backup_dir; /* of this machine's member, if it is known */
    /* Receives the locks that keep members from pruning. Close them after the result is
     * removed, or the member has stopped. */
    struct backup_locks *locks;
    FILE *sources; /* receives a line for each source in a directory */
    void (*report)(void *owner, const struct restore_outcome *outcome);
    void *owner;
};

/* Parses --stop-before, which may be NULL, and checks it against the source and against
 * any other target. */
int restore_files_parse_stop(const char *text, const char *path, bool has_target,
                             struct apply_point *out, struct err *err);

/* Calls how->report after a success. Plans again, with a warning, without each file that
 * proves unusable. If no plan is left, the error is about the last such file. */
int restore_files_run(const struct restore_files *how, const char *path,
                      struct backup_goal *goal, struct err *err);

/* Returns ERR_FULL if `size` more bytes would take the reserve, or if a result that stays
 * would make the member of backup_dir delete backups. */
int restore_files_check_space(const struct restore_files *how, uint64_t size,
                              struct err *err);

#endif
