#include "node/backup/backup_prune.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk_posix.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/backup/backup_folder.h"
#include "node/backup/backup_schedule.h"
#include "node/backup/backup_test_copy.h"

int64_t backup_file_bytes(const char *dir, const char *name)
{
    char *path = mem_printf("%s/%s", dir, name);
    struct stat file;
    int64_t bytes = stat(path, &file) == 0 ? (int64_t)file.st_blocks * S_BLKSIZE : 0;

    free(path);
    return bytes;
}

/* Returns the bytes freed, like the functions below. */
static int64_t remove_file(const char *dir, const char *name)
{
    char *path = mem_printf("%s/%s", dir, name);
    int64_t bytes = backup_file_bytes(dir, name);
    struct disk *disk = disk_posix();
    int rc = disk->ops->unlink(disk, path);

    free(path);
    return rc == 0 ? bytes : 0;
}

static int64_t remove_state(const struct backup_file *state)
{
    char *proof = mem_printf("%s" BACKUP_PROOF_SUFFIX, state->text);
    int64_t freed = remove_file(state->folder, state->text);

    if (backup_file_bytes(state->folder, state->text) == 0) {
        freed += remove_file(state->folder, proof);
    }
    free(proof);
    return freed;
}

static bool sync_folder(const char *path)
{
    struct disk *disk = disk_posix();

    return disk->ops->sync_dir(disk, path) == 0;
}

/* A snapshot that outlived its archives in a power cut would look like a gap. */
static int64_t remove_archives(const struct backup_folder *folder, uint64_t up_to)
{
    int64_t freed = 0;

    if (!sync_folder(folder->path)) {
        return 0;
    }
    for (size_t i = 0; i < folder->n_archives; i++) {
        if (folder->archives[i].name.index <= up_to) {
            freed += remove_file(folder->path, folder->archives[i].text);
        }
    }
    return freed;
}

/* Deletes a superseded directory. Files that kvd did not write keep it in place. */
static int64_t remove_folder(const struct backup_folder *folder)
{
    static const char *const others[] = {BACKUP_UNTIL,  BACKUP_HISTORY,
                                         BACKUP_OWNER,  BACKUP_READERS,
                                         BACKUP_WRITER, BACKUP_TEST_COPY};
    int64_t freed = 0;

    for (size_t i = 0; i < folder->n_states; i++) {
        freed += remove_state(&folder->states[i]);
    }
    freed += remove_archives(folder, UINT64_MAX);
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        remove_file(folder->path, others[i]);
    }
    rmdir(folder->path);
    if (freed > 0) {
        log_info("former-backups-deleted",
                 "deleted the last backups of a former subdirectory; a newer backup "
                 "continues their history",
                 LOG_TEXT("folder", folder->path));
    }
    return freed;
}

static uint64_t newest_index(const struct backup_folder *folder)
{
    return folder->n_states > 0 ? folder->states[folder->n_states - 1].name.index : 0;
}

/* ---- leftovers ---- */

static bool ends_with(const char *name, const char *end)
{
    size_t len = strlen(name);

    return len > strlen(end) && strcmp(name + len - strlen(end), end) == 0;
}

/* Whether the backup that this verification record belongs to is missing. */
static bool is_orphan(const char *dir, const char *proof)
{
    char *path = mem_printf("%s/%.*s", dir,
                            (int)(strlen(proof) - strlen(BACKUP_PROOF_SUFFIX)), proof);
    bool orphan = access(path, F_OK) != 0 && errno == ENOENT;

    free(path);
    return orphan;
}

static bool remove_if_unfinished(void *owner, const char *name)
{
    const char *dir = *(const char **)owner;

    if (ends_with(name, BACKUP_PART_SUFFIX) ||
        (ends_with(name, BACKUP_PROOF_SUFFIX) && is_orphan(dir, name))) {
        remove_file(dir, name);
    }
    return true;
}

void backup_prune_leftovers(const char *path)
{
    struct disk *disk = disk_posix();

    disk->ops->list(disk, path, remove_if_unfinished, &path);
}

void backup_prune_former_leftovers(const struct backup_setup *setup, const char *current)
{
    struct backup_owned owned;

    backup_owned_open(&owned, setup, current);
    for (size_t i = 0; i + 1 < owned.n; i++) {
        backup_prune_leftovers(owned.items[i].files.path);
    }
    backup_owned_close(&owned);
}

/* ---- retention ---- */

