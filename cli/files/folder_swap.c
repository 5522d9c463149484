/* The mark is set aside and written again, and the directories are exchanged in one step
 * (RENAME_EXCHANGE). The old directory and its mark are kept until the new one has
 * settled. A mark names its directory by inode, which survives renames, so a run that was
 * interrupted between two of these steps can be completed or undone. */
#include "cli/files/folder_swap.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/mem.h"

#define REMOVE_DEPTH 32 /* descriptors that removing may use */
#define MARK_BEGINS  "kvctl reload: "
#define MARK_INODE   "\ninode "
#define ACL_MAX      4096

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

void folder_remove(const char *path)
{
    nftw(path, remove_one, REMOVE_DEPTH, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

static bool is_empty(const char *folder)
{
    DIR *dir = opendir(folder);
    struct dirent *entry;
    bool empty = true;

    while (dir != NULL && empty && (entry = readdir(dir)) != NULL) {
        empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return dir == NULL ? false : empty;
}

static bool has_entries(const char *folder)
{
    return access(folder, F_OK) == 0 && !is_empty(folder);
}

char *folder_beside(const char *folder, const char *suffix)
{
    char *for_dirname = mem_strdup(folder);
    char *for_basename = mem_strdup(folder);
    char *path =
        mem_printf("%s/.%s%s", dirname(for_dirname), basename(for_basename), suffix);

    free(for_dirname);
    free(for_basename);
    return path;
}

/* Makes renames beside the path durable, if the directory can be opened and synced. */
static int sync_parent(const char *path)
{
    char *copy = mem_strdup(path);
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = fd >= 0 && fsync(fd) != 0 && errno != EINVAL ? -1 : 0;

    if (fd >= 0) {
        close(fd);
    }
    free(copy);
    return rc;
}

int file_replace(const char *path, const char *text, mode_t mode, struct err *err)
{
    char *part = mem_printf("%s.part", path);
    int rc = 0;
    int fd;

    unlink(part);
    fd = open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (fd < 0 || dprintf(fd, "%s", text) < 0 || fsync(fd) != 0 ||
        rename(part, path) != 0 || sync_parent(path) != 0) {
        rc = err_set(err, ERR_IO, "write %s: %s", path, strerror(errno));
        unlink(part);
    }
    if (fd >= 0) {
        close(fd);
    }
    free(part);
    return rc;
}

static uintmax_t inode_of(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0 ? st.st_ino : 0;
}

/* Completes or undoes a commit or a rollback that was interrupted. */
static void recover(const struct folder_swap *swap)
{
    char *note = folder_swap_note(swap->last_mark);
    const char *line = note != NULL ? strstr(note, MARK_INODE) : NULL;
    uintmax_t good = line != NULL ? strtoumax(line + strlen(MARK_INODE), NULL, 10) : 0;

    if (good != 0 && good == inode_of(swap->next)) {
        rename(swap->next, swap->last);
    }
    if (!has_entries(swap->folder)) {
        unlink(swap->last_mark);
    } else if (good == inode_of(swap->folder) || access(swap->last, F_OK) != 0) {
        rename(swap->last_mark, swap->mark);
    }
    if (access(swap->last_mark, F_OK) != 0) {
        folder_remove(swap->last);
    }
    folder_remove(swap->next);
    free(note);
}

bool folder_swap_has_last(const struct folder_swap *swap)
{
    return access(swap->mark, F_OK) == 0 && has_entries(swap->folder);
}

static int check_folder(const struct folder_swap *swap, bool adopt, struct err *err)
{
    struct stat st;

    if (lstat(swap->folder, &st) != 0) {
        return errno == ENOENT
                   ? 0
                   : err_set(err, ERR_IO, "%s: %s", swap->folder, strerror(errno));
    }
    if (!S_ISDIR(st.st_mode)) {
        return err_set(err, ERR_INVALID, "%s is not a directory", swap->folder);
    }
    if (access(swap->mark, F_OK) != 0 && !adopt && !is_empty(swap->folder)) {
        return err_set(err, ERR_INVALID,
                       "%s contains files that kvctl did not write, which would all "
                       "be replaced; use a dedicated directory, or pass --yes",
                       swap->folder);
    }
    return 0;
}

int folder_swap_open(struct folder_swap *swap, const char *folder, bool adopt,
                     struct err *err)
{
    size_t len = strlen(folder);
    int rc;

    while (len > 1 && folder[len - 1] == '/') {
        len--;
    }
    swap->folder = mem_printf("%.*s", (int)len, folder);
    swap->next = folder_beside(swap->folder, ".new");
    swap->last = folder_beside(swap->folder, ".old");
    swap->mark = folder_beside(swap->folder, ".kvctl");
    swap->last_mark = folder_beside(swap->folder, ".old.kvctl");
    recover(swap);
    rc = check_folder(swap, adopt, err);
    if (rc != 0) {
        folder_swap_close(swap);
    }
    return rc;
}

void folder_swap_close(struct folder_swap *swap)
{
    if (swap->next != NULL) {
        folder_remove(swap->next);
    }
    free(swap->last_mark);
    free(swap->folder);
    free(swap->next);
    free(swap->last);
    free(swap->mark);
    *swap = (struct folder_swap){NULL};
}

char *folder_swap_note(const char *path)
{
    FILE *mark = fopen(path, "re");
    char *text = NULL;
    size_t room = 0;
    ssize_t len = mark != NULL ? getdelim(&text, &room, '\0', mark) : -1;
    size_t skip = strlen(MARK_BEGINS);
    char *note = NULL;

    if (len > (ssize_t)skip && memcmp(text, MARK_BEGINS, skip) == 0) {
        note = mem_printf("%.*s", (int)((size_t)len - skip), text + skip);
    }
    free(text);
    if (mark != NULL) {
        fclose(mark);
    }
    return note;
}

static int write_mark(const struct folder_swap *swap, const char *folder,
                      const char *note, struct err *err)
{
    char *text = mem_printf(MARK_BEGINS "%s" MARK_INODE "%ju\n", note, inode_of(folder));
    int rc = file_replace(swap->mark, text, 0600, err);

    free(text);
    return rc;
}

int folder_swap_relabel(const struct folder_swap *swap, const char *note, struct err *err)
{
    return write_mark(swap, swap->folder, note, err);
}

static bool copy_acl(const char *from, const char *to, const char *name)
{
    char acl[ACL_MAX];
    ssize_t len = lgetxattr(from, name, acl, sizeof(acl));

    if (len < 0 && (errno == ENODATA || errno == ENOTSUP)) {
        lremovexattr(to, name); /* one inherited from the parent */
        return true;
    }
    return len >= 0 && lsetxattr(to, name, acl, (size_t)len, 0) == 0;
}

/* Only root can give a directory away. If the group cannot be kept either, the group that
 * it gets instead has no permissions. */
int folder_swap_prepare(const struct folder_swap *swap, struct err *err)
{
    struct stat st;
    bool exists = lstat(swap->folder, &st) == 0;
    bool done;

    folder_remove(swap->next);
    done = mkdir(swap->next, exists ? 0700 : 0755) == 0;
    if (done && exists) {
        mode_t mode = (st.st_mode & ALLPERMS) | (geteuid() != 0 ? S_IRWXU : 0);

        if (lchown(swap->next, st.st_uid, st.st_gid) != 0 &&
            lchown(swap->next, (uid_t)-1, st.st_gid) != 0) {
            mode &= ~(mode_t)(S_IRWXG | S_ISGID);
        }
        done = copy_acl(swap->folder, swap->next, "system.posix_acl_access") &&
               copy_acl(swap->folder, swap->next, "system.posix_acl_default") &&
               chmod(swap->next, mode) == 0;
    }
    return done ? 0
                : err_set(err, ERR_IO, "create directory %s: %s", swap->next,
                          strerror(errno));
}

static int exchange_failed(const struct folder_swap *swap, struct err *err)
{
    return err_set(err, ERR_IO, "cannot replace %s: %s", swap->folder,
                   errno == EBUSY ? "it is a mount point; use a subdirectory"
                   : errno == EINVAL
                       ? "its file system cannot exchange directories atomically"
                       : strerror(errno));
}

int folder_swap_commit(struct folder_swap *swap, const char *note, struct err *err)
{
    bool on_trial = access(swap->last_mark, F_OK) == 0;
    bool kept = !on_trial && folder_swap_has_last(swap) &&
                rename(swap->mark, swap->last_mark) == 0;
    bool marked = access(swap->mark, F_OK) == 0;
    int rc = write_mark(swap, swap->next, note, err);

    if (rc == 0 &&
        renameat2(AT_FDCWD, swap->next, AT_FDCWD, swap->folder, RENAME_EXCHANGE) != 0 &&
        (errno != ENOENT || rename(swap->next, swap->folder) != 0)) {
        rc = exchange_failed(swap, err);
    }
    if (kept) {
        rename(rc == 0 ? swap->next : swap->last_mark, rc == 0 ? swap->last : swap->mark);
    } else if (rc != 0 && !marked) {
        unlink(swap->mark);
    }
    sync_parent(swap->folder);
    folder_remove(swap->next);
    return rc;
}

void folder_swap_settle(struct folder_swap *swap)
{
    unlink(swap->last_mark);
    folder_remove(swap->last);
}

int folder_swap_back(struct folder_swap *swap, struct err *err)
{
    if (renameat2(AT_FDCWD, swap->last, AT_FDCWD, swap->folder, RENAME_EXCHANGE) != 0 ||
        rename(swap->last_mark, swap->mark) != 0) {
        return exchange_failed(swap, err);
    }
    sync_parent(swap->folder);
    folder_remove(swap->last);
    return 0;
}
