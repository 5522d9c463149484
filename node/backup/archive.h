/* A file of archived Raft log entries:
 *
 *     ARCHIVE_ABOUT_SIZE bytes of text that identify the member and the entries,
 *       ending with the little-endian CRC-32C of the rest
 *     the entries, each a log record (raftlog/disk/record.h) with its CRC-32C
 *
 * The file is read sequentially, so it can come from a pipe. */
#ifndef KVD_NODE_BACKUP_ARCHIVE_H
#define KVD_NODE_BACKUP_ARCHIVE_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "raftlog/raftlog.h"

#define ARCHIVE_ABOUT_SIZE 512

struct archive_about {
    uint64_t cluster;
    uint64_t member;
    uint64_t first; /* index of the first entry */
    uint64_t last;
    int64_t revision; /* of the store after the last entry */
    uint64_t hash;    /* state hash at that point; 0: unknown */
};

void archive_about_write(const struct archive_about *about,
                         uint8_t out[ARCHIVE_ABOUT_SIZE]);

/* Appends an entry. ERR_TOO_BIG: out is full. */
int archive_add(struct buf *out, const struct raftlog_entry *entry);

/* The progress of the member being archived. */
struct archive_mark {
    uint64_t index; /* applied */
    int64_t revision;
    uint64_t hash; /* of its state */
};

struct archive_reader {
    struct archive_about about;
    const char *path; /* for messages */
    int fd;           /* private from here on */
    uint64_t next;
    uint64_t offset;
    struct buf in;
    size_t taken; /* bytes used by the last entry returned */
};

/* Reads from fd, which the caller keeps. Returns ERR_INVALID, with path and offset, if
 * the input is not an archive or is damaged; or ERR_IO. Always call archive_reader_close
 * afterward. */
int archive_reader_open(struct archive_reader *reader, int fd, const char *path,
                        struct err *err);

/* Returns 1 with the next entry, borrowed until the next call; 0 at the end; or an error
 * as archive_reader_open does. */
int archive_reader_next(struct archive_reader *reader, struct raftlog_entry *out,
                        struct err *err);
void archive_reader_close(struct archive_reader *reader);

#endif
