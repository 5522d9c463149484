/* A database that no process has open, as its last commit left it, without touching a
 * file: SQLite would fold the WAL into it, or make files beside it.
 *
 * Happy path: still_open finds which pages have a newer version in the WAL; SQLite reads
 * through a file system of our own, which takes each page from where it is newest. What
 * can fail: reading; a WAL that is not one. */
#ifndef KVD_KV_SQLITE_READONLY_VFS_H
#define KVD_KV_SQLITE_READONLY_VFS_H

#include <sqlite3.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"

struct still {
    sqlite3_vfs vfs; /* private, as all below */
    struct disk *disk;
    struct disk_file *file;
    struct disk_file *wal; /* NULL: there is none */
    uint32_t *frames;      /* of each page, counted from 1: its newest one in the WAL */
    uint32_t n_pages;
};

/* Registers the file system under the name still->vfs.zName, for one database at a time.
 */
int still_open(struct still *still, struct disk *disk, const char *path, struct err *err);

/* After the connection was closed; safe on a zeroed one. */
void still_close(struct still *still);

#endif
