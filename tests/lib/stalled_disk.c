/* Preloaded into a server. Each sync lasts for the milliseconds that the file
 * STALLED_DISK holds, within a fifth, and ends at once when that file is removed. A sync
 * that waits creates STALLED_DISK_SEEN. Nothing is really synced.
 *
 * The disk seems to have at most 1 GiB free, so the Raft log has small segments. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#define POLL_US    10000
#define FREE_BYTES (1UL << 30)

static long now_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static long delay_ms(void)
{
    const char *path = getenv("STALLED_DISK");
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    char text[16] = {0};

    if (fd >= 0) {
        (void)read(fd, text, sizeof(text) - 1);
        (void)close(fd);
    }
    return strtol(text, NULL, 10);
}

int fsync(int fd)
{
    const char *seen = getenv("STALLED_DISK_SEEN");
    long began_ms = now_ms();
    long percent = 80 + random() % 41;

    (void)fd;
    if (seen != NULL && delay_ms() > 0) {
        (void)close(open(seen, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    }
    while (now_ms() < began_ms + delay_ms() * percent / 100) {
        (void)usleep(POLL_US);
    }
    return 0;
}

int fdatasync(int fd)
{
    return fsync(fd);
}

static int limit_space(const char *symbol, const char *path, struct statvfs *out)
{
    int (*real)(const char *, struct statvfs *);
    int rc;

    *(void **)&real = dlsym(RTLD_NEXT, symbol);
    rc = real(path, out);
    if (rc == 0 && out->f_bavail > FREE_BYTES / out->f_frsize) {
        out->f_bavail = out->f_bfree = out->f_blocks = FREE_BYTES / out->f_frsize;
    }
    return rc;
}

int statvfs(const char *path, struct statvfs *out)
{
    return limit_space("statvfs", path, out);
}
