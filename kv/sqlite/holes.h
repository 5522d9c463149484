/* Room that the database file does not need goes back to the file system while it is in
 * use: as holes, so that the file keeps its length and SQLite sees no difference. */
#ifndef KVD_KV_SQLITE_HOLES_H
#define KVD_KV_SQLITE_HOLES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"

struct holes {
    struct disk *disk; /* private, as all below */
    struct disk_file *file;
    int64_t free_least; /* free pages at least, since holes were made last */
    bool unknown;       /* to this file system */
};

/* file: the database, which SQLite has open, too. */
void holes_init(struct holes *holes, struct disk *disk, struct disk_file *file);

/* Whether it is worth while: of so many pages in all, n_free are free. asked: whatever
 * there is to gain. */
bool holes_due(struct holes *holes, int64_t n_pages, int64_t n_free, bool asked);

/* On the writer's thread, right after a complete checkpoint. 0 or a negative errno. */
int holes_make(struct holes *holes);

#endif
