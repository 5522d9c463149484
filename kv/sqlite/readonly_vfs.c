/* The formats are SQLite's (www.sqlite.org/fileformat2.html, "The Write-Ahead Log"): a
 * header of 32 bytes, then frames: 24 bytes and a page. A frame counts when it has the
 * salts of the header and the sums go on up to it, and a commit at or after it does. */
#include "kv/sqlite/readonly_vfs.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "kv/sqlite/db.h"

#define WAL_HEADER   32
#define FRAME_HEADER 24
#define FRAME_SIZE   (FRAME_HEADER + DB_PAGE_BYTES)
#define WAL_MAGIC    0x377f0682u /* the last bit: sums are of big-endian words */
#define AT_VERSIONS  18 /* in the first page: 2 and 2 for a database with a WAL */

struct still_file {
    sqlite3_file base;
    struct still *still;
};

static int fail(struct err *err, int rc, const char *what)
{
    return err_set(err, rc == -ENOENT ? ERR_NOT_FOUND : ERR_IO, "%s: %s", what,
                   strerror(-rc));
}

/* ---- the WAL ---- */

static uint32_t word(const uint8_t *at, bool is_big)
{
    return is_big ? db_get_32(at)
                  : (uint32_t)at[3] << 24 | (uint32_t)at[2] << 16 | (uint32_t)at[1] << 8 |
                        at[0];
}

static void add_up(uint32_t sums[2], const uint8_t *at, size_t len, bool is_big)
{
    for (size_t i = 0; i < len; i += 8) {
        sums[0] += word(at + i, is_big) + sums[1];
        sums[1] += word(at + i + 4, is_big) + sums[0];
    }
}

static bool sums_match(const uint32_t sums[2], const uint8_t *at)
{
    return sums[0] == db_get_32(at) && sums[1] == db_get_32(at + 4);
}

/* A frame without a commit behind it does not count yet. */
struct pending {
    uint32_t *pages;
    size_t n;
    size_t room;
};

static void note(struct pending *pending, uint32_t page)
{
    if (pending->n == pending->room) {
        pending->room = pending->room > 0 ? 2 * pending->room : 256;
        pending->pages =
            mem_grow(pending->pages, pending->room * sizeof(pending->pages[0]));
    }
    pending->pages[pending->n++] = page;
}

/* last: the frame of the commit, which says how many pages the database has then. */
static void commit(struct still *still, struct pending *pending, uint32_t last,
                   uint32_t n_pages)
{
    if (n_pages > still->n_pages) {
        still->frames = mem_grow(still->frames, (n_pages + 1) * sizeof(uint32_t));
        memset(still->frames + still->n_pages + 1, 0,
               (n_pages - still->n_pages) * sizeof(uint32_t));
    }
    still->n_pages = n_pages;
    for (size_t i = 0; i < pending->n; i++) {
        if (pending->pages[i] <= n_pages) {
            still->frames[pending->pages[i]] = last + 1 - (uint32_t)(pending->n - i);
        }
    }
    pending->n = 0;
}

static void read_frames(struct still *still, const uint8_t *header)
{
    bool is_big = db_get_32(header) & 1;
    uint32_t sums[2] = {0, 0};
    uint8_t *frame = mem_alloc(FRAME_SIZE);
    struct pending pending = {0};

    bool good;

    add_up(sums, header, 24, is_big);
    good = sums_match(sums, header + 24);
    for (uint32_t i = 1; good; i++) {
        uint64_t at = WAL_HEADER + (uint64_t)(i - 1) * FRAME_SIZE;

        if (disk_read_all(still->disk, still->wal, frame, FRAME_SIZE, at) != FRAME_SIZE ||
            memcmp(frame + 8, header + 16, 8) != 0 || db_get_32(frame) == 0) {
            break;
        }
        add_up(sums, frame, 8, is_big);
        add_up(sums, frame + FRAME_HEADER, DB_PAGE_BYTES, is_big);
        good = sums_match(sums, frame + 16);
        if (good) {
            note(&pending, db_get_32(frame));
        }
        if (good && db_get_32(frame + 4) != 0) {
            commit(still, &pending, i, db_get_32(frame + 4));
        }
    }
    free(pending.pages);
    free(frame);
}

