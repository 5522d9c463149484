/* Preloaded into kvd and kvctl, it appends every change below the directory POWER_ROOT to
 * the file POWER_JOURNAL, in the format that journal.py reads. A change and its record
 * are made under one lock, so the journal orders the changes of all threads and
 * processes. Changes that bypass these functions are found by comparing the journal with
 * the files.
 *
 * With POWER_KILL_AT=N, a process is killed just before its Nth directory sync. The disk
 * always appears small, because that makes kvd's Raft log segments small. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define DISK_BYTES (256 << 20) /* the least that a new member accepts */
#define SYNC_US    500         /* lets other threads act while a sync is incomplete */

enum kind { WRITE = 1, RESIZE, SYNC, CREATE, MKDIR, LINK, UNLINK, RENAME };

struct record {
    uint32_t kind;
    uint32_t len;    /* of the data that follows */
    uint64_t inode;  /* of the file or directory that changes */
    uint64_t number; /* an offset, a size, a journal position or a second inode */
};

/* ---- the journal ---- */

struct lock {
    int journal; /* -1: the operation is not recorded */
    sigset_t mask;
};

/* Each lock opens the journal again, so that flock also excludes threads. Signals are
 * blocked because their handlers may take the lock. */
static struct lock lock_if(bool recorded)
{
    const char *path = getenv("POWER_JOURNAL");
    struct lock lock = {.journal = -1};
    sigset_t all;

    if (!recorded || path == NULL) {
        return lock;
    }
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &lock.mask);
    lock.journal =
        (int)syscall(SYS_openat, AT_FDCWD, path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (lock.journal < 0 || flock(lock.journal, LOCK_EX) != 0) {
        abort();
    }
    return lock;
}

static void unlock(const struct lock *lock)
{
    int error = errno;

    if (lock->journal >= 0) {
        flock(lock->journal, LOCK_UN); /* a forked child may share the descriptor */
        close(lock->journal);
        pthread_sigmask(SIG_SETMASK, &lock->mask, NULL);
    }
    errno = error;
}

static void append(const struct lock *lock, enum kind kind, uint64_t inode,
                   uint64_t number, const void *data, size_t len)
{
    struct record record = {kind, (uint32_t)len, inode, number};
    struct iovec parts[] = {{&record, sizeof(record)}, {(void *)data, len}};

    if (lock->journal >= 0 &&
        writev(lock->journal, parts, 2) != (ssize_t)(sizeof(record) + len)) {
        abort();
    }
}

/* ---- what is recorded ---- */

/* Returns 0 for a descriptor outside POWER_ROOT. */
static uint64_t recorded_inode(int fd)
{
    const char *root = getenv("POWER_ROOT");
    char link_path[32];
    char path[PATH_MAX];
    struct stat file;
    ssize_t len;

    if (root == NULL || fstat(fd, &file) != 0 ||
        !(S_ISREG(file.st_mode) || S_ISDIR(file.st_mode))) {
        return 0;
    }
    snprintf(link_path, sizeof(link_path), "/proc/self/fd/%d", fd);
    len = readlink(link_path, path, sizeof(path));
    return len >= (ssize_t)strlen(root) && memcmp(path, root, strlen(root)) == 0
               ? file.st_ino
               : 0;
}

struct entry {
    uint64_t directory; /* 0: not recorded */
    const char *name;
};

static struct entry entry_of(int at, const char *path)
{
    const char *slash = strrchr(path, '/');
    struct entry entry = {.name = slash != NULL ? slash + 1 : path};
    char parent[PATH_MAX];
    int fd;

    snprintf(parent, sizeof(parent), "%.*s.", (int)(entry.name - path), path);
    fd = (int)syscall(SYS_openat, at, parent, O_PATH | O_CLOEXEC);
    if (fd >= 0) {
        entry.directory = recorded_inode(fd);
        close(fd);
    }
    return entry;
}

