#include "cli/admin/context_change.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/files/file_replace.h"
#include "cli/files/links.h"

/* Creates the directories above path. Returns the innermost one, locked, or -1. */
static int lock_directory(char *path, bool wait)
{
    char *last = strrchr(path, '/');
    int fd;

    for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        (void)mkdir(path, 0700); /* open() reports a failure */
        *slash = '/';
    }
    if (last != NULL) {
        last[1] = '\0';
    }
    fd = open(last != NULL ? path : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && flock(fd, wait ? LOCK_EX : LOCK_EX | LOCK_NB) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

int contexts_open_locked(struct contexts *contexts, bool wait, struct err *err)
{
    char *directory = contexts_path();
    int lock = directory != NULL ? lock_directory(directory, wait) : -1;
    int rc;

    *contexts = (struct contexts){0};
    if (lock < 0) {
        rc = err_set(err, ERR_IO, "%s: %s; set KVCTL_CONTEXTS_FILE",
                     directory != NULL ? directory : "HOME",
                     directory != NULL ? strerror(errno) : "not set");
    } else {
        rc = contexts_open(contexts, err);
        contexts->locked = true;
        contexts->lock = lock;
    }
    free(directory);
    return rc;
}

/* Follows a symbolic link, as dotfile managers create them. */
int contexts_save(const struct contexts *contexts, struct err *err)
{
    char *target = link_follow(contexts->path, err);
    char *json = json_dumps(contexts->root, JSON_INDENT(2) | JSON_SORT_KEYS);
    char *text = json != NULL ? mem_printf("%s\n", json) : NULL;
    struct stat facts;
    int rc;

    if (target == NULL) {
        rc = err_prefix(err, ERR_IO, "cannot store contexts");
    } else if (text == NULL || (stat(target, &facts) == 0 && !S_ISREG(facts.st_mode))) {
        rc = err_set(err, ERR_IO, "cannot store contexts in %s", contexts->path);
    } else {
        rc = file_replace(target, text, 0600, err);
    }
    free(text);
    free(json);
    free(target);
    return rc;
}
