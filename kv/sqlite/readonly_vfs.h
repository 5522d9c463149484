/* A SQLite VFS that reads a closed database as of its last commit without modifying any
 * file. SQLite itself would checkpoint the WAL or create files next to the database.
 *
 * readonly_vfs_open finds the pages that have a newer version in the WAL, and each read
 * returns a page's newest version. Fails on a read error. */
#ifndef KVD_KV_SQLITE_READONLY_VFS_H
#define KVD_KV_SQLITE_READONLY_VFS_H

#include <sqlite3.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"

struct readonly_vfs {
    sqlite3_vfs vfs; /* all fields are private */
    struct disk *disk;
    struct disk_file *file;
    struct disk_file *wal; /* NULL if there is no WAL */
    uint32_t *frames;      /* by page: its newest WAL frame, from 1; 0 if none */
    uint32_t n_pages;
};

/* Registers the VFS under the name in vfs.zName, for one database at a time. */
int readonly_vfs_open(struct readonly_vfs *readonly, struct disk *disk, const char *path,
                      struct err *err);

/* Call after the connection was closed. Accepts a zeroed VFS. */
void readonly_vfs_close(struct readonly_vfs *readonly);

#endif
