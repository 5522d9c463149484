/* Reads a snapshot for another member: a point-in-time copy of the database file.
 *
 * kv_copy_begin waits until the SQLite WAL is fully checkpointed. From then on only
 * checkpoints modify the file, and their writes pass through this module: before a page
 * that the copy has not yet read is overwritten, the old page is saved at its offset in
 * the copy's file. Neither side waits for the other, and the WAL stays short. is_kept is
 * set before the page is overwritten and checked after the page is read.
 *
 * The file is read through a dedicated SQLite connection, because closing a descriptor of
 * our own would drop SQLite's locks. A read error or a lack of disk space for saved pages
 * fails the copy, never the checkpoint. */
#include "kv/snapshot_read.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "kv/kv_private.h"
#include "kv/sqlite/history.h"
#include "kv/sqlite/pace.h"

#define READ_MAX (1 << 30) /* SQLite counts in int */

/* ---- before a page is overwritten, on the work lane ---- */

static int keep_page(struct copy *copy, uint64_t offset)
{
    int rc = copy->file->pMethods->xRead(copy->file, copy->page, DB_PAGE_BYTES,
                                         (sqlite3_int64)offset);

    return rc != SQLITE_OK ? -EIO
                           : disk_write_all(copy->disk, copy->keeping, copy->page,
                                            DB_PAGE_BYTES, offset);
}

static void keep_pages(void *owner, uint64_t offset, size_t len)
{
    struct copy *copy = owner;
    uint64_t end = offset + len;
    uint64_t page = offset / DB_PAGE_BYTES;

    for (; page * DB_PAGE_BYTES < end && page * DB_PAGE_BYTES < copy->size; page++) {
        if (page * DB_PAGE_BYTES >= copy->read && !copy->is_kept[page] && copy->rc == 0) {
            copy->rc = keep_page(copy, page * DB_PAGE_BYTES);
            copy->is_kept[page] = 1;
        }
    }
}

/* ---- life ---- */

static int open_files(struct copy *copy, struct kv *kv, const char *path)
{
    struct disk *disk = kv->env->disk;
    struct db db;
    int rc = disk->ops->open(disk, path, DISK_CREATE, &copy->keeping);

    if (rc == 0) {
        rc = disk->ops->open(disk, path, DISK_READ_ONLY, &copy->kept);
    }
    if (rc == 0) {
        rc = db_open(&db, kv->path, disk->sqlite_vfs, NULL) == 0 ? 0 : -EIO;
        copy->conn = db.conn;
    }
    return rc;
}

static void copy_free(struct kv *kv)
{
    struct copy *copy = &kv->copy;

    pace_set_before(kv->checkpoint.pace, NULL, NULL);
    sqlite3_close_v2(copy->conn);
    if (copy->keeping != NULL) {
        copy->disk->ops->close(copy->keeping);
    }
    if (copy->kept != NULL) {
        copy->disk->ops->close(copy->kept);
    }
    free(copy->is_kept);
    *copy = (struct copy){0};
}

void copy_step(struct kv *kv)
{
    if (kv->copy.ended && !checkpoint_is_busy(kv)) {
        copy_free(kv);
    }
}

bool kv_copy_begin(struct kv *kv, const char *path, struct kv_copy *out)
{
    struct copy *copy = &kv->copy;
    struct kv_stats stats;

    CHECK(!kv->in_batch);
    copy_step(kv);
    if (copy->file != NULL || kv->dead) {
        return false;
    }
    history_unpin(kv);
    if (!checkpoint_all(kv)) {
        return false;
    }
    kv_get_stats(kv, &stats);
    *copy = (struct copy){
        .file = kv->checkpoint.file,
        .size = (uint64_t)stats.db_bytes,
        .disk = kv->env->disk,
        .is_kept = mem_zero((size_t)stats.db_bytes / DB_PAGE_BYTES),
    };
    copy->rc = open_files(copy, kv, path);
    pace_set_before(kv->checkpoint.pace, keep_pages, copy);
    *out = (struct kv_copy){
        .index = kv->committed,
        .term = kv->meta.applied_term,
        .hash = kv_state_hash(kv),
        .size = copy->size,
        .revision = kv->meta.revision,
        .keys = stats.keys,
    };
    return true;
}

/* ---- reading, on the bulk lane ---- */

static int copy_error(const struct copy *copy, struct err *err)
{
    int rc = copy->rc;

    return err_set(err, rc == -ENOSPC || rc == -EDQUOT ? ERR_FULL : ERR_IO,
                   "preserve database pages before a checkpoint overwrites them: %s",
                   strerror(-rc));
}

/* Pages that may have been overwritten while they were read are in the copy's file. */
static int take_kept(struct copy *copy, uint64_t offset, uint8_t *bytes, size_t len)
{
    for (uint64_t at = offset; at < offset + len; at += DB_PAGE_BYTES) {
        ssize_t n;

        if (!copy->is_kept[at / DB_PAGE_BYTES]) {
            continue;
        }
        n = disk_read_all(copy->disk, copy->kept, bytes + (at - offset), DB_PAGE_BYTES,
                          at);
        if (n != DB_PAGE_BYTES) {
            return n < 0 ? (int)n : -EIO;
        }
    }
    return 0;
}

int kv_copy_read(struct kv *kv, uint64_t offset, void *bytes, size_t len, struct err *err)
{
    struct copy *copy = &kv->copy;
    sqlite3_file *file = NULL;
    int rc;

    CHECK(copy->file != NULL && offset == copy->read);
    CHECK(len <= READ_MAX && len <= copy->size - offset && len % DB_PAGE_BYTES == 0);
    if (copy->rc != 0) {
        return copy_error(copy, err);
    }
    CHECK(sqlite3_file_control(copy->conn, "main", SQLITE_FCNTL_FILE_POINTER, &file) ==
          SQLITE_OK);
    rc = file->pMethods->xRead(file, bytes, (int)len, (sqlite3_int64)offset);
    if (rc != SQLITE_OK) {
        return err_set(err, ERR_IO, "read %zu bytes at %" PRIu64 " of the database: %s",
                       len, offset,
                       rc == SQLITE_IOERR_SHORT_READ ? "unexpected end of file"
                                                     : sqlite3_errstr(rc));
    }
    rc = take_kept(copy, offset, bytes, len);
    if (rc != 0) {
        copy->rc = rc;
    }
    if (copy->rc != 0) {
        return copy_error(copy, err);
    }
    copy->read = offset + len;
    return 0;
}

void kv_copy_end(struct kv *kv)
{
    CHECK(kv->copy.file != NULL && !kv->copy.ended);
    kv->copy.ended = true;
    copy_step(kv);
}
