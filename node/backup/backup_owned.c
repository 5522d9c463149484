#include "node/backup/backup_owned.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/digest.h"
#include "base/disk_posix.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/datadir/atomic_file.h"

#define OWNER_TEXT 32
#define IDS_TEXT   "-%*16[0-9a-f]-%*16[0-9a-f]%n"
#define IDS_LEN    34

struct search {
    const struct backup_setup *setup;
    const char *current;
    char owner[OWNER_TEXT];
    int64_t now_ms;
    int64_t created_ms; /* of the current directory; 0: unknown */
    struct backup_folder current_files;
    struct backup_owned *found;
    bool is_read; /* a reader holds a directory */
};

/* ---- the owner ---- */

/* A digest, because the machine ID is confidential and backups are copied off-site. */
static void describe_owner(const struct backup_setup *setup, char out[OWNER_TEXT])
{
    char machine[SMALLFILE_MAX];
    struct utsname host = {0};
    char *data_dir = realpath(setup->data_dir, NULL);
    char *text;

    if (atomic_file_read(disk_posix(), "/etc", "machine-id", machine, NULL) != 0) {
        machine[0] = '\0';
    }
    (void)uname(&host);
    text = mem_printf("%s\n%s\n%s\n%s", machine, host.nodename,
                      data_dir != NULL ? data_dir : setup->data_dir, setup->name);
    (void)snprintf(out, OWNER_TEXT, "%016" PRIx64 " ", digest_of(text, strlen(text)));
    free(text);
    free(data_dir);
}

/* Returns 0 unless the directory is marked as this machine's. */
static int64_t read_created_ms(const struct search *search, const char *folder)
{
    char text[SMALLFILE_MAX];
    size_t len = strlen(search->owner);

    return atomic_file_read(disk_posix(), folder, BACKUP_OWNER, text, NULL) == 0 &&
                   strncmp(text, search->owner, len) == 0
               ? strtoll(text + len, NULL, 10)
               : 0;
}

static bool is_owned(const struct search *search, const char *folder)
{
    return read_created_ms(search, folder) != 0;
}

/* The caller holds the writer's lock. A directory is at least as old as its backups. */
static void mark(const struct search *search, const char *folder)
{
    int64_t created_ms = search->now_ms;
    struct backup_folder files;

    if (backup_folder_read(&files, folder, &(struct err){0}) == 0) {
        char *text;

        for (size_t i = 0; i < files.n_states; i++) {
            created_ms = i64_min(created_ms, files.states[i].name.at_ms);
        }
        text = mem_printf("%s%" PRId64 "\n", search->owner, created_ms);
        (void)atomic_file_replace(disk_posix(), folder, BACKUP_OWNER, text, NULL);
        free(text);
    }
    backup_folder_close(&files);
}

/* Returns NULL if a member writes to the directory, or if that is unknown. */
static struct disk_file *lock_writer(const char *folder)
{
    char *path = mem_printf("%s/" BACKUP_WRITER, folder);
    struct disk_file *writer;
    int rc = disk_posix()->ops->lock(disk_posix(), path, &writer);

    free(path);
    return rc == 0 ? writer : NULL;
}

/* Whether the path is DIR/NAME-CLUSTER-STORE[.SUFFIX] with this member's name. An
 * operator's renamed copy is not. */
static bool has_own_name(const struct backup_setup *setup, const char *path)
{
    char *prefix = mem_printf("%s/%s", setup->dir, setup->name);
    size_t len = strlen(prefix);
    bool matches = strncmp(path, prefix, len) == 0;
    const char *rest;
    int ids = 0;

    free(prefix);
    if (!matches || sscanf(path + len, IDS_TEXT, &ids) != 0 || ids != IDS_LEN) {
        return false;
    }
    rest = path + len + IDS_LEN;
    return rest[0] == '\0' ||
           (rest[0] == '.' && rest[1 + strspn(rest + 1, "0123456789")] == '\0');
}

/* A directory whose mark cannot be written is merely kept later. */
void backup_owned_mark(const struct backup_setup *setup, const char *current,
                       int64_t now_ms)
{
    struct search search = {.setup = setup, .now_ms = now_ms};

    describe_owner(setup, search.owner);
    if (!is_owned(&search, current)) {
        mark(&search, current);
    }
}

