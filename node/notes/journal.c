#include "node/notes/journal.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc.h"
#include "base/mem.h"

#define OLD ".old"

int journal_put(struct buf *out, struct slice record)
{
    uint32_t head[2] = {htole32((uint32_t)record.len),
                        htole32(crc32c(0, record.ptr, record.len))};
    uint8_t *space = buf_reserve(out, sizeof(head) + record.len);

    _Static_assert(sizeof(head) == JOURNAL_HEAD, "as the header says");
    if (space == NULL) {
        return ERR_TOO_BIG;
    }
    memcpy(space, head, sizeof(head));
    memcpy(space + sizeof(head), record.ptr, record.len);
    buf_commit(out, sizeof(head) + record.len);
    return 0;
}

/* Removes the first record from bytes. Returns false if no intact record is there. */
static bool next_record(struct slice *bytes, struct slice *record)
{
    uint32_t head[2];

    if (bytes->len < sizeof(head)) {
        return false;
    }
    memcpy(head, bytes->ptr, sizeof(head));
    *record = slice_of(bytes->ptr + sizeof(head), le32toh(head[0]));
    if (record->len == 0 || record->len > bytes->len - sizeof(head) ||
        crc32c(0, record->ptr, record->len) != le32toh(head[1])) {
        return false;
    }
    *bytes = slice_of(record->ptr + record->len, bytes->len - sizeof(head) - record->len);
    return true;
}

/* ---- files ---- */

static char *path_of(const struct journal *journal, const char *suffix)
{
    return mem_printf("%s/%s%s", journal->dir, journal->name, suffix);
}

/* Reads a whole file into a buffer that the caller frees. A missing file is empty. */
static int read_file(struct journal *journal, const char *suffix, uint8_t **bytes,
                     size_t *len)
{
    struct disk *disk = journal->disk;
    char *path = path_of(journal, suffix);
    struct disk_file *file;
    int rc = disk->ops->open(disk, path, DISK_READ_ONLY, &file);
    ssize_t n = 0;

    free(path);
    *bytes = NULL;
    *len = 0;
    if (rc < 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    *bytes = mem_alloc(journal->file_bytes);
    n = disk_read_all(disk, file, *bytes, journal->file_bytes, 0);
    disk->ops->close(file);
    *len = n > 0 ? (size_t)n : 0;
    return n < 0 ? (int)n : 0;
}

static size_t intact_bytes(const uint8_t *bytes, size_t len)
{
    struct slice left = slice_of(bytes, len);
    struct slice record;

    while (next_record(&left, &record)) {
    }
    return len - left.len;
}

/* Opens the file for appending after the last intact record. */
static int open_for_append(struct journal *journal)
{
    struct disk *disk = journal->disk;
    uint8_t *bytes;
    size_t len;
    int rc = read_file(journal, "", &bytes, &len);
    char *path = path_of(journal, "");

    journal->end = rc == 0 ? intact_bytes(bytes, len) : 0;
    if (rc == 0) {
        rc = disk->ops->open(disk, path, DISK_CREATE, &journal->file);
    }
    if (rc == 0) {
        rc = disk->ops->truncate(journal->file, journal->end);
    }
    free(path);
    free(bytes);
    if (rc < 0) {
        journal_close(journal);
    }
    return rc;
}

/* Makes the full file the old one. */
static int rotate(struct journal *journal)
{
    char *path = path_of(journal, "");
    char *old = path_of(journal, OLD);
    int rc = journal->disk->ops->rename(journal->disk, path, old);

    free(path);
    free(old);
    if (rc == 0) {
        journal_close(journal);
        rc = open_for_append(journal);
    }
    return rc;
}

int journal_append(struct journal *journal, struct slice records)
{
    int rc = journal->file == NULL ? open_for_append(journal) : 0;

    if (rc == 0 && journal->end + records.len > journal->file_bytes) {
        rc = rotate(journal);
    }
    if (rc == 0) {
        rc = disk_write_all(journal->disk, journal->file, records.ptr, records.len,
                            journal->end);
    }
    journal->end += rc == 0 ? records.len : 0;
    return rc;
}

int journal_sync(struct journal *journal)
{
    return journal->file != NULL ? journal->disk->ops->sync(journal->file) : 0;
}

int journal_read(struct journal *journal, void (*each)(void *owner, struct slice record),
                 void *owner, bool *wrapped)
{
    static const char *const suffixes[] = {OLD, ""};

    *wrapped = false;
    for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
        uint8_t *bytes;
        struct slice left;
        struct slice record;
        size_t len;
        int rc = read_file(journal, suffixes[i], &bytes, &len);

        left = slice_of(bytes, len);
        *wrapped |= i == 0 && len > 0;
        while (rc == 0 && next_record(&left, &record)) {
            each(owner, record);
        }
        free(bytes);
        if (rc < 0) {
            return rc;
        }
    }
    return 0;
}

void journal_close(struct journal *journal)
{
    if (journal->file != NULL) {
        journal->disk->ops->close(journal->file);
        journal->file = NULL;
    }
}
