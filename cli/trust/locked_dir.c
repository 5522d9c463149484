/* Root may work in another user's directory. A symbolic link there could make it copy one
 * of its own keys to that user, or change its own credentials, so it follows such a link
 * only to something that the same user owns. */
#include "cli/trust/locked_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bom.h"
#include "base/mem.h"
#include "cli/files/file_replace.h"
#include "cli/files/links.h"
#include "cli/lib/login_dir.h"

#define PART          ".part"
#define LOCK_TRIES    500
#define LOCK_PAUSE_US 10000
#define READ_BYTES    4096
#define FOREIGN_LINK  (-EXDEV) /* openat never returns it */

static int make_one(const char *path, struct err *err)
{
    char *copy;
    int parent;

    if (mkdir(path, 0700) != 0) {
        int why = errno;

        return access(path, F_OK) == 0
                   ? 0
                   : err_set(err, ERR_IO, "cannot create %s: %s", path, strerror(why));
    }
    copy = mem_strdup(path);
    parent = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent >= 0) {
        fsync(parent);
        close(parent);
    }
    free(copy);
    return 0;
}

int locked_dir_create(const char *path, struct err *err)
{
    char *copy = mem_printf("%s/", path);
    int rc = 0;

    for (char *slash = copy; rc == 0 && (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        rc = make_one(copy, err);
        *slash = '/';
    }
    free(copy);
    return rc;
}

/* Returns a descriptor or a negative errno, which is FOREIGN_LINK for a refused link. */
static int open_entry(int parent, const char *name, int flags)
{
    struct stat owner, target;
    int fd = openat(parent, name, flags | O_CLOEXEC | O_NOFOLLOW);

    if (fd >= 0 || (errno != ELOOP && errno != ENOTDIR)) {
        return fd >= 0 ? fd : -errno;
    }
    fd = openat(parent, name, flags | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    if (geteuid() == 0 && (fstat(parent, &owner) != 0 || fstat(fd, &target) != 0 ||
                           (owner.st_uid != 0 && target.st_uid != owner.st_uid))) {
        close(fd);
        return FOREIGN_LINK;
    }
    return fd;
}

/* Like open_entry, for each component of a path. */
static int open_path(const char *path, int flags)
{
    char *copy = mem_strdup(path);
    char *rest = NULL;
    const char *name = strtok_r(copy, "/", &rest);
    int fd = open_entry(AT_FDCWD, path[0] == '/' ? "/" : ".",
                        name != NULL ? O_PATH | O_DIRECTORY : flags);

    while (fd >= 0 && name != NULL) {
        const char *next = strtok_r(NULL, "/", &rest);
        int parent = fd;

        fd = open_entry(parent, name, next != NULL ? O_PATH | O_DIRECTORY : flags);
        close(parent);
        name = next;
    }
    free(copy);
    return fd;
}

static int cannot_open(const char *path, int error, struct err *err)
{
    return err_set(err, ERR_IO, "cannot open %s: %s", path,
                   error == FOREIGN_LINK
                       ? "a symbolic link in another user's directory leads to a file "
                         "that this user does not own"
                       : strerror(-error));
}

static int read_regular(int fd, const char *path, struct buf *out, struct err *err)
{
    struct stat facts;
    uint8_t *bytes;
    ssize_t n;

    if (fstat(fd, &facts) != 0 || !S_ISREG(facts.st_mode)) {
        return err_set(err, ERR_INVALID, "%s is not a file", path);
    }
    do {
        bytes = buf_reserve(out, READ_BYTES);
        if (bytes == NULL) {
            return err_set(err, ERR_TOO_BIG, "%s is too large", path);
        }
        n = read(fd, bytes, READ_BYTES);
        buf_commit(out, n > 0 ? (size_t)n : 0);
    } while (n > 0);
    return n == 0 ? 0 : err_set(err, ERR_IO, "cannot read %s: %s", path, strerror(errno));
}

int locked_dir_read(const char *dir, const char *name, struct buf *out, struct err *err)
{
    char *path = mem_printf("%s/%s", dir, name);
    int fd = open_path(path, O_RDONLY | O_NONBLOCK | O_NOCTTY);
    int rc;

    if (fd >= 0) {
        rc = read_regular(fd, path, out, err);
        bom_strip(out);
        close(fd);
    } else if (fd == -ENOENT) {
        rc = err_set(err, ERR_NOT_FOUND, "%s does not exist", path);
    } else {
        rc = cannot_open(path, fd, err);
    }
    free(path);
    return rc;
}

int locked_dir_open(struct locked_dir *dir, const char *path, struct err *err)
{
    int fd = open_path(path, O_RDONLY | O_DIRECTORY);

    *dir = (struct locked_dir){path, fd >= 0 ? fd : -1};
    if (fd < 0) {
        return cannot_open(path, fd, err);
    }
    for (int i = 0; i < LOCK_TRIES; i++) {
        if (flock(dir->fd, LOCK_EX | LOCK_NB) == 0) {
            return 0;
        }
        usleep(LOCK_PAUSE_US);
    }
    locked_dir_close(dir);
    return err_set(err, ERR_BUSY, "cannot lock %s: another process is changing it", path);
}

/* Unlocks explicitly, because a forked child may share the descriptor. */
void locked_dir_close(struct locked_dir *dir)
{
    if (dir->fd >= 0) {
        flock(dir->fd, LOCK_UN);
        close(dir->fd);
        dir->fd = -1;
    }
}

static int copy_access_lists(const struct locked_dir *dir, int fd, const char *name)
{
    static const char *const names[] = {"system.posix_acl_access", "system.nfs4_acl",
                                        "security.selinux", "security.SMACK64"};
    int old = openat(dir->fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    int rc = old < 0 ? -1 : 0;

    for (size_t i = 0; i < ARRAY_LEN(names) && rc == 0; i++) {
        rc = file_copy_attribute(NULL, old, fd, names[i]);
    }
    if (old >= 0) {
        close(old);
    }
    return rc;
}

/* Fails rather than change who can read the file. The ACL comes before the mode, whose
 * group bits may be its mask. An ACL also sets the mode, and NFS may drop it at a chmod.
 */
static int copy_attributes(const struct locked_dir *dir, int fd, const char *name)
{
    struct stat old;
    struct stat now;
    bool exists =
        fstatat(dir->fd, name, &old, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(old.st_mode);

    if (fstat(fd, &now) != 0) {
        return -1;
    }
    if (!exists) {
        if (geteuid() != 0 || fstat(dir->fd, &old) != 0) {
            old = now;
        }
        old.st_mode = strcmp(name, CREDENTIALS_RECOVERY) == 0 ? 0644 : 0600;
    }
    if (((old.st_uid != now.st_uid || old.st_gid != now.st_gid) &&
         fchown(fd, old.st_uid, old.st_gid) != 0) ||
        (exists && copy_access_lists(dir, fd, name) != 0) || fstat(fd, &now) != 0) {
        return -1;
    }
    return (now.st_mode & 0777) == (old.st_mode & 0666) ? 0
                                                        : fchmod(fd, old.st_mode & 0666);
}

static int cannot_write(const struct locked_dir *dir, const char *name, struct err *err)
{
    return err_set(err, ERR_IO, "cannot write %s/%s: %s", dir->path, name,
                   strerror(errno));
}

int locked_dir_put(const struct locked_dir *dir, const char *name, const char *text,
                   struct err *err)
{
    int rc = 0;
    int fd;

    link_warn_replaced(dir->fd, dir->path, name);
    unlinkat(dir->fd, PART, 0);
    fd = openat(dir->fd, PART, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return cannot_write(dir, name, err);
    }
    if (dprintf(fd, "%s", text) < 0 || copy_attributes(dir, fd, name) != 0 ||
        fsync(fd) != 0 || renameat(dir->fd, PART, dir->fd, name) != 0 ||
        file_sync_directory(dir->fd) != 0) {
        rc = cannot_write(dir, name, err);
        unlinkat(dir->fd, PART, 0);
    }
    close(fd);
    return rc;
}