/* ---- the list ---- */

/* A directory that cannot be read completely counts as empty. */
static void read_files(struct backup_folder *out, const char *path)
{
    if (backup_folder_read(out, path, &(struct err){0}) != 0) {
        out->n_states = out->n_archives = 0;
        out->history->timelines.n = 0;
    }
}

/* Takes over the files and the lock. */
static void add(struct search *search, const struct backup_folder *files,
                struct disk_file *writer)
{
    struct backup_owned *owned = search->found;

    search->is_read |= !backup_locks_exclude(&owned->locks, files->path);
    owned->items = mem_grow(owned->items, (owned->n + 1) * sizeof(*owned->items));
    owned->items[owned->n++] =
        (struct backup_owned_folder){.files = *files, .writer = writer};
}

/* A clone of this machine has the same mark, and holds no lock while it is down. */
static bool precedes_current(const struct search *search,
                             const struct backup_folder *folder)
{
    const struct timelines *ours = &search->current_files.history->timelines;
    const struct timelines *theirs = &folder->history->timelines;
    int64_t last_ms = i64_max(folder->until_ms, backup_folder_end(folder).at_ms);

    for (size_t i = 0; i < folder->n_states; i++) {
        last_ms = i64_max(last_ms, folder->states[i].name.at_ms);
    }
    return search->created_ms != 0 && last_ms <= search->created_ms && ours->n > 0 &&
           theirs->n > 0 && ours->origin == theirs->origin;
}

static bool add_if_former(void *owner, const char *name)
{
    struct search *search = owner;
    char *path = mem_printf("%s/%s", search->setup->dir, name);
    struct backup_folder files;
    struct disk_file *writer;
    struct stat file;

    if (strcmp(path, search->current) != 0 && has_own_name(search->setup, path) &&
        lstat(path, &file) == 0 && S_ISDIR(file.st_mode) && is_owned(search, path) &&
        (writer = lock_writer(path)) != NULL) {
        read_files(&files, path);
        if (precedes_current(search, &files)) {
            add(search, &files, writer);
        } else {
            backup_folder_close(&files);
            disk_posix()->ops->close(writer);
        }
    }
    free(path);
    return true;
}

static int64_t newest_ms(const struct backup_folder *folder)
{
    return folder->n_states > 0 ? folder->states[folder->n_states - 1].name.at_ms
                                : backup_folder_end(folder).at_ms;
}

static int compare_age(const void *a, const void *b)
{
    int64_t x = newest_ms(&((const struct backup_owned_folder *)a)->files);
    int64_t y = newest_ms(&((const struct backup_owned_folder *)b)->files);

    return (x > y) - (x < y);
}

/* Only timelines prove that; a cluster ID or a higher revision does not. */
static bool supersedes(const struct backup_folder *current,
                       const struct backup_folder *former)
{
    uint64_t end = backup_folder_end(former).index;

    return current->n_states > 0 &&
           current->states[current->n_states - 1].name.index >= end &&
           backup_history_contains(&current->history->timelines,
                                   &former->history->timelines, end);
}

bool backup_owned_open(struct backup_owned *out, const struct backup_setup *setup,
                       const char *current)
{
    struct search search = {.setup = setup, .current = current, .found = out};
    struct disk *disk = disk_posix();

    *out = (struct backup_owned){0};
    describe_owner(setup, search.owner);
    search.created_ms = read_created_ms(&search, current);
    read_files(&search.current_files, current);
    disk->ops->list(disk, setup->dir, add_if_former, &search);
    if (out->n > 1) {
        qsort(out->items, out->n, sizeof(*out->items), compare_age);
    }
    add(&search, &search.current_files, NULL);
    for (size_t i = 0; i + 1 < out->n; i++) {
        out->items[i].is_superseded =
            supersedes(&out->items[out->n - 1].files, &out->items[i].files);
    }
    return !search.is_read;
}

void backup_owned_close(struct backup_owned *owned)
{
    for (size_t i = 0; i < owned->n; i++) {
        backup_folder_close(&owned->items[i].files);
        if (owned->items[i].writer != NULL) {
            disk_posix()->ops->close(owned->items[i].writer);
        }
    }
    free(owned->items);
    backup_locks_close(&owned->locks);
    *owned = (struct backup_owned){0};
}
