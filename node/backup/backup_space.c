#include "node/backup/backup_space.h"

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/disk_posix.h"
#include "base/log.h"
#include "base/minmax.h"
#include "node/backup/backup_prune.h"
#include "node/datadir/datadir.h"

#define MARGIN    ((int64_t)(8 * MIB)) /* against stopping right after a start */
#define UNSEEN_MS 5000 /* some file systems free the blocks of a deleted file later */
#define CHECK_MS  1000
#define SHORT_MS  600000  /* the member lacks space for a reader at most so long */
#define RETAIN_MS 3600000 /* a longer wait for a reader is reported */
#define PLENTY    (INT64_MAX / 2)

/* ---- measuring ---- */

static bool is_shared(const struct backup_space *space)
{
    struct stat data, backups;

    return stat(space->setup->data_dir, &data) == 0 &&
           stat(space->folder, &backups) == 0 && data.st_dev == backups.st_dev;
}

struct tally {
    const char *dir;
    int64_t bytes;
};

static bool add_database(void *owner, const char *name)
{
    struct tally *tally = owner;
    const char *suffix = strrchr(name, '.');

    if (strcmp(name, DATADIR_COPY) == 0 ||
        (strncmp(name, "state-", strlen("state-")) == 0 && suffix != NULL &&
         strcmp(suffix, ".db") == 0)) {
        tally->bytes += backup_file_bytes(tally->dir, name);
    }
    return true;
}

static int64_t database_bytes(const char *data_dir)
{
    struct tally tally = {.dir = data_dir};
    struct disk *disk = disk_posix();

    disk->ops->list(disk, data_dir, add_database, &tally);
    return tally.bytes;
}

/* A rewrite or snapshot in progress uses the reserve, so it must not look like a
 * shortage. Such a file grows or disappears at any moment, hence the larger of two
 * measurements. */
int64_t backup_space_spare(const char *data_dir, const struct backup_reserve *reserve)
{
    struct disk *disk = disk_posix();
    int64_t used, available;

    used = database_bytes(data_dir);
    available = disk->ops->space(disk, data_dir);
    used = i64_max(used, database_bytes(data_dir));
    if (available < 0) {
        return PLENTY;
    }
    return available - reserve->free_bytes - i64_max(reserve->databases_bytes - used, 0);
}

static int64_t measure_spare(const struct backup_space *space)
{
    return is_shared(space) ? backup_space_spare(space->setup->data_dir, space->reserve)
                            : PLENTY;
}

static int64_t spare(const struct backup_space *space)
{
    int64_t bytes = measure_spare(space);

    for (size_t i = 0; i < BACKUP_UNSEEN_MAX; i++) {
        bytes += space->now_ms < space->unseen[i].until_ms ? space->unseen[i].bytes : 0;
    }
    return bytes;
}

/* Returns false while a restore reads the backups, and until the file system shows the
 * space that it has given back, unless the caller `insists`. */
static bool open_owned(struct backup_space *space, struct backup_owned *owned,
                       bool insists)
{
    if (!backup_owned_open(owned, space->setup, space->folder)) {
        space->read_ms = space->now_ms + UNSEEN_MS;
    }
    if (space->now_ms < space->read_ms && !insists) {
        backup_owned_close(owned);
    }
    return owned->n > 0;
}

/* In steps of MARGIN, so that the file rarely changes. */
void backup_space_publish(struct backup_space *space, bool reopened)
{
    const struct backup_reserve *reserve = space->reserve;
    int64_t threshold = 0;

    if (space->setup->prune && is_shared(space)) {
        threshold =
            reserve->free_bytes +
            i64_max(reserve->databases_bytes - database_bytes(space->setup->data_dir), 0);
        threshold = (threshold / MARGIN + 2) * MARGIN;
    }
    if (reopened || threshold != space->published) {
        backup_lock_publish(space->folder, threshold);
        space->published = threshold;
    }
}

/* ---- deleting ---- */

/* Tries to free `missing` bytes, and returns how many are still missing. */
static int64_t prune(struct backup_space *space, const struct backup_owned *owned,
                     int64_t missing, enum backup_claim scope)
{
    int64_t before = measure_spare(space);
    uint64_t count = 0;
    int64_t older = backup_prune_oldest(owned, missing, &count);
    int64_t archive = 0;

    if (older < missing && scope == BACKUP_CLAIM_ARCHIVE) {
        archive = backup_prune_archive(owned, missing - older);
    }
    if (count > 0) {
        log_warn("backup-pruned",
                 "deleted the oldest backups earlier than --backup-keep allows, because "
                 "the data directory's file system is short of space",
                 LOG_UINT("backups", count), LOG_INT("bytes", older),
                 LOG_TEXT("folder", space->folder));
    }
    if (archive > 0) {
        log_warn("archive-pruned",
                 "deleted the end of the log archive for disk space; the latest writes "
                 "cannot be restored from this member until its next backup",
                 LOG_INT("bytes", archive), LOG_TEXT("folder", space->folder));
    }
    if (older + archive > 0) {
        /* Space that another writer takes meanwhile looks unseen too, so each amount
         * expires on its own. */
        int64_t seen = i64_max(measure_spare(space) - before, 0);

        space->unseen[space->n_unseen++ % BACKUP_UNSEEN_MAX] = (struct backup_unseen){
            i64_max(older + archive - seen, 0), space->now_ms + UNSEEN_MS};
    }
    space->pruned += count;
    space->archive_cut |= archive > 0;
    return missing - older - archive;
}

