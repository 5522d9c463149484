/* Only frames that commit nothing are held back. The header of a commit frame, like every
 * other operation on the file, writes them first and reports their error. So all frames
 * of a transaction are in the file before SQLite makes it visible. Writes keep their
 * order, so the file ends up as it would without the buffer, also after a rollback.
 *
 * Frame format: sqlite.org/fileformat.html, "WAL File Format". */
#include "kv/sqlite/wal_buffer.h"

#include <pthread.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <string.h>

#include "base/buf.h"
#include "base/check.h"
#include "kv/sqlite/db.h"

/* A reader in another process would hold up checkpoints, and its checkpoint would change
 * the file under a copy. This VFS locks the file from the first read until our last
 * connection closes, and keeps the WAL index on the heap. The lock is a POSIX lock:
 * closing any descriptor of the file in this process drops it. */
#define BASE_VFS "unix-excl"

#define FRAME_HEADER 24
#define AT_COMMIT    4     /* in that header: 0, or the database size after a commit */
#define WRITE_MAX    65536 /* the largest page, so that any VFS accepts it */

/* The file of the base VFS follows it. */
struct wal_file {
    sqlite3_file base;
    struct buf held;
    sqlite3_int64 offset; /* of that */
    bool awaits_page;     /* the header of a held frame came last */
};

static sqlite3_vfs vfs;
static sqlite3_vfs *base_vfs;

static sqlite3_file *real(sqlite3_file *file)
{
    return (sqlite3_file *)((struct wal_file *)file + 1);
}

static int flush(sqlite3_file *file)
{
    struct wal_file *wal = (struct wal_file *)file;
    struct slice held = buf_slice(&wal->held);

    buf_clear(&wal->held);
    wal->awaits_page = false;
    return held.len == 0 ? SQLITE_OK
                         : real(file)->pMethods->xWrite(real(file), held.ptr,
                                                        (int)held.len, wal->offset);
}

static int on_write(sqlite3_file *file, const void *bytes, int len, sqlite3_int64 offset)
{
    struct wal_file *wal = (struct wal_file *)file;
    size_t held = buf_len(&wal->held);
    bool follows = offset == wal->offset + (sqlite3_int64)held;
    bool is_header =
        len == FRAME_HEADER && db_get_32((const uint8_t *)bytes + AT_COMMIT) == 0;
    bool holds = is_header || (wal->awaits_page && follows && len == DB_PAGE_BYTES);
    int rc = SQLITE_OK;

    if (!holds || !follows || held + (size_t)len > WRITE_MAX) {
        rc = flush(file);
        wal->offset = offset;
    }
    if (rc != SQLITE_OK) {
        return rc;
    }
    if (!holds) {
        return real(file)->pMethods->xWrite(real(file), bytes, len, offset);
    }
    wal->awaits_page = is_header;
    CHECK(buf_append(&wal->held, bytes, (size_t)len) == 0);
    return SQLITE_OK;
}

static int on_read(sqlite3_file *file, void *out, int len, sqlite3_int64 offset)
{
    int rc = flush(file);

    return rc != SQLITE_OK ? rc
                           : real(file)->pMethods->xRead(real(file), out, len, offset);
}

static int on_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    int rc = flush(file);

    return rc != SQLITE_OK ? rc : real(file)->pMethods->xTruncate(real(file), size);
}

static int on_sync(sqlite3_file *file, int flags)
{
    int rc = flush(file);

    return rc != SQLITE_OK ? rc : real(file)->pMethods->xSync(real(file), flags);
}

static int on_size(sqlite3_file *file, sqlite3_int64 *out)
{
    int rc = flush(file);

    return rc != SQLITE_OK ? rc : real(file)->pMethods->xFileSize(real(file), out);
}

/* What is still held was never committed. */
static int on_close(sqlite3_file *file)
{
    buf_close(&((struct wal_file *)file)->held);
    return real(file)->pMethods->xClose(real(file));
}

static int on_lock(sqlite3_file *file, int level)
{
    return real(file)->pMethods->xLock(real(file), level);
}

static int on_unlock(sqlite3_file *file, int level)
{
    return real(file)->pMethods->xUnlock(real(file), level);
}

static int on_check_lock(sqlite3_file *file, int *out)
{
    return real(file)->pMethods->xCheckReservedLock(real(file), out);
}

static int on_control(sqlite3_file *file, int what, void *argument)
{
    return real(file)->pMethods->xFileControl(real(file), what, argument);
}

static int on_sector(sqlite3_file *file)
{
    return real(file)->pMethods->xSectorSize(real(file));
}

static int on_nature(sqlite3_file *file)
{
    return real(file)->pMethods->xDeviceCharacteristics(real(file));
}

static const sqlite3_io_methods methods = {
    .iVersion = 1,
    .xClose = on_close,
    .xRead = on_read,
    .xWrite = on_write,
    .xTruncate = on_truncate,
    .xSync = on_sync,
    .xFileSize = on_size,
    .xLock = on_lock,
    .xUnlock = on_unlock,
    .xCheckReservedLock = on_check_lock,
    .xFileControl = on_control,
    .xSectorSize = on_sector,
    .xDeviceCharacteristics = on_nature,
};

static int on_open(sqlite3_vfs *own, const char *name, sqlite3_file *file, int flags,
                   int *out_flags)
{
    struct wal_file *wal = (struct wal_file *)file;
    int rc;

    if ((flags & SQLITE_OPEN_WAL) == 0) {
        return base_vfs->xOpen(base_vfs, name, file, flags, out_flags);
    }
    *wal = (struct wal_file){.held = BUF_INIT(WRITE_MAX)};
    rc = base_vfs->xOpen(base_vfs, name, real(file), flags, out_flags);
    wal->base.pMethods = real(file)->pMethods != NULL ? &methods : NULL;
    return rc;
}

static void register_vfs(void)
{
    base_vfs = sqlite3_vfs_find(BASE_VFS);
    CHECK(base_vfs != NULL);
    vfs = *base_vfs;
    vfs.pNext = NULL;
    vfs.zName = "kvd-wal-buffer";
    vfs.szOsFile += (int)sizeof(struct wal_file);
    vfs.xOpen = on_open;
    CHECK(sqlite3_vfs_register(&vfs, 0) == SQLITE_OK);
}

const char *wal_buffer_vfs(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, register_vfs);
    return vfs.zName;
}