static void append_entry(const struct lock *lock, enum kind kind, struct entry entry,
                         int at, const char *path)
{
    struct stat file = {0};

    if (kind != UNLINK) {
        fstatat(at, path, &file, AT_SYMLINK_NOFOLLOW);
    }
    append(lock, kind, entry.directory, file.st_ino, entry.name, strlen(entry.name));
}

/* ---- file contents ---- */

static ssize_t write_at(long call, int fd, const void *data, size_t len, off_t offset)
{
    uint64_t inode = recorded_inode(fd);
    struct lock lock = lock_if(inode != 0);
    ssize_t n = syscall(call, fd, data, len, offset);

    if (n > 0 && inode != 0) {
        if (call == SYS_write) {
            offset = lseek(fd, 0, SEEK_CUR) - n;
        } else if (fcntl(fd, F_GETFL) & O_APPEND) { /* Linux then ignores the offset */
            struct stat file;

            offset = fstat(fd, &file) == 0 ? file.st_size - n : 0;
        }
        append(&lock, WRITE, inode, offset, data, n);
    }
    unlock(&lock);
    return n;
}

ssize_t write(int fd, const void *data, size_t len)
{
    return write_at(SYS_write, fd, data, len, 0);
}

ssize_t pwrite(int fd, const void *data, size_t len, off_t offset)
{
    return write_at(SYS_pwrite64, fd, data, len, offset);
}

static int print_to(int fd, const char *format, va_list arguments)
{
    char *text;
    int len = vasprintf(&text, format, arguments);

    if (len >= 0) {
        len = write(fd, text, (size_t)len) == len ? len : -1;
        free(text);
    }
    return len;
}

int dprintf(int fd, const char *format, ...)
{
    va_list arguments;
    int len;

    va_start(arguments, format);
    len = print_to(fd, format, arguments);
    va_end(arguments);
    return len;
}

/* dprintf with _FORTIFY_SOURCE. */
int checked_dprintf(int fd, int flag, const char *format, ...) __asm__("__dprintf_chk");

int checked_dprintf(int fd, int flag, const char *format, ...)
{
    va_list arguments;
    int len;

    va_start(arguments, format);
    len = print_to(fd, format, arguments);
    va_end(arguments);
    return len;
}

int ftruncate(int fd, off_t size)
{
    uint64_t inode = recorded_inode(fd);
    struct lock lock = lock_if(inode != 0);
    int rc = (int)syscall(SYS_ftruncate, fd, size);

    if (rc == 0) {
        append(&lock, RESIZE, inode, size, NULL, 0);
    }
    unlock(&lock);
    return rc;
}

/* Leaves a hole, which reads the same and costs no memory on tmpfs. */
int posix_fallocate(int fd, off_t offset, off_t len)
{
    struct stat file;

    if (fstat(fd, &file) != 0) {
        return errno;
    }
    return file.st_size >= offset + len || ftruncate(fd, offset + len) == 0 ? 0 : errno;
}

static void kill_if_due(int fd)
{
    static atomic_long n_syncs;
    const char *due = getenv("POWER_KILL_AT");
    struct stat file;

    if (due != NULL && fstat(fd, &file) == 0 && S_ISDIR(file.st_mode) &&
        ++n_syncs == strtol(due, NULL, 10)) {
        kill(getpid(), SIGKILL);
    }
}

/* A sync covers only the changes that were made before it began. */
int fsync(int fd)
{
    uint64_t inode = recorded_inode(fd);
    struct lock lock;
    off_t began;

    if (inode == 0) {
        return (int)syscall(SYS_fsync, fd);
    }
    kill_if_due(fd);
    lock = lock_if(true);
    began = lseek(lock.journal, 0, SEEK_END);
    unlock(&lock);
    usleep(SYNC_US);
    lock = lock_if(true);
    append(&lock, SYNC, inode, began, NULL, 0);
    unlock(&lock);
    return 0;
}

/* ---- directories ---- */

