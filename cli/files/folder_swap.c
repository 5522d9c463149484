/* Happy path: the mark is written, the two folders change places in one step
 * (RENAME_EXCHANGE), the old one is kept until the new one is settled. */
#include "cli/files/folder_swap.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"

#define REMOVE_DEPTH 32 /* descriptors that removing may use */
#define MARK_BEGINS  "kvctl reload: "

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

bool folder_swap_has_last(const struct folder_swap *swap)
{
    return access(swap->mark, F_OK) == 0 && access(swap->folder, F_OK) == 0;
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
    rc = check_folder(swap, adopt, err);
    if (rc != 0) {
        folder_swap_close(swap);
        return rc;
    }
    folder_remove(swap->next);
    folder_remove(swap->last);
    return 0;
}

void folder_swap_close(struct folder_swap *swap)
{
    if (swap->next != NULL) {
        folder_remove(swap->next);
        folder_remove(swap->last);
    }
    free(swap->folder);
    free(swap->next);
    free(swap->last);
    free(swap->mark);
    *swap = (struct folder_swap){NULL};
}

char *folder_swap_last_note(const struct folder_swap *swap)
{
    FILE *mark = folder_swap_has_last(swap) ? fopen(swap->mark, "re") : NULL;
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

static int write_mark(const struct folder_swap *swap, const char *note, struct err *err)
{
    int fd =
        open(swap->mark, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0666);
    int rc = 0;

    if (fd < 0 || dprintf(fd, MARK_BEGINS "%s\n", note) < 0) {
        rc = err_set(err, ERR_IO, "write %s: %s", swap->mark, strerror(errno));
    }
    if (fd >= 0) {
        close(fd);
    }
    return rc;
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
    int rc = write_mark(swap, note, err);

    if (rc != 0) {
        return rc;
    }
    if (renameat2(AT_FDCWD, swap->next, AT_FDCWD, swap->folder, RENAME_EXCHANGE) == 0) {
        if (renameat2(AT_FDCWD, swap->next, AT_FDCWD, swap->last, RENAME_NOREPLACE) !=
            0) {
            folder_remove(swap->next); /* what is kept already is older, and good */
        }
        return 0;
    }
    if (errno == ENOENT && rename(swap->next, swap->folder) == 0) {
        return 0;
    }
    return exchange_failed(swap, err);
}

void folder_swap_settle(struct folder_swap *swap)
{
    folder_remove(swap->last);
}

int folder_swap_back(struct folder_swap *swap, const char *note, struct err *err)
{
    if (renameat2(AT_FDCWD, swap->last, AT_FDCWD, swap->folder, RENAME_EXCHANGE) != 0) {
        return exchange_failed(swap, err);
    }
    folder_remove(swap->last);
    return write_mark(swap, note, err);
}
