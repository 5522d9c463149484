/* Reads a running member's Raft log from another process: in order, and only entries that
 * the member has reported as committed and on disk.
 *
 * Such entries stay in place until their segment is deleted; only later entries can be
 * truncated and rewritten. Nothing is therefore read before the member reports its
 * progress, and nothing is cached from one report to the next. */
#ifndef KVD_RAFTLOG_FOLLOW_H
#define KVD_RAFTLOG_FOLLOW_H

#include <stdint.h>

#include "base/env.h"
#include "base/err.h"
#include "raftlog/raftlog.h"

struct raftlog_follow {
    uint64_t next;     /* index of the next entry */
    uint64_t until;    /* private from here on; last readable index */
    struct disk *disk; /* NULL when closed */
    char *dir;
    struct disk_file *file; /* current segment, or NULL */
    char *path;
    uint32_t salt;
    uint64_t offset; /* file offset of the next record */
    uint8_t *bytes;  /* buffered file contents, starting at `from` */
    uint64_t from;
    size_t len;
    size_t capacity;
};

/* data_dir is the member's data directory. */
void raftlog_follow_open(struct raftlog_follow *follow, struct disk *disk,
                         const char *data_dir, uint64_t next);

/* Declares that all entries up to this index are committed and on disk. */
void raftlog_follow_until(struct raftlog_follow *follow, uint64_t until);

/* Returns 1 with the next entry, borrowed until the next call; 0 once all entries up to
 * `until` were returned; ERR_NOT_FOUND if the log lacks the next entry; or ERR_IO. */
int raftlog_follow_next(struct raftlog_follow *follow, struct raftlog_entry *out,
                        struct err *err);

/* Accepts a zeroed reader. */
void raftlog_follow_close(struct raftlog_follow *follow);

#endif