static int open_at(int at, const char *path, int flags, va_list arguments)
{
    mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    struct entry entry =
        flags & (O_CREAT | O_TRUNC) ? entry_of(at, path) : (struct entry){0};
    struct lock lock = lock_if(entry.directory != 0);
    bool is_new = entry.directory != 0 && faccessat(at, path, F_OK, 0) != 0;
    int fd = (int)syscall(SYS_openat, at, path, flags, mode);

    if (fd >= 0 && is_new) {
        append_entry(&lock, CREATE, entry, at, path);
    } else if (fd >= 0 && flags & O_TRUNC) {
        append(&lock, RESIZE, recorded_inode(fd), 0, NULL, 0);
    }
    unlock(&lock);
    return fd;
}

int openat(int at, const char *path, int flags, ...)
{
    va_list arguments;
    int fd;

    va_start(arguments, flags);
    fd = open_at(at, path, flags, arguments);
    va_end(arguments);
    return fd;
}

int open(const char *path, int flags, ...)
{
    va_list arguments;
    int fd;

    va_start(arguments, flags);
    fd = open_at(AT_FDCWD, path, flags, arguments);
    va_end(arguments);
    return fd;
}

int mkdir(const char *path, mode_t mode)
{
    struct entry entry = entry_of(AT_FDCWD, path);
    struct lock lock = lock_if(entry.directory != 0);
    int rc = mkdirat(AT_FDCWD, path, mode);

    if (rc == 0) {
        append_entry(&lock, MKDIR, entry, AT_FDCWD, path);
    }
    unlock(&lock);
    return rc;
}

int link(const char *from, const char *to)
{
    struct entry entry = entry_of(AT_FDCWD, to);
    struct lock lock = lock_if(entry.directory != 0);
    int rc = linkat(AT_FDCWD, from, AT_FDCWD, to, 0);

    if (rc == 0) {
        append_entry(&lock, LINK, entry, AT_FDCWD, to);
    }
    unlock(&lock);
    return rc;
}

int unlinkat(int at, const char *path, int flags)
{
    struct entry entry = entry_of(at, path);
    struct lock lock = lock_if(entry.directory != 0);
    int rc = (int)syscall(SYS_unlinkat, at, path, flags);

    if (rc == 0) {
        append_entry(&lock, UNLINK, entry, at, path);
    }
    unlock(&lock);
    return rc;
}

int unlink(const char *path)
{
    return unlinkat(AT_FDCWD, path, 0);
}

int rmdir(const char *path)
{
    return unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}

int remove(const char *path)
{
    int rc = unlink(path);

    return rc != 0 && errno == EISDIR ? rmdir(path) : rc;
}

int renameat(int from_at, const char *from, int to_at, const char *to)
{
    struct entry source = entry_of(from_at, from);
    struct entry target = entry_of(to_at, to);
    struct lock lock = lock_if(source.directory != 0);
    int rc = renameat2(from_at, from, to_at, to, 0);
    char names[2 * NAME_MAX + 2];

    if (rc == 0) {
        snprintf(names, sizeof(names), "%s/%s", source.name, target.name);
        append(&lock, RENAME, source.directory, target.directory, names, strlen(names));
    }
    unlock(&lock);
    return rc;
}

int rename(const char *from, const char *to)
{
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

/* ---- other calls ---- */

/* No process may die between a change and its record. */
int kill(pid_t pid, int number)
{
    struct lock lock = lock_if(number == SIGKILL);
    int rc = (int)syscall(SYS_kill, pid, number);

    unlock(&lock);
    return rc;
}

int statvfs(const char *path, struct statvfs *out)
{
    struct statfs real;

    if (statfs(path, &real) != 0) {
        return -1;
    }
    *out = (struct statvfs){.f_bsize = 1,
                            .f_frsize = 1,
                            .f_blocks = DISK_BYTES,
                            .f_bfree = DISK_BYTES,
                            .f_bavail = DISK_BYTES};
    return 0;
}

/* SQLite uses the names that end in 64. */
#define ALIAS(name, target)                                                              \
    extern __typeof__(target)(name) __attribute__((alias(#target)))
ALIAS(fdatasync, fsync);
ALIAS(ftruncate64, ftruncate);
ALIAS(open64, open);
ALIAS(posix_fallocate64, posix_fallocate);
ALIAS(pwrite64, pwrite);
