/* The faults of test_model.c, and a real file system that has them. */
#ifndef KVD_TESTS_UNIT_CLI_RELOAD_MODEL_FAULTS_H
#define KVD_TESTS_UNIT_CLI_RELOAD_MODEL_FAULTS_H

#include <dirent.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/cli/reload/model_threads.h"

enum fault {
    FAULT_DISK_READ,
    FAULT_DISK_WRITE,
    FAULT_CLUSTER,
    FAULT_SLOW_READ, /* reads time out, while the host can still report */
    FAULT_KEYS_DENIED,
    FAULT_READS_DENIED,
    FAULT_REPORT_DENIED,
    FAULT_SLOTS_TAKEN,
    FAULT_FORK,
    FAULT_CHECK,
    FAULT_PIPE,
    FAULT_COMMAND, /* of --each */
    FAULT_COUNT,
};

static struct {
    int64_t until_ms[FAULT_COUNT]; /* every operation of the kind fails until then */
    int per_mille;                 /* of all operations fail */
    bool no_exchange;              /* of directories, as on NFS */
    const char *unwritable;        /* a prefix of reports; or NULL */
    bool offline[HOSTS];           /* the host cannot reach the cluster */
    int64_t n_operations;
    int64_t failing;         /* the number of an operation that fails */
    void (*exchanged)(void); /* called after a host has swapped two directories */
} faults;

static unsigned n_injected[FAULT_COUNT];

static bool lasts(enum fault kind)
{
    return now_ms < faults.until_ms[kind];
}

static bool fails(enum fault kind)
{
    bool failed = running->on_host && (++faults.n_operations == faults.failing ||
                                       lasts(kind) || draw(1000) < faults.per_mille);

    if (failed) {
        fprintf(stderr, "[%lld] fault %d\n", (long long)now_ms, kind);
        n_injected[kind]++;
        errno = kind == FAULT_DISK_WRITE ? ENOSPC : EIO;
    }
    return failed;
}

static bool open_fails(int flags)
{
    return fails((flags & O_CREAT) != 0 ? FAULT_DISK_WRITE : FAULT_DISK_READ);
}

static bool is_file(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && S_ISREG(st.st_mode);
}

FAKE(int, openat)(int folder, const char *path, int flags, ...)
{
    va_list more;
    mode_t mode;

    va_start(more, flags);
    mode = (flags & O_CREAT) != 0 ? va_arg(more, mode_t) : 0;
    va_end(more);
    return open_fails(flags) ? -1 : REAL(openat)(folder, path, flags, mode);
}

FAKE(int, open)(const char *path, int flags, ...)
{
    va_list more;
    mode_t mode;

    va_start(more, flags);
    mode = (flags & O_CREAT) != 0 ? va_arg(more, mode_t) : 0;
    va_end(more);
    return open_fails(flags) ? -1 : REAL(open)(path, flags, mode);
}

FAKE(ssize_t, read)(int fd, void *bytes, size_t len)
{
    return is_file(fd) && fails(FAULT_DISK_READ) ? -1 : REAL(read)(fd, bytes, len);
}

FAKE(ssize_t, write)(int fd, const void *bytes, size_t len)
{
    n_wakeups++;
    return is_file(fd) && fails(FAULT_DISK_WRITE) ? -1 : REAL(write)(fd, bytes, len);
}

FAKE(FILE *, fopen)(const char *path, const char *mode)
{
    return fails(FAULT_DISK_READ) ? NULL : REAL(fopen)(path, mode);
}

FAKE(DIR *, opendir)(const char *path)
{
    return fails(FAULT_DISK_READ) ? NULL : REAL(opendir)(path);
}

FAKE(json_t *, json_load_file)(const char *path, size_t flags, json_error_t *error)
{
    return fails(FAULT_DISK_READ) ? NULL : REAL(json_load_file)(path, flags, error);
}

FAKE(int, fsync)(int fd)
{
    return fails(FAULT_DISK_WRITE) ? -1 : 0;
}

FAKE(int, mkdir)(const char *path, mode_t mode)
{
    return fails(FAULT_DISK_WRITE) ? -1 : REAL(mkdir)(path, mode);
}

FAKE(int, chmod)(const char *path, mode_t mode)
{
    return fails(FAULT_DISK_WRITE) ? -1 : REAL(chmod)(path, mode);
}

FAKE(int, rename)(const char *from, const char *to)
{
    return fails(FAULT_DISK_WRITE) ? -1 : REAL(rename)(from, to);
}

FAKE(int, renameat2)(int a, const char *from, int b, const char *to, unsigned flags)
{
    int rc;

    if (flags == RENAME_EXCHANGE && faults.no_exchange) {
        errno = EINVAL;
        return -1;
    }
    rc = fails(FAULT_DISK_WRITE) ? -1 : REAL(renameat2)(a, from, b, to, flags);
    if (rc == 0 && flags == RENAME_EXCHANGE && faults.exchanged != NULL) {
        faults.exchanged();
    }
    return rc;
}

FAKE(int, unlink)(const char *path)
{
    return fails(FAULT_DISK_WRITE) ? -1 : REAL(unlink)(path);
}

FAKE(int, remove)(const char *path)
{
    return fails(FAULT_DISK_WRITE) ? -1 : REAL(remove)(path);
}

#endif
