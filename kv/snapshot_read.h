/* A point-in-time copy of the database that is being read. */
#ifndef KVD_KV_SNAPSHOT_READ_H
#define KVD_KV_SNAPSHOT_READ_H

#include <sqlite3.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "kv/sqlite/db.h"

struct copy {
    sqlite3_file *file; /* checkpoint target; NULL if there is no copy */
    bool ended;         /* freed once no checkpoint pass is running */
    uint64_t size;
    struct disk *disk;
    sqlite3 *conn;               /* opened only to read the file */
    struct disk_file *keeping;   /* the copy's file, for checkpoint writes */
    struct disk_file *kept;      /* the copy's file, for reads */
    _Atomic(uint8_t) *is_kept;   /* per page: the old content was saved */
    _Atomic(uint64_t) read;      /* bytes copied so far */
    _Atomic(int) rc;             /* negative errno if saving a page failed */
    uint8_t page[DB_PAGE_BYTES]; /* checkpoint's buffer */
};

struct kv;

/* Finishes a copy that kv_copy_end left to a running checkpoint pass. */
void copy_step(struct kv *kv);

#endif
