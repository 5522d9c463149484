/* Reading small, manually edited files. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"

#define MASK 0x55

/* The secret is masked, so that only the file and its reader hold the plain text. */
static const char masked[] = {'s' ^ MASK, '3' ^ MASK, 'c' ^ MASK, 'r' ^ MASK, '3' ^ MASK,
                              't' ^ MASK, '-' ^ MASK, 'o' ^ MASK, 'f' ^ MASK, '-' ^ MASK,
                              'm' ^ MASK, 'i' ^ MASK, 'n' ^ MASK, 'e' ^ MASK};

static char path[] = "/tmp/kvd-small-file-XXXXXX";

/* Writes a file that contains the secret n times. */
static void write_secrets(int n)
{
    int fd = mkstemp(path);

    cr_assert_geq(fd, 0);
    for (int i = 0; i < n; i++) {
        char clear[sizeof(masked)];

        for (size_t k = 0; k < sizeof(clear); k++) {
            clear[k] = (char)(masked[k] ^ MASK);
        }
        cr_assert_eq(write(fd, clear, sizeof(clear)), sizeof(clear));
        explicit_bzero(clear, sizeof(clear));
    }
    close(fd);
}

static size_t count_in(const char *bytes, size_t len)
{
    size_t found = 0;

    for (size_t at = 0; at + sizeof(masked) <= len; at++) {
        size_t same = 0;

        while (same < sizeof(masked) && (bytes[at + same] ^ MASK) == masked[same]) {
            same++;
        }
        found += same == sizeof(masked);
    }
    return found;
}

/* Counts the copies of the secret in this process's heap, including freed blocks. */
static size_t count_in_memory(const char *around)
{
    static char piece[64 * KIB];
    int fd = open("/proc/self/mem", O_RDONLY | O_CLOEXEC);
    size_t found = 0;

    cr_assert_geq(fd, 0);
    for (int i = -16; i < 16; i++) {
        ssize_t n = pread(fd, piece, sizeof(piece),
                          (off_t)((intptr_t)around + i * (intptr_t)sizeof(piece)));

        found += n > 0 ? count_in(piece, (size_t)n) : 0;
        explicit_bzero(piece, sizeof(piece));
    }
    close(fd);
    return found;
}

Test(small_file, a_secret_is_erased_when_its_buffer_is_closed)
{
    struct buf bytes = BUF_SECRET(64 * KIB);
    struct err err;
    const char *at;

    write_secrets(1000); /* forces the buffer to grow */
    cr_assert_eq(small_file_read(path, &bytes, &err), 0);
    unlink(path);
    cr_assert_eq(buf_len(&bytes), 1000 * sizeof(masked));
    at = (const char *)buf_slice(&bytes).ptr;
    cr_expect_eq(count_in_memory(at), 1000, "copies while it grew: %zu",
                 count_in_memory(at));
    buf_close(&bytes);
    cr_expect_eq(count_in_memory(at), 0);
}

Test(small_file, a_byte_order_mark_is_stripped)
{
    struct buf bytes = BUF_INIT(KIB * 8);
    struct err err;
    int fd = mkstemp(path);

    cr_assert_eq(write(fd, "\xef\xbb\xbftext", 7), 7);
    close(fd);
    cr_assert_eq(small_file_read(path, &bytes, &err), 0);
    unlink(path);
    cr_assert(slice_eq(buf_slice(&bytes), slice_str("text")));
    buf_close(&bytes);
}

Test(small_file, the_buffer_limit_bounds_the_file_size)
{
    const size_t size = 1000 * sizeof(masked);
    struct buf fits = BUF_INIT(size);
    struct buf too_small = BUF_INIT(size - 1);

    write_secrets(1000);

    cr_expect_eq(small_file_read(path, &fits, NULL), 0);
    cr_expect_eq(buf_len(&fits), size);
    cr_expect_eq(small_file_read(path, &too_small, NULL), ERR_TOO_BIG);
    unlink(path);
    buf_close(&fits);
    buf_close(&too_small);
}
