#include "node/backup/archive.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/crc.h"
#include "base/limits.h"
#include "raftlog/disk/record.h"

#define FORMAT     "kvd-archive 1\n"
#define SALT       0x6b766461 /* initial value of each record's CRC */
#define READ_BYTES (256 * KIB)
#define CRC_SIZE   sizeof(uint32_t)

/* ---- the header ---- */

void archive_about_write(const struct archive_about *about,
                         uint8_t out[ARCHIVE_ABOUT_SIZE])
{
    uint32_t crc;

    memset(out, 0, ARCHIVE_ABOUT_SIZE);
    snprintf((char *)out, ARCHIVE_ABOUT_SIZE - CRC_SIZE,
             FORMAT "cluster %016" PRIx64 "\nmember %016" PRIx64 "\nfirst %" PRIu64
                    "\nlast %" PRIu64 "\nrevision %" PRId64 "\nhash %016" PRIx64 "\n",
             about->cluster, about->member, about->first, about->last, about->revision,
             about->hash);
    crc = htole32(crc32c(0, out, ARCHIVE_ABOUT_SIZE - CRC_SIZE));
    memcpy(out + ARCHIVE_ABOUT_SIZE - CRC_SIZE, &crc, CRC_SIZE);
}

static int read_about(struct archive_reader *reader, const uint8_t *bytes,
                      struct err *err)
{
    struct archive_about *about = &reader->about;
    char text[ARCHIVE_ABOUT_SIZE + 1] = {0};
    uint8_t expected[ARCHIVE_ABOUT_SIZE];

    memcpy(text, bytes, ARCHIVE_ABOUT_SIZE);
    if (strncmp(text, "kvd-archive ", 12) != 0) {
        return err_set(
            err, ERR_INVALID,
            "%s is not a kvd log archive (detected at offset 0); if it was written "
            "through a command such as age -r, pass the reverse command with --pipe",
            reader->path);
    }
    if (strncmp(text, FORMAT, strlen(FORMAT)) != 0) {
        return err_set(err, ERR_INVALID,
                       "%s was written by a newer kvd (detected at offset 0): use that "
                       "version's kvctl",
                       reader->path);
    }
    if (sscanf(text + strlen(FORMAT),
               "cluster %" SCNx64 " member %" SCNx64 " first %" SCNu64 " last %" SCNu64
               " revision %" SCNd64 " hash %" SCNx64,
               &about->cluster, &about->member, &about->first, &about->last,
               &about->revision, &about->hash) == 6) {
        archive_about_write(about, expected);
        if (memcmp(expected, bytes, ARCHIVE_ABOUT_SIZE) == 0 && about->first > 0 &&
            about->last >= about->first) {
            return 0;
        }
    }
    return err_set(err, ERR_INVALID, "%s is damaged between offsets 0 and %d",
                   reader->path, ARCHIVE_ABOUT_SIZE);
}

/* ---- entries ---- */

int archive_add(struct buf *out, const struct raftlog_entry *entry)
{
    size_t size = record_size(entry->payload.len);
    uint8_t *at = buf_reserve(out, size);

    if (at == NULL) {
        return ERR_TOO_BIG;
    }
    record_encode(at, entry, 0, SALT);
    buf_commit(out, size);
    return 0;
}

/* Reads until at least len bytes are buffered. */
static int fill(struct archive_reader *reader, size_t len, struct err *err)
{
    while (buf_len(&reader->in) < len) {
        uint8_t *at = buf_reserve(&reader->in, READ_BYTES);
        ssize_t n = read(reader->fd, at, READ_BYTES);

        if (n < 0 && errno != EINTR) {
            return err_set(err, ERR_IO, "%s: read: %s", reader->path, strerror(errno));
        }
        if (n == 0) {
            return err_set(err, ERR_INVALID, "%s is truncated at offset %" PRIu64,
                           reader->path, reader->offset + buf_len(&reader->in));
        }
        buf_commit(&reader->in, n > 0 ? (size_t)n : 0);
    }
    return 0;
}

int archive_reader_open(struct archive_reader *reader, int fd, const char *path,
                        struct err *err)
{
    int rc;

    *reader = (struct archive_reader){
        .path = path,
        .fd = fd,
        .in = BUF_INIT(LIMIT_ENTRY_BYTES + MIB),
    };
    rc = fill(reader, ARCHIVE_ABOUT_SIZE, err);
    if (rc == 0) {
        rc = read_about(reader, buf_slice(&reader->in).ptr, err);
    }
    reader->taken = ARCHIVE_ABOUT_SIZE;
    reader->next = reader->about.first;
    return rc;
}

static int damaged(const struct archive_reader *reader, struct err *err)
{
    return err_set(err, ERR_INVALID,
                   "%s is damaged at offset %" PRIu64 ", in entry %" PRIu64, reader->path,
                   reader->offset, reader->next);
}

int archive_reader_next(struct archive_reader *reader, struct raftlog_entry *out,
                        struct err *err)
{
    struct slice bytes;
    uint32_t place;
    size_t size;
    int rc;

    buf_consume(&reader->in, reader->taken);
    reader->offset += reader->taken;
    reader->taken = 0;
    if (reader->next > reader->about.last) {
        return 0;
    }
    rc = fill(reader, RECORD_HEADER_SIZE, err);
    if (rc != 0) {
        return rc;
    }
    size = record_claimed_len(buf_slice(&reader->in).ptr);
    if (size > LIMIT_ENTRY_BYTES) {
        return damaged(reader, err);
    }
    rc = fill(reader, record_size(size), err);
    if (rc != 0) {
        return rc;
    }
    bytes = buf_slice(&reader->in);
    if (!record_decode(bytes.ptr, bytes.len, SALT, out, &place) ||
        out->index != reader->next) {
        return damaged(reader, err);
    }
    reader->taken = record_size(size);
    reader->next++;
    return 1;
}

void archive_reader_close(struct archive_reader *reader)
{
    buf_close(&reader->in);
    *reader = (struct archive_reader){0};
}
