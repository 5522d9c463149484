/* The format is SQLite's (www.sqlite.org/fileformat2.html, "The Write-Ahead Log"): a
 * 32-byte header, then frames of 24 bytes plus a page. A frame is valid if it has the
 * header's salts, the running checksum matches up to it, and the same holds for a commit
 * frame at or after it. */
#include "kv/sqlite/readonly_vfs.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/check.h"
#include "base/mem.h"
#include "kv/sqlite/db.h"

#define WAL_HEADER   32
#define FRAME_HEADER 24
#define FRAME_SIZE   (FRAME_HEADER + DB_PAGE_BYTES)
#define WAL_MAGIC    0x377f0682u /* bit 0: checksums use big-endian words */
#define AT_VERSIONS  18          /* offset in page 1; both bytes are 2 in WAL mode */

struct readonly_file {
    sqlite3_file base;
    struct readonly_vfs *readonly;
};

static int fail(struct err *err, int rc, const char *what)
{
    return err_set(err, rc == -ENOENT ? ERR_NOT_FOUND : ERR_IO, "%s: %s", what,
                   strerror(-rc));
}

/* ---- the WAL ---- */

static uint32_t word(const uint8_t *at, bool big_endian)
{
    return big_endian ? db_get_32(at)
                      : (uint32_t)at[3] << 24 | (uint32_t)at[2] << 16 |
                            (uint32_t)at[1] << 8 | at[0];
}

static void update_checksum(uint32_t sums[2], const uint8_t *at, size_t len,
                            bool big_endian)
{
    for (size_t i = 0; i < len; i += 8) {
        sums[0] += word(at + i, big_endian) + sums[1];
        sums[1] += word(at + i + 4, big_endian) + sums[0];
    }
}

static bool sums_match(const uint32_t sums[2], const uint8_t *at)
{
    return sums[0] == db_get_32(at) && sums[1] == db_get_32(at + 4);
}

/* Frames that no commit frame has followed yet. */
struct pending {
    uint32_t *pages;
    size_t n;
    size_t capacity;
};

static void add_pending(struct pending *pending, uint32_t page)
{
    pending->pages = array_grow(pending->pages, pending->n, &pending->capacity,
                                sizeof(*pending->pages));
    pending->pages[pending->n++] = page;
}

/* `last` is the commit frame, which gives the database's size as n_pages. */
static void commit(struct readonly_vfs *readonly, struct pending *pending, uint32_t last,
                   uint32_t n_pages)
{
    if (n_pages > readonly->n_pages) {
        readonly->frames = mem_grow(readonly->frames, (n_pages + 1) * sizeof(uint32_t));
        memset(readonly->frames + readonly->n_pages + 1, 0,
               (n_pages - readonly->n_pages) * sizeof(uint32_t));
    }
    readonly->n_pages = n_pages;
    for (size_t i = 0; i < pending->n; i++) {
        if (pending->pages[i] <= n_pages) {
            readonly->frames[pending->pages[i]] = last + 1 - (uint32_t)(pending->n - i);
        }
    }
    pending->n = 0;
}

static void read_frames(struct readonly_vfs *readonly, const uint8_t *header)
{
    bool big_endian = db_get_32(header) & 1;
    uint32_t sums[2] = {0, 0};
    uint8_t *frame = mem_alloc(FRAME_SIZE);
    struct pending pending = {0};

    bool valid;

    update_checksum(sums, header, 24, big_endian);
    valid = sums_match(sums, header + 24);
    for (uint32_t i = 1; valid; i++) {
        uint64_t at = WAL_HEADER + (uint64_t)(i - 1) * FRAME_SIZE;

        if (disk_read_all(readonly->disk, readonly->wal, frame, FRAME_SIZE, at) !=
                FRAME_SIZE ||
            memcmp(frame + 8, header + 16, 8) != 0 || db_get_32(frame) == 0) {
            break;
        }
        update_checksum(sums, frame, 8, big_endian);
        update_checksum(sums, frame + FRAME_HEADER, DB_PAGE_BYTES, big_endian);
        valid = sums_match(sums, frame + 16);
        if (valid) {
            add_pending(&pending, db_get_32(frame));
        }
        if (valid && db_get_32(frame + 4) != 0) {
            commit(readonly, &pending, i, db_get_32(frame + 4));
        }
    }
    free(pending.pages);
    free(frame);
}

static int open_wal(struct readonly_vfs *readonly, const char *path, struct err *err)
{
    char *name = mem_printf("%s-wal", path);
    uint8_t header[WAL_HEADER];
    int rc =
        readonly->disk->ops->open(readonly->disk, name, DISK_READ_ONLY, &readonly->wal);

    if (rc == -ENOENT) {
        rc = 0;
    } else if (rc < 0) {
        rc = fail(err, rc, "open its -wal");
    } else if (disk_read_all(readonly->disk, readonly->wal, header, sizeof(header), 0) ==
                   sizeof(header) &&
               (db_get_32(header) & ~1u) == WAL_MAGIC &&
               db_get_32(header + 8) == DB_PAGE_BYTES) {
        read_frames(readonly, header);
    } /* otherwise the WAL is empty */
    free(name);
    return rc;
}

/* ---- file methods ---- */

