/* Free pages in the database file become holes.
 *
 * A complete checkpoint has left the current state in the file, synced, and no reader has
 * an older one. The list of free pages is read from the file; where many follow each
 * other, their blocks are given back. This is safe by SQLite's documented file format:
 * leaf pages of the freelist hold no information (www.sqlite.org/fileformat2.html, "The
 * Freelist"). Pages that SQLite uses again get new blocks.
 *
 * On a file system without holes nothing is done. A list that contradicts itself is left
 * to the checks of the database. An error of the disk is the caller's. */
#include "kv/sqlite/holes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "kv/sqlite/db.h"

#define FREE_BYTES_MIN ((int64_t)64 << 20) /* worth making holes of, ... */
#define FREE_SHARE     4                   /* ... and such a part of the file */
#define RUN_PAGES      16 /* in a row, so that the file stays in few pieces */

#define FIRST_TRUNK 32 /* offsets in the header of the file */
#define N_FREE      36
#define TRUNK_NEXT  0 /* and in a trunk page of the list */
#define TRUNK_N     4
#define TRUNK_LEAF  8
#define TRUNK_MAX   ((DB_PAGE_BYTES - TRUNK_LEAF) / 4)

void holes_init(struct holes *holes, struct disk *disk, struct disk_file *file)
{
    *holes = (struct holes){.disk = disk, .file = file};
}

bool holes_due(struct holes *holes, int64_t n_pages, int64_t n_free, bool asked)
{
    int64_t least = i64_max(FREE_BYTES_MIN / DB_PAGE_BYTES, n_pages / FREE_SHARE);

    holes->free_least = i64_min(holes->free_least, n_free);
    if (holes->unknown || (!asked && n_free - holes->free_least < least)) {
        return false;
    }
    holes->free_least = n_free;
    return true;
}

/* ---- the list of free pages ---- */

static bool read_page(struct holes *holes, uint32_t page, uint8_t *bytes)
{
    return disk_read_all(holes->disk, holes->file, bytes, DB_PAGE_BYTES,
                         (uint64_t)(page - 1) * DB_PAGE_BYTES) == DB_PAGE_BYTES;
}

/* Marks the free pages that hold nothing; those that hold the list do not count. False:
 * the list is not one. */
static bool mark_free(struct holes *holes, uint32_t n_pages, uint8_t *is_free)
{
    uint8_t page[DB_PAGE_BYTES];
    uint32_t trunk;
    uint32_t left;

    if (!read_page(holes, 1, page)) {
        return false;
    }
    trunk = db_get_32(page + FIRST_TRUNK);
    left = db_get_32(page + N_FREE);
    while (trunk != 0) {
        uint32_t n;

        if (trunk > n_pages || left == 0 || !read_page(holes, trunk, page)) {
            return false;
        }
        n = db_get_32(page + TRUNK_N);
        if (n > TRUNK_MAX || n >= left) {
            return false;
        }
        for (uint32_t i = 0; i < n; i++) {
            uint32_t leaf = db_get_32(page + TRUNK_LEAF + 4 * (size_t)i);

            if (leaf < 2 || leaf > n_pages) {
                return false;
            }
            is_free[leaf] = 1;
        }
        left -= n + 1;
        trunk = db_get_32(page + TRUNK_NEXT);
    }
    return left == 0;
}

static int punch(struct holes *holes, const uint8_t *is_free, uint32_t n_pages)
{
    int rc = 0;

    for (uint32_t page = 2; page <= n_pages && rc == 0; page++) {
        uint32_t first = page;

        while (page <= n_pages && is_free[page]) {
            page++;
        }
        if (page - first >= RUN_PAGES) {
            rc = holes->disk->ops->punch(holes->file,
                                         (uint64_t)(first - 1) * DB_PAGE_BYTES,
                                         (uint64_t)(page - first) * DB_PAGE_BYTES);
        }
    }
    return rc;
}

int holes_make(struct holes *holes)
{
    int64_t size = holes->disk->ops->size(holes->file);
    uint32_t n_pages = size > 0 ? (uint32_t)(size / DB_PAGE_BYTES) : 0;
    uint8_t *is_free = mem_zero((size_t)n_pages + 1);
    int rc = 0;

    if (n_pages > 0 && mark_free(holes, n_pages, is_free)) {
        rc = punch(holes, is_free, n_pages);
    }
    free(is_free);
    if (rc == -EOPNOTSUPP || rc == -ENOSPC) {
        holes->unknown = rc == -EOPNOTSUPP;
        return 0;
    }
    return rc;
}
