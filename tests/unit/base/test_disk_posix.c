/* What is in memory, as the system says. */
#include "base/disk_posix.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define PAGE  4096
#define PAGES 64

static char path[] = "/tmp/kvd-disk-XXXXXX";
static struct disk_file *file;
static char bytes[PAGES * PAGE];

static void start(void)
{
    int fd = mkstemp(path);

    cr_assert_geq(fd, 0);
    memset(bytes, 'x', sizeof(bytes));
    cr_assert_eq(write(fd, bytes, sizeof(bytes)), (ssize_t)sizeof(bytes));
    cr_assert_eq(fsync(fd), 0);
    cr_assert_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    close(fd);
    cr_assert_eq(disk_posix()->ops->open(disk_posix(), path, 0, &file), 0);
}

static void stop(void)
{
    disk_posix()->ops->close(file);
    unlink(path);
}

TestSuite(disk_posix, .init = start, .fini = stop, .timeout = 20);

static ssize_t read_cached(uint64_t offset, size_t len)
{
    return disk_posix()->ops->read_cached(file, bytes, len, offset);
}

/* Who asks whether a page is there does not have the disk read it. */
Test(disk_posix, pages_that_are_not_in_memory_stay_where_they_are)
{
    const struct timespec moment = {.tv_nsec = 50000000};

    if (read_cached(0, PAGE) == PAGE) {
        fprintf(stderr, "skipped: the file system is in memory\n"); /* for tests/run */
        cr_skip_test("this file system lives in memory");
    }
    for (int i = 0; i < 3; i++) {
        cr_expect_eq(read_cached(5 * PAGE, PAGE), -EAGAIN);
        nanosleep(&moment, NULL);
    }
    cr_assert_eq(disk_posix()->ops->read(file, bytes, PAGE, 5 * PAGE), PAGE);
    cr_expect_eq(read_cached(5 * PAGE, PAGE), PAGE);
    cr_expect_eq(read_cached(5 * PAGE + 100, 24), 24);
    cr_expect_eq(read_cached(5 * PAGE + 100, PAGE), -EAGAIN, "its neighbour is not");
}

Test(disk_posix, what_was_added_is_there)
{
    cr_assert_eq(disk_posix()->ops->read(file, bytes, PAGE, 0), PAGE);
    cr_expect_eq(read_cached(0, PAGE), PAGE);
    for (uint64_t at = PAGES * PAGE; at < 10 * PAGES * PAGE; at += sizeof(bytes)) {
        cr_assert_eq(disk_posix()->ops->write(file, bytes, sizeof(bytes), at),
                     (ssize_t)sizeof(bytes));
        cr_expect_eq(read_cached(at + PAGE, PAGE), PAGE);
    }
    cr_expect_eq(read_cached(10 * PAGES * PAGE, PAGE), 0, "the end of the file");
}
