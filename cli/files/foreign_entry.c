/* Only reads. An entry that cannot be examined is not foreign, so that the operation
 * which needs it fails with the real error. */
#include "cli/files/foreign_entry.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"

static bool is_denied(int parent, const char *name, int access)
{
    return faccessat(parent, name, access, AT_EACCESS) != 0 && errno == EACCES;
}

/* In a sticky directory, only its owner and root may remove the entries of others. */
static bool protects_entries(int directory)
{
    struct stat st;

    return geteuid() != 0 && fstat(directory, &st) == 0 && (st.st_mode & S_ISVTX) != 0 &&
           st.st_uid != geteuid();
}

bool foreign_entry_is(int parent, const char *name, const struct stat *st)
{
    int why = errno;
    bool foreign =
        st->st_uid != geteuid() &&
        (protects_entries(parent) ||
         (S_ISDIR(st->st_mode) && is_denied(parent, name, R_OK | W_OK | X_OK)) ||
         (S_ISREG(st->st_mode) && is_denied(parent, name, R_OK)));

    errno = why;
    return foreign;
}

static char *find_below(const char *folder, const char *wanted, int depth);

static char *find_at(DIR *dir, const char *folder, const char *name, const char *wanted,
                     int depth)
{
    char *path = mem_printf("%s/%s", folder, name);
    char *other = wanted != NULL ? mem_printf("%s/%s", wanted, name) : NULL;
    struct stat st, other_st = {0};
    char *found = NULL;

    if ((other == NULL || lstat(other, &other_st) == 0) && lstat(path, &st) == 0) {
        if (foreign_entry_is(dirfd(dir), name, &st)) {
            found = mem_strdup(path);
        } else if (S_ISDIR(st.st_mode) && depth < 2 * LIMIT_TREE_DEPTH) {
            /* A directory that gives way to a file must be removed entirely. */
            found = find_below(path, S_ISDIR(other_st.st_mode) ? other : NULL, depth + 1);
        }
    }
    free(other);
    free(path);
    return found;
}

static char *find_below(const char *folder, const char *wanted, int depth)
{
    DIR *dir = opendir(folder);
    const struct dirent *entry;
    char *found = NULL;

    if (dir == NULL) {
        return NULL;
    }
    while (found == NULL && (entry = readdir(dir)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            found = find_at(dir, folder, entry->d_name, wanted, depth);
        }
    }
    closedir(dir);
    return found;
}

char *foreign_entry_find(const char *folder, const char *wanted)
{
    return find_below(folder, wanted, 0);
}