static int refuse(const struct backup_space *space, const struct backup_owned *owned,
                  int64_t missing, struct err *err)
{
    const char *more = "";
    const char *former = "";

    if (owned->n == 0) {
        more = ", or wait for the kvctl recover or restore that is reading the backups";
    } else if (!space->setup->prune) {
        more = ", or set --backup-prune";
    } else if (owned->n > 1) {
        more = ", or move away a former member's last backup: ";
        former = owned->items[0].files.path;
    }
    return err_set(err, ERR_FULL,
                   "backups share the data directory's file system, and the member needs "
                   "the remaining space: free at least %" PRId64
                   " MiB, or move --backup-dir to another disk%s%s",
                   missing / (int64_t)MIB + 1, more, former);
}

/* `later` bytes are not claimed, but the caller will need them too. The space is measured
 * again under the lock, because a restore may have ended in between. */
static int claim(struct backup_space *space, int64_t bytes, int64_t later,
                 enum backup_claim scope, bool insists, struct err *err)
{
    struct backup_owned owned;
    int64_t missing;
    bool may_prune;
    int rc;

    if (bytes <= spare(space)) {
        return 0;
    }
    may_prune = open_owned(space, &owned, insists) && space->setup->prune;
    missing = bytes - spare(space);
    if (missing > 0 && may_prune) {
        struct backup_prunable can = backup_prunable(&owned);
        int64_t at_most = can.older + (scope == BACKUP_CLAIM_ARCHIVE ? can.archive : 0);

        missing =
            at_most >= missing ? prune(space, &owned, missing, scope) : missing - at_most;
    }
    rc = missing > 0 ? refuse(space, &owned, missing + later, err) : 0;
    backup_owned_close(&owned);
    return rc;
}

int backup_space_claim(struct backup_space *space, int64_t bytes, enum backup_claim scope,
                       struct err *err)
{
    return claim(space, bytes, 0, scope, false, err);
}

int backup_space_release(struct backup_space *space, enum backup_claim scope,
                         struct err *err)
{
    const struct backup_reserve *reserve = space->reserve;
    bool insists = space->short_ms != 0 && space->now_ms - space->short_ms >= SHORT_MS;
    int rc = claim(space, 0, 0, scope, insists, err);

    if (rc != 0 && space->setup->prune) {
        int64_t optional =
            reserve->growth_bytes +
            i64_max(reserve->databases_bytes - database_bytes(space->setup->data_dir), 0);

        (void)claim(space, -optional, 0, scope, insists, NULL);
    }
    if (rc == 0 || space->now_ms >= space->read_ms) {
        space->short_ms = 0;
    } else if (space->short_ms == 0) {
        space->short_ms = space->now_ms;
    }
    return rc;
}

bool backup_space_retain(struct backup_space *space)
{
    struct backup_owned owned;
    bool is_free = backup_owned_open(&owned, space->setup, space->folder);

    if (is_free) {
        backup_prune_expired(&owned, space->setup->keep, space->setup->interval_ms);
        space->retain_ms = 0;
    } else if (space->retain_ms == 0) {
        space->retain_ms = space->now_ms;
    }
    backup_owned_close(&owned);
    return is_free;
}

const char *backup_space_trouble(const struct backup_space *space)
{
    return space->retain_ms != 0 && space->now_ms - space->retain_ms >= RETAIN_MS
               ? "expired backups are not deleted, because a restore or another process "
                 "has "
                 "locked the backup directory for over an hour; find it with lslocks, "
                 "and "
                 "let it finish or stop it"
               : "";
}

/* ---- the next backup ---- */

/* A backup is written from a snapshot in the data directory, so it takes its size twice.
 * Without --backup-prune, that snapshot may use the space of a rewrite. */
static int64_t backup_cost(const struct backup_space *space)
{
    return MARGIN + 2 * space->reserve->db_bytes;
}

int backup_space_claim_start(struct backup_space *space, struct err *err)
{
    int64_t now = space->setup->prune ? backup_cost(space) : MARGIN;

    return claim(space, now, backup_cost(space) - now, BACKUP_CLAIM_ARCHIVE, false, err);
}

bool backup_space_wants_backup(struct backup_space *space)
{
    int64_t cost = backup_cost(space);
    int64_t lead = 2 * MARGIN + space->reserve->db_bytes / 4;
    struct backup_owned owned;
    struct backup_prunable can;
    int64_t left;

    if (!space->setup->prune || space->now_ms < space->check_ms) {
        return false;
    }
    space->check_ms = space->now_ms + CHECK_MS;
    left = spare(space);
    if (left >= cost + lead || !open_owned(space, &owned, false)) {
        return false;
    }
    can = backup_prunable(&owned);
    backup_owned_close(&owned);
    left += can.older;
    /* A backup that replaces only a short archive would gain too little. */
    return left < cost + lead && left + can.archive >= cost &&
           can.archive >= MARGIN + space->reserve->db_bytes / 2;
}
