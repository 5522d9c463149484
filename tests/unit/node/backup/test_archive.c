#include "node/backup/archive.h"

#include <fcntl.h>

#include "base/limits.h"
#include "base/mem.h"
#include "tests/unit/node/backup/folders.h"

#define FIRST 10
#define LAST  30

static struct buf bytes;

static struct slice payload_of(uint64_t index)
{
    static uint8_t large[300000];

    memset(large, (int)index, sizeof(large));
    return slice_of(large, index % 7 == 0 ? sizeof(large) : (size_t)index);
}

static void set_up(void)
{
    const struct archive_about about = {.cluster = 1,
                                        .member = 2,
                                        .first = FIRST,
                                        .last = LAST,
                                        .revision = 5,
                                        .hash = 6};

    folder_make();
    bytes = BUF_INIT(8 * MIB);
    archive_about_write(&about, buf_reserve(&bytes, ARCHIVE_ABOUT_SIZE));
    buf_commit(&bytes, ARCHIVE_ABOUT_SIZE);
    for (uint64_t index = FIRST; index <= LAST; index++) {
        const struct raftlog_entry entry = {.index = index,
                                            .term = 3,
                                            .type = RAFTLOG_COMMAND,
                                            .cluster_ms = index * 2,
                                            .wall_ms = (int64_t)index * 3,
                                            .payload = payload_of(index)};

        cr_assert_eq(archive_add(&bytes, &entry), 0);
    }
}

static void tear_down(void)
{
    buf_close(&bytes);
    folder_remove();
}

TestSuite(archive, .init = set_up, .fini = tear_down);

/* Reads the first len bytes. Returns the number of entries, and the final result in
 * *rc. */
static uint64_t read_all(size_t len, int *rc)
{
    int fd = open(in_folder("a"), O_RDWR | O_CREAT | O_TRUNC, 0600);
    struct archive_reader reader;
    struct raftlog_entry entry;
    uint64_t n = 0;

    cr_assert_eq(write(fd, buf_slice(&bytes).ptr, len), (ssize_t)len);
    lseek(fd, 0, SEEK_SET);
    *rc = archive_reader_open(&reader, fd, "a.log", &err);
    while (*rc == 0 && (*rc = archive_reader_next(&reader, &entry, &err)) == 1) {
        *rc = 0;
        cr_assert_eq(entry.index, FIRST + n);
        cr_assert_eq(entry.term, 3);
        cr_assert_eq(entry.wall_ms, (int64_t)entry.index * 3);
        cr_assert(slice_eq(entry.payload, payload_of(entry.index)));
        n++;
        if (n == LAST - FIRST + 1) {
            *rc = archive_reader_next(&reader, &entry, &err);
            break;
        }
    }
    archive_reader_close(&reader);
    close(fd);
    return n;
}

static void refused(size_t len, const char *text)
{
    int rc;

    read_all(len, &rc);
    cr_assert_eq(rc, ERR_INVALID);
    cr_assert_not_null(strstr(err.text, text), "%s", err.text);
}

Test(archive, entries_round_trip)
{
    int rc;

    cr_assert_eq(read_all(buf_len(&bytes), &rc), LAST - FIRST + 1);
    cr_assert_eq(rc, 0);
}

Test(archive, truncation_is_reported_with_its_offset)
{
    refused(100, "a.log is truncated at offset 100");
    refused(ARCHIVE_ABOUT_SIZE, "truncated at offset 512");
    refused(buf_len(&bytes) - 1, "a.log is truncated at offset");
}

Test(archive, damage_is_reported_with_its_offset)
{
    uint8_t *at = (uint8_t *)buf_slice(&bytes).ptr;

    at[ARCHIVE_ABOUT_SIZE + 60] ^= 1;
    refused(buf_len(&bytes), "a.log is damaged at offset 512, in entry 10");
    at[ARCHIVE_ABOUT_SIZE + 4] ^= 0x80; /* an impossible length */
    at[ARCHIVE_ABOUT_SIZE + 7] ^= 0x80;
    refused(buf_len(&bytes), "damaged at offset 512");
    at[40] ^= 1;
    refused(buf_len(&bytes), "damaged between offsets 0 and 512");
    at[0] = 'x';
    refused(buf_len(&bytes), "not a kvd log archive");
}
