#include "node/backup/backup_folders.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/disk_posix.h"
#include "base/mem.h"
#include "base/minmax.h"

struct names {
    char **items;
    size_t n;
};

static bool add_name(void *owner, const char *name)
{
    struct names *names = owner;

    names->items = mem_grow(names->items, (names->n + 1) * sizeof(*names->items));
    names->items[names->n++] = mem_strdup(name);
    return true;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

struct listing {
    struct backup_folder *items;
    size_t n;
    bool (*wants)(const struct backup_folder *folder);
};

static bool has_backups(const struct backup_folder *folder)
{
    return folder->n_states + folder->n_archives > 0;
}

static bool has_history(const struct backup_folder *folder)
{
    return folder->history->timelines.n > 0;
}

/* An unreadable directory with a member's name is an error, because it may hold the
 * newest backups. */
static int add_folder(struct listing *list, const char *path, struct err *err)
{
    struct backup_folder folder;
    struct stat file;
    struct err why;
    int rc = backup_folder_read(&folder, path, &why);

    if (rc == 0 && list->wants(&folder)) {
        list->items = mem_grow(list->items, (list->n + 1) * sizeof(*list->items));
        list->items[list->n++] = folder;
        return 0;
    }
    if (rc != 0 && folder.cluster != 0 &&
        (stat(path, &file) != 0 || S_ISDIR(file.st_mode))) {
        err_set(err, rc,
                "%s. It may hold newer backups: make it readable, or specify one "
                "member's directory",
                why.text);
    } else {
        rc = 0;
    }
    backup_folder_close(&folder);
    return rc;
}

static int add_subdirectories(struct listing *list, const char *path, struct err *err)
{
    struct names names = {0};
    int rc = 0;

    disk_posix()->ops->list(disk_posix(), path, add_name, &names);
    if (names.n > 0) {
        qsort(names.items, names.n, sizeof(*names.items), compare_names);
    }
    for (size_t i = 0; i < names.n; i++) {
        char *inner = mem_printf("%s/%s", path, names.items[i]);

        rc = rc == 0 ? add_folder(list, inner, err) : rc;
        free(inner);
        free(names.items[i]);
    }
    free(names.items);
    return rc;
}

int backup_folders_read(struct backup_folder **out, size_t *n, const char *path,
                        struct err *err)
{
    struct listing list = {.wants = has_backups};
    struct backup_folder folder;
    int rc = backup_folder_read(&folder, path, err);

    *out = NULL;
    *n = 0;
    backup_folder_close(&folder);
    rc = rc == 0 ? add_folder(&list, path, err) : rc;
    if (rc == 0 && list.n == 0) {
        rc = add_subdirectories(&list, path, err);
    }
    if (rc != 0) {
        backup_folders_close(list.items, list.n);
        return rc;
    }
    *out = list.items;
    *n = list.n;
    return *n > 0 ? 0
                  : err_set(err, ERR_NOT_FOUND,
                            "%s contains no kvd backup; to restore etcd's data, specify "
                            "a snapshot file",
                            path);
}

void backup_folders_close(struct backup_folder *folders, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        backup_folder_close(&folders[i]);
    }
    free(folders);
}

static int64_t last_active_ms(const struct backup_folder *folder)
{
    return i64_max(backup_folder_end(folder).at_ms,
                   timelines_last(&folder->history->timelines)->wall_ms);
}

static bool is_unstarted(const struct backup_folder *folder, const char *member)
{
    for (size_t i = 0; i < folder->history->n_unstarted; i++) {
        if (folder->history->unstarted[i] == backup_history_name(member)) {
            return true;
        }
    }
    return false;
}

/* A directory can be behind, so one that shows that the member ran overrules the others.
 */
uint64_t backup_folders_waiting(const char *path, const char *member)
{
    struct listing list = {.wants = has_history};
    uint64_t cluster = 0;
    int64_t latest_ms = INT64_MIN;
    bool waits = true;
    struct err ignored; /* backup_folders_read reports it */

    add_subdirectories(&list, path, &ignored);
    for (size_t i = 0; i < list.n; i++) {
        if (last_active_ms(&list.items[i]) > latest_ms) {
            latest_ms = last_active_ms(&list.items[i]);
            cluster = list.items[i].cluster;
        }
    }
    for (size_t i = 0; i < list.n; i++) {
        waits &= list.items[i].cluster != cluster || is_unstarted(&list.items[i], member);
    }
    backup_folders_close(list.items, list.n);
    return waits ? cluster : 0;
}

/* Returns the path of the directory that holds the members' directories, given that
 * directory, one of those or a file in it. Returns NULL for any other file. */
static char *find_root(const char *path)
{
    char *root = realpath(path, NULL);
    struct backup_folder folder;
    struct stat file;
    bool is_file;
    bool is_members;

    if (root == NULL) {
        return NULL;
    }
    is_file = stat(root, &file) == 0 && !S_ISDIR(file.st_mode);
    if (is_file) {
        *strrchr(root, '/') = '\0';
    }
    backup_folder_read(&folder, root, &(struct err){0});
    is_members = folder.cluster != 0 && has_backups(&folder);
    is_file = is_file && !has_backups(&folder);
    backup_folder_close(&folder);
    if (is_file) {
        free(root);
        return NULL;
    }
    if (is_members) {
        strrchr(root, '/')[1] = '\0';
    }
    return root;
}

static int64_t highest_revision(const struct backup_folder *folder)
{
    const struct timeline *last = timelines_last(&folder->history->timelines);
    int64_t highest = last != NULL ? last->revision : 0;

    for (size_t i = 0; i < folder->n_states; i++) {
        highest = i64_max(highest, folder->states[i].name.revision);
    }
    for (size_t i = 0; i < folder->n_archives; i++) {
        highest = i64_max(highest, folder->archives[i].name.revision);
    }
    return highest;
}

int64_t backup_folders_highest_revision(const char *path)
{
    struct names names = {0};
    char *root = find_root(path);
    int64_t highest = 0;

    if (root == NULL) {
        return 0;
    }
    add_name(&names, ".");
    disk_posix()->ops->list(disk_posix(), root, add_name, &names);
    for (size_t i = 0; i < names.n; i++) {
        char *inner = mem_printf("%s/%s", root, names.items[i]);
        struct backup_folder folder;

        if (backup_folder_read(&folder, inner, &(struct err){0}) == 0) {
            highest = i64_max(highest, highest_revision(&folder));
        }
        backup_folder_close(&folder);
        free(inner);
        free(names.items[i]);
    }
    free(names.items);
    free(root);
    return highest;
}
