#include "node/backup/backup_prune.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk_posix.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/backup/backup_folder.h"
#include "node/backup/backup_schedule.h"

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

/* A directory that cannot be read completely counts as empty. */
static void read_folder(struct backup_folder *folder, const char *path)
{
    struct err err;

    if (backup_folder_read(folder, path, &err) != 0) {
        folder->n_states = folder->n_archives = 0;
    }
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

/* ---- retention ---- */

void backup_prune_expired(const char *path, size_t keep, int64_t interval_ms)
{
    struct backup_folder folder;
    uint64_t oldest = UINT64_MAX;
    bool *retained;

    read_folder(&folder, path);
    retained = mem_zero((folder.n_states + 1) * sizeof(*retained));
    backup_keep(&folder, keep, interval_ms, retained);
    for (size_t i = 0; i < folder.n_states; i++) {
        if (retained[i]) {
            oldest = u64_min(oldest, folder.states[i].name.index);
        } else {
            remove_state(&folder.states[i]);
        }
    }
    if (oldest != UINT64_MAX) {
        remove_archives(&folder, oldest);
    }
    free(retained);
    backup_folder_close(&folder);
}

/* ---- disk space ---- */

struct backup_prunable backup_prunable(const char *path)
{
    struct backup_prunable bytes = {0};
    struct backup_folder folder;

    read_folder(&folder, path);
    for (size_t i = 0; i + 1 < folder.n_states; i++) {
        bytes.older += backup_file_bytes(path, folder.states[i].text);
    }
    for (size_t i = 0; i < folder.n_archives; i++) {
        const struct backup_file *file = &folder.archives[i];

        if (file->name.index <= newest_index(&folder)) {
            bytes.older += backup_file_bytes(path, file->text);
        } else {
            bytes.archive += backup_file_bytes(path, file->text);
        }
    }
    backup_folder_close(&folder);
    return bytes;
}

int64_t backup_prune_oldest(const char *path, int64_t bytes, uint64_t *count)
{
    struct backup_folder folder;
    int64_t freed = 0;

    read_folder(&folder, path);
    if (folder.n_states > 0 && folder.n_archives > 0 &&
        folder.archives[0].name.index <= folder.states[0].name.index) {
        freed = remove_archives(&folder, folder.states[0].name.index);
    }
    for (size_t i = 0; i + 1 < folder.n_states && freed < bytes; i++) {
        int64_t state_bytes = remove_state(&folder.states[i]);

        if (state_bytes == 0) {
            break; /* it still needs its archives */
        }
        (*count)++;
        freed += state_bytes + remove_archives(&folder, folder.states[i + 1].name.index);
    }
    backup_folder_close(&folder);
    return freed;
}

int64_t backup_prune_archive(const char *path, int64_t bytes)
{
    struct backup_folder folder;
    int64_t freed = 0;

    read_folder(&folder, path);
    for (size_t i = folder.n_archives; i-- > 0 && freed < bytes;) {
        if (folder.archives[i].name.index <= newest_index(&folder)) {
            continue;
        }
        if (freed == 0) {
            remove_file(path, BACKUP_UNTIL); /* the archive no longer reaches that far */
        }
        if (!sync_folder(path)) {
            break;
        }
        freed += remove_file(path, folder.archives[i].text);
    }
    backup_folder_close(&folder);
    return freed;
}
