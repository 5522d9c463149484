#include "node/backup/backup_status.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "node/backup/backup_name.h"
#include "node/datadir/atomic_file.h"

#define FORMAT "kvd-proof 1\n"

static const char *const proofs[] = {
    [BACKUP_PROOF_NONE] = "none",
    [BACKUP_PROOF_READ_BACK] = "restored",
    [BACKUP_PROOF_UNFILTERED] = "restored-before-the-command",
};

/* ---- the verification record ---- */

int backup_record_save(const struct backup_record *record, struct disk *disk,
                       const char *folder, const char *name, struct err *err)
{
    char *file = mem_printf("%s" BACKUP_PROOF_SUFFIX, name);
    char text[SMALLFILE_MAX];
    int rc;

    snprintf(text, sizeof(text),
             FORMAT "taken %" PRId64 "\nindex %" PRIu64 "\nrevision %" PRId64
                    "\nhash %016" PRIx64 "\nkeys %" PRIu64 "\nbytes %" PRIu64
                    "\ntook-ms %" PRIu64 "\nproof %s\nproven %" PRId64
                    "\nproof-took-ms %" PRIu64 "\n",
             record->taken_ms, record->index, record->revision, record->hash,
             record->keys, record->bytes, record->took_ms, proofs[record->proof],
             record->proven_ms, record->proof_took_ms);
    atomic_file_seal(text);
    rc = atomic_file_replace(disk, folder, file, text, err);
    free(file);
    return rc;
}

int backup_record_load(struct backup_record *out, struct disk *disk, const char *folder,
                       const char *name, struct err *err)
{
    char *file = mem_printf("%s" BACKUP_PROOF_SUFFIX, name);
    char text[SMALLFILE_MAX];
    char proof[32] = "";
    int rc = atomic_file_read(disk, folder, file, text, err);

    *out = (struct backup_record){0};
    if (rc == 0 && (!atomic_file_is_sealed(text) ||
                    sscanf(text,
                           FORMAT "taken %" SCNd64 " index %" SCNu64 " revision %" SCNd64
                                  " hash %" SCNx64 " keys %" SCNu64 " bytes %" SCNu64
                                  " took-ms %" SCNu64 " proof %31s proven %" SCNd64
                                  " proof-took-ms %" SCNu64,
                           &out->taken_ms, &out->index, &out->revision, &out->hash,
                           &out->keys, &out->bytes, &out->took_ms, proof, &out->proven_ms,
                           &out->proof_took_ms) != 10)) {
        rc = err_set(err, ERR_CORRUPT, "%s/%s is damaged", folder, file);
    }
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(proofs); i++) {
        if (strcmp(proof, proofs[i]) == 0) {
            out->proof = (enum backup_proof)i;
        }
    }
    free(file);
    return rc;
}

/* ---- status text ---- */

/* "02:14 +0100 today", "23:10 +0100 yesterday", "23:10 +0100 on 2026-12-18". */
static void format_time(int64_t at_ms, int64_t now_ms, char out[40])
{
    time_t at = (time_t)(at_ms / 1000);
    time_t now = (time_t)(now_ms / 1000);
    time_t day_before = now - 24 * 3600;
    struct tm then, today, yesterday;

    localtime_r(&at, &then);
    localtime_r(&now, &today);
    localtime_r(&day_before, &yesterday);
    if (then.tm_year == today.tm_year && then.tm_yday == today.tm_yday) {
        strftime(out, 40, "%H:%M %z today", &then);
    } else if (then.tm_year == yesterday.tm_year && then.tm_yday == yesterday.tm_yday) {
        strftime(out, 40, "%H:%M %z yesterday", &then);
    } else {
        strftime(out, 40, "%H:%M %z on %Y-%m-%d", &then);
    }
}

static size_t describe(const struct backup_summary *news, int64_t now_ms, char *out)
{
    const struct backup_record *newest = &news->newest;
    char moment[40];

    if (newest->taken_ms == 0) {
        return (size_t)snprintf(out, BACKUP_STATUS_MAX, "%s",
                                news->is_read ? "no backup yet"
                                              : "directory not read yet");
    }
    format_time(newest->proven_ms, now_ms, moment);
    return (size_t)snprintf(
        out, BACKUP_STATUS_MAX, "%s %s, %.1f s, verified at revision %" PRId64,
        newest->proof == BACKUP_PROOF_READ_BACK ? "completed"
                                                : "completed (before --backup-pipe)",
        moment, (double)newest->proof_took_ms / 1000, newest->revision);
}

void backup_status_text(const struct backup_summary *news, int64_t now_ms,
                        char out[BACKUP_STATUS_MAX])
{
    size_t len;

    if (!news->on) {
        snprintf(out, BACKUP_STATUS_MAX, "off: no --backup-dir");
        return;
    }
    len = describe(news, now_ms, out);
    if (news->late) {
        len += (size_t)snprintf(out + len, BACKUP_STATUS_MAX - len, "; overdue");
    }
    if (news->pruned > 0) {
        len +=
            (size_t)snprintf(out + len, BACKUP_STATUS_MAX - len,
                             "; %" PRIu64 " deleted early for disk space", news->pruned);
    }
    if (news->trouble[0] != '\0') {
        snprintf(out + len, BACKUP_STATUS_MAX - len, "; since then: %s", news->trouble);
    }
}