/* Returns whether a snapshot remains. */
static bool expire_folder(const struct backup_owned_folder *item, const bool *retained)
{
    const struct backup_folder *folder = &item->files;
    uint64_t oldest = UINT64_MAX;

    for (size_t i = 0; i < folder->n_states; i++) {
        if (retained[i] || (i + 1 == folder->n_states && !item->is_superseded)) {
            oldest = u64_min(oldest, folder->states[i].name.index);
        } else {
            remove_state(&folder->states[i]);
        }
    }
    if (oldest != UINT64_MAX) {
        remove_archives(folder, oldest);
    }
    return oldest != UINT64_MAX;
}

/* The snapshots of all directories count as one series. */
void backup_prune_expired(const struct backup_owned *owned, size_t keep,
                          int64_t interval_ms)
{
    struct backup_folder all = {0};
    bool has_older = false;
    bool *retained;

    for (size_t i = 0; i < owned->n; i++) {
        const struct backup_folder *folder = &owned->items[i].files;

        all.states = mem_grow(all.states, (all.n_states + folder->n_states + 1) *
                                              sizeof(*all.states));
        for (size_t k = 0; k < folder->n_states; k++) {
            all.states[all.n_states++] = folder->states[k];
        }
    }
    retained = mem_zero((all.n_states + 1) * sizeof(*retained));
    backup_keep(&all, keep, interval_ms, retained);
    for (size_t i = 0, first = 0; i < owned->n; i++) {
        const struct backup_owned_folder *item = &owned->items[i];
        bool remains = expire_folder(item, retained + first);

        /* Archives without a snapshot can continue those of an older directory. */
        if (!remains && item->is_superseded && (item->files.n_states > 0 || !has_older)) {
            remove_folder(&item->files);
        }
        has_older |= remains && item->is_superseded;
        first += item->files.n_states;
    }
    free(retained);
    backup_folder_close(&all);
}

/* ---- disk space ---- */

struct backup_prunable backup_prunable(const struct backup_owned *owned)
{
    struct backup_prunable bytes = {0};

    for (size_t i = 0; i < owned->n; i++) {
        const struct backup_folder *folder = &owned->items[i].files;
        bool all = owned->items[i].is_superseded;

        for (size_t k = 0; k + (all ? 0 : 1) < folder->n_states; k++) {
            bytes.older += backup_file_bytes(folder->path, folder->states[k].text);
        }
        for (size_t k = 0; k < folder->n_archives; k++) {
            const struct backup_file *file = &folder->archives[k];

            if (all || file->name.index <= newest_index(folder)) {
                bytes.older += backup_file_bytes(folder->path, file->text);
            } else if (i + 1 == owned->n) {
                bytes.archive += backup_file_bytes(folder->path, file->text);
            }
        }
    }
    return bytes;
}

static int64_t prune_folder(const struct backup_folder *folder, int64_t bytes,
                            uint64_t *count)
{
    int64_t freed = 0;

    if (folder->n_states > 0 && folder->n_archives > 0 &&
        folder->archives[0].name.index <= folder->states[0].name.index) {
        freed = remove_archives(folder, folder->states[0].name.index);
    }
    for (size_t i = 0; i + 1 < folder->n_states && freed < bytes; i++) {
        int64_t state_bytes = remove_state(&folder->states[i]);

        if (state_bytes == 0) {
            break; /* it still needs its archives */
        }
        (*count)++;
        freed += state_bytes + remove_archives(folder, folder->states[i + 1].name.index);
    }
    return freed;
}

int64_t backup_prune_oldest(const struct backup_owned *owned, int64_t bytes,
                            uint64_t *count)
{
    int64_t freed = 0;

    for (size_t i = 0; i < owned->n && freed < bytes; i++) {
        const struct backup_owned_folder *item = &owned->items[i];

        freed += prune_folder(&item->files, bytes - freed, count);
        if (freed < bytes && item->is_superseded) {
            freed += remove_folder(&item->files);
            *count += item->files.n_states > 0;
        }
    }
    return freed;
}

int64_t backup_prune_archive(const struct backup_owned *owned, int64_t bytes)
{
    const struct backup_folder *folder = &owned->items[owned->n - 1].files;
    const char *path = folder->path;
    int64_t freed = 0;

    for (size_t i = folder->n_archives; i-- > 0 && freed < bytes;) {
        if (folder->archives[i].name.index <= newest_index(folder)) {
            continue;
        }
        if (freed == 0) {
            remove_file(path, BACKUP_UNTIL); /* the archive no longer reaches that far */
        }
        if (!sync_folder(path)) {
            break;
        }
        freed += remove_file(path, folder->archives[i].text);
    }
    return freed;
}
