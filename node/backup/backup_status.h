/* The status of a member's backups, and the verification record that is stored beside
 * each backup as NAME.proof. */
#ifndef KVD_NODE_BACKUP_BACKUP_STATUS_H
#define KVD_NODE_BACKUP_BACKUP_STATUS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"
#include "node/backup/backup_coverage.h"
#include "node/backup/backup_folder.h"

enum backup_proof {
    BACKUP_PROOF_NONE,
    BACKUP_PROOF_READ_BACK,  /* the final file was read back and verified */
    BACKUP_PROOF_UNFILTERED, /* verified before it was filtered by a command */
};

/* A verified backup. */
struct backup_record {
    int64_t taken_ms; /* Unix time; 0: no backup */
    uint64_t index;
    int64_t revision;
    uint64_t hash; /* of the state */
    uint64_t keys;
    uint64_t bytes; /* of the file */
    uint64_t took_ms;
    enum backup_proof proof;
    int64_t proven_ms; /* Unix time */
    uint64_t proof_took_ms;
};

int backup_record_save(const struct backup_record *record, struct disk *disk,
                       const char *folder, const char *name, struct err *err);
int backup_record_load(struct backup_record *out, struct disk *disk, const char *folder,
                       const char *name, struct err *err);

struct backup_summary {
    bool on;                     /* there is a --backup-dir */
    bool is_read;                /* the directory was opened, so `newest` is valid */
    bool late;                   /* the newest verified backup is too old */
    struct backup_record newest; /* newest verified backup */
    int64_t archived_ms;         /* entries up to then are archived; 0: none */
    int64_t synced_ms;           /* see struct backup_sync */
    struct backup_gap gap;       /* in the archive; zero: none */
    uint64_t made;               /* since start, like failures */
    uint64_t failures;           /* of backups and archives */
    uint64_t pruned;             /* backups deleted early for disk space */
    char trouble[ERR_TEXT_MAX];  /* the last error, until the next success */
    struct backup_coverage coverage;
};

/* One line in local time, such as "completed 02:14 +0100 today, 3.1 s, verified at
 * revision 88120", followed by any problems. /readyz?verbose shows it after "[+]backup "
 * or "[!]backup ". */
#define BACKUP_STATUS_MAX 1024
void backup_status_text(const struct backup_summary *news, int64_t now_ms,
                        char out[BACKUP_STATUS_MAX]);

#endif