static int read_page(struct readonly_vfs *readonly, uint32_t page, uint8_t *out)
{
    uint32_t frame = page <= readonly->n_pages ? readonly->frames[page] : 0;
    uint64_t at = frame == 0
                      ? (uint64_t)(page - 1) * DB_PAGE_BYTES
                      : WAL_HEADER + (uint64_t)(frame - 1) * FRAME_SIZE + FRAME_HEADER;
    ssize_t n = disk_read_all(readonly->disk, frame == 0 ? readonly->file : readonly->wal,
                              out, DB_PAGE_BYTES, at);

    if (n < 0) {
        return SQLITE_IOERR_READ;
    }
    memset(out + n, 0, (size_t)(DB_PAGE_BYTES - n));
    if (page == 1) {
        out[AT_VERSIONS] = out[AT_VERSIONS + 1] = 1; /* hide the WAL from SQLite */
    }
    return n == DB_PAGE_BYTES ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

static int on_read(sqlite3_file *base, void *out, int len, sqlite3_int64 offset)
{
    struct readonly_vfs *readonly = ((struct readonly_file *)base)->readonly;
    uint8_t page[DB_PAGE_BYTES];
    int rc = SQLITE_OK;

    for (int done = 0; done < len && rc == SQLITE_OK;) {
        size_t within = (size_t)((offset + done) % DB_PAGE_BYTES);
        size_t n = DB_PAGE_BYTES - within;

        n = n < (size_t)(len - done) ? n : (size_t)(len - done);
        rc = read_page(readonly, (uint32_t)((offset + done) / DB_PAGE_BYTES) + 1, page);
        memcpy((uint8_t *)out + done, page + within, n);
        done += (int)n;
    }
    return rc;
}

static int on_size(sqlite3_file *base, sqlite3_int64 *out)
{
    *out =
        (sqlite3_int64)((struct readonly_file *)base)->readonly->n_pages * DB_PAGE_BYTES;
    return SQLITE_OK;
}

static int on_close(sqlite3_file *base)
{
    return SQLITE_OK;
}

static int on_write(sqlite3_file *base, const void *bytes, int len, sqlite3_int64 offset)
{
    return SQLITE_READONLY;
}

static int on_truncate(sqlite3_file *base, sqlite3_int64 size)
{
    return SQLITE_READONLY;
}

static int on_sync(sqlite3_file *base, int flags)
{
    return SQLITE_OK;
}

static int on_lock(sqlite3_file *base, int level)
{
    return SQLITE_OK;
}

static int on_check_lock(sqlite3_file *base, int *out)
{
    *out = 0;
    return SQLITE_OK;
}

static int on_control(sqlite3_file *base, int what, void *arg)
{
    return SQLITE_NOTFOUND;
}

static int on_sector(sqlite3_file *base)
{
    return DB_PAGE_BYTES;
}

static int on_characteristics(sqlite3_file *base)
{
    return SQLITE_IOCAP_IMMUTABLE;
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
    .xUnlock = on_lock,
    .xCheckReservedLock = on_check_lock,
    .xFileControl = on_control,
    .xSectorSize = on_sector,
    .xDeviceCharacteristics = on_characteristics,
};

/* ---- VFS methods ---- */

static int on_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *out, int flags,
                   int *out_flags)
{
    struct readonly_file *file = (struct readonly_file *)out;

    out->pMethods = NULL;
    if ((flags & SQLITE_OPEN_MAIN_DB) == 0) {
        return SQLITE_CANTOPEN; /* temporary data stays in memory */
    }
    *file = (struct readonly_file){{&methods}, vfs->pAppData};
    if (out_flags != NULL) {
        *out_flags = SQLITE_OPEN_READONLY;
    }
    return SQLITE_OK;
}

static int on_delete(sqlite3_vfs *vfs, const char *name, int sync_dir)
{
    return SQLITE_READONLY;
}

static int on_access(sqlite3_vfs *vfs, const char *name, int flags, int *out)
{
    *out = 0;
    return SQLITE_OK;
}

static int on_full_path(sqlite3_vfs *vfs, const char *name, int size, char *out)
{
    return (size_t)size > strlen(name) && strcpy(out, name) != NULL ? SQLITE_OK
                                                                    : SQLITE_CANTOPEN;
}

int readonly_vfs_open(struct readonly_vfs *readonly, struct disk *disk, const char *path,
                      struct err *err)
{
    const sqlite3_vfs *system_vfs = sqlite3_vfs_find(NULL);
    int64_t size;
    int rc;

    *readonly = (struct readonly_vfs){.disk = disk};
    rc = disk->ops->open(disk, path, DISK_READ_ONLY, &readonly->file);
    if (rc < 0) {
        return fail(err, rc, "open");
    }
    size = disk->ops->size(readonly->file);
    readonly->n_pages = size > 0 ? (uint32_t)(size / DB_PAGE_BYTES) : 0;
    readonly->frames = mem_zero((readonly->n_pages + 1) * sizeof(uint32_t));
    rc = open_wal(readonly, path, err);
    if (rc != 0) {
        return rc;
    }
    readonly->vfs = *system_vfs; /* for time and random numbers */
    readonly->vfs.pNext = NULL;
    readonly->vfs.zName = "kvd-readonly";
    readonly->vfs.szOsFile = sizeof(struct readonly_file);
    readonly->vfs.pAppData = readonly;
    readonly->vfs.xOpen = on_open;
    readonly->vfs.xDelete = on_delete;
    readonly->vfs.xAccess = on_access;
    readonly->vfs.xFullPathname = on_full_path;
    return sqlite3_vfs_register(&readonly->vfs, 0) == SQLITE_OK
               ? 0
               : err_set(err, ERR_IO, "SQLite refused the file system");
}

void readonly_vfs_close(struct readonly_vfs *readonly)
{
    if (readonly->vfs.zName != NULL) {
        sqlite3_vfs_unregister(&readonly->vfs);
    }
    if (readonly->file != NULL) {
        readonly->disk->ops->close(readonly->file);
    }
    if (readonly->wal != NULL) {
        readonly->disk->ops->close(readonly->wal);
    }
    free(readonly->frames);
    *readonly = (struct readonly_vfs){0};
}