static int open_wal(struct still *still, const char *path, struct err *err)
{
    char *name = mem_printf("%s-wal", path);
    uint8_t header[WAL_HEADER];
    int rc = still->disk->ops->open(still->disk, name, DISK_READ_ONLY, &still->wal);

    if (rc == -ENOENT) {
        rc = 0;
    } else if (rc < 0) {
        rc = fail(err, rc, "open its -wal");
    } else if (disk_read_all(still->disk, still->wal, header, sizeof(header), 0) ==
                   sizeof(header) &&
               (db_get_32(header) & ~1u) == WAL_MAGIC &&
               db_get_32(header + 8) == DB_PAGE_BYTES) {
        read_frames(still, header);
    } /* else nothing was ever written to it */
    free(name);
    return rc;
}

/* ---- a file for SQLite ---- */

static int read_page(struct still *still, uint32_t page, uint8_t *out)
{
    uint32_t frame = page <= still->n_pages ? still->frames[page] : 0;
    uint64_t at = frame == 0
                      ? (uint64_t)(page - 1) * DB_PAGE_BYTES
                      : WAL_HEADER + (uint64_t)(frame - 1) * FRAME_SIZE + FRAME_HEADER;
    ssize_t n = disk_read_all(still->disk, frame == 0 ? still->file : still->wal, out,
                              DB_PAGE_BYTES, at);

    if (n < 0) {
        return SQLITE_IOERR_READ;
    }
    memset(out + n, 0, (size_t)(DB_PAGE_BYTES - n));
    if (page == 1) {
        out[AT_VERSIONS] = out[AT_VERSIONS + 1] = 1; /* there is no WAL for SQLite */
    }
    return n == DB_PAGE_BYTES ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

static int on_read(sqlite3_file *base, void *out, int len, sqlite3_int64 offset)
{
    struct still *still = ((struct still_file *)base)->still;
    uint8_t page[DB_PAGE_BYTES];
    int rc = SQLITE_OK;

    for (int done = 0; done < len && rc == SQLITE_OK;) {
        size_t within = (size_t)((offset + done) % DB_PAGE_BYTES);
        size_t n = DB_PAGE_BYTES - within;

        n = n < (size_t)(len - done) ? n : (size_t)(len - done);
        rc = read_page(still, (uint32_t)((offset + done) / DB_PAGE_BYTES) + 1, page);
        memcpy((uint8_t *)out + done, page + within, n);
        done += (int)n;
    }
    return rc;
}

static int on_size(sqlite3_file *base, sqlite3_int64 *out)
{
    *out = (sqlite3_int64)((struct still_file *)base)->still->n_pages * DB_PAGE_BYTES;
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

static int on_nature(sqlite3_file *base)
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
    .xDeviceCharacteristics = on_nature,
};

/* ---- the file system ---- */

static int on_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *out, int flags,
                   int *out_flags)
{
    struct still_file *file = (struct still_file *)out;

    out->pMethods = NULL;
    if ((flags & SQLITE_OPEN_MAIN_DB) == 0) {
        return SQLITE_CANTOPEN; /* what is temporary stays in memory */
    }
    *file = (struct still_file){{&methods}, vfs->pAppData};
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

int still_open(struct still *still, struct disk *disk, const char *path, struct err *err)
{
    const sqlite3_vfs *usual = sqlite3_vfs_find(NULL);
    int64_t size;
    int rc;

    *still = (struct still){.disk = disk};
    rc = disk->ops->open(disk, path, DISK_READ_ONLY, &still->file);
    if (rc < 0) {
        return fail(err, rc, "open");
    }
    size = disk->ops->size(still->file);
    still->n_pages = size > 0 ? (uint32_t)(size / DB_PAGE_BYTES) : 0;
    still->frames = mem_zero((still->n_pages + 1) * sizeof(uint32_t));
    rc = open_wal(still, path, err);
    if (rc != 0) {
        return rc;
    }
    still->vfs = *usual; /* for time and random numbers */
    still->vfs.pNext = NULL;
    still->vfs.zName = "kvd-still";
    still->vfs.szOsFile = sizeof(struct still_file);
    still->vfs.pAppData = still;
    still->vfs.xOpen = on_open;
    still->vfs.xDelete = on_delete;
    still->vfs.xAccess = on_access;
    still->vfs.xFullPathname = on_full_path;
    return sqlite3_vfs_register(&still->vfs, 0) == SQLITE_OK
               ? 0
               : err_set(err, ERR_IO, "SQLite refused the file system");
}

void still_close(struct still *still)
{
    if (still->vfs.zName != NULL) {
        sqlite3_vfs_unregister(&still->vfs);
    }
    if (still->file != NULL) {
        still->disk->ops->close(still->file);
    }
    if (still->wal != NULL) {
        still->disk->ops->close(still->wal);
    }
    free(still->frames);
    *still = (struct still){0};
}
