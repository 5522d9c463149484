/* A bounded on-disk journal in two files, DIR/name and DIR/name.old. When the current
 * file is full, it replaces the old one.
 *
 * Each record is preceded by its length and checksum. Disk errors are returned as a
 * negative errno, after which the same records may be appended again. A record torn by a
 * crash is truncated at the next start. One thread at a time, never the loop thread. */
#ifndef KVD_NODE_NOTES_JOURNAL_H
#define KVD_NODE_NOTES_JOURNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/env.h"

struct journal {
    struct disk *disk;
    const char *dir;
    const char *name;
    size_t file_bytes;      /* maximum size of each file */
    struct disk_file *file; /* private from here on; NULL: not open yet */
    uint64_t end;
};

#define JOURNAL_HEAD 8 /* bytes before each record */

/* Appends a record to out. Returns ERR_TOO_BIG and leaves out unchanged if it does not
 * fit. Any thread. */
int journal_put(struct buf *out, struct slice record);

/* Appends records encoded by journal_put. They must be smaller than one file. */
int journal_append(struct journal *journal, struct slice records);
int journal_sync(struct journal *journal);

/* Visits every record, oldest first. Sets *wrapped if older records were discarded. */
int journal_read(struct journal *journal, void (*each)(void *owner, struct slice record),
                 void *owner, bool *wrapped);

void journal_close(struct journal *journal);

#endif
