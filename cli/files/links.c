#include "cli/files/links.h"

#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"

#define LINKS_MAX 40 /* as in the kernel */

/* Takes the owner and the target from one descriptor, so that they belong together. */
static bool read_link(const char *path, uid_t *owner, char target[PATH_MAX])
{
    int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;
    ssize_t len = -1;

    if (fd < 0) {
        return false;
    }
    if (fstat(fd, &st) == 0 && S_ISLNK(st.st_mode)) {
        *owner = st.st_uid;
        len = readlinkat(fd, "", target, PATH_MAX - 1);
    }
    close(fd);
    target[len > 0 ? len : 0] = '\0';
    return len > 0;
}

static char *trim_slashes(char *path)
{
    for (size_t len = strlen(path); len > 1 && path[len - 1] == '/'; len--) {
        path[len - 1] = '\0';
    }
    return path;
}

char *link_follow(const char *path, struct err *err)
{
    char *at = trim_slashes(mem_strdup(path));
    char target[PATH_MAX];
    uid_t owner;

    for (int n = 0; read_link(at, &owner, target); n++) {
        const char *slash = target[0] == '/' ? NULL : strrchr(at, '/');
        char *next = NULL;

        if (owner != 0 && owner != geteuid()) {
            err_set(err, ERR_INVALID,
                    "%s is a symbolic link that belongs to another user; name its target "
                    "instead",
                    at);
        } else if (n == LINKS_MAX) {
            err_set(err, ERR_INVALID, "%s: too many levels of symbolic links", path);
        } else {
            next = mem_printf("%.*s%s", slash != NULL ? (int)(slash + 1 - at) : 0, at,
                              target);
        }
        free(at);
        if (next == NULL) {
            return NULL;
        }
        at = trim_slashes(next);
    }
    return at;
}

char *link_follow_option(const char *option, const char *path)
{
    struct err why;
    char *target = link_follow(path, &why);

    if (target == NULL) {
        (void)fprintf(stderr, "warning: %s replaces the link: %s\n", option, why.text);
        return mem_strdup(path);
    }
    if (strcmp(target, path) != 0) {
        (void)fprintf(stderr, "%s %s is a symbolic link; using %s.\n", option, path,
                      target);
    }
    return target;
}

void link_warn_replaced(int directory, const char *shown, const char *name)
{
    struct stat st;

    if (fstatat(directory, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode)) {
        (void)fprintf(stderr,
                      "warning: replacing the symbolic link %s%s%s with a file; its "
                      "target is unchanged\n",
                      shown != NULL ? shown : "", shown != NULL ? "/" : "", name);
    }
}
