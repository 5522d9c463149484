/* The storage thread's side of a rewrite (kv/rewrite.h): blocking calls of SQLite, made
 * after each task of the writer. */
#ifndef KVD_KV_SQLITE_DB_REWRITE_H
#define KVD_KV_SQLITE_DB_REWRITE_H

#include <stdbool.h>
#include <stdint.h>

#include "kv/rewrite.h"
#include "kv/sqlite/db_writer.h"

/* All that is open of one database. */
struct db_files {
    char *path;
    struct disk_file *file;
    struct db writer;
    struct db reader;     /* for the event loop */
    struct db prefetcher; /* see cold.h */
};

struct db_rewrite {
    struct env *env;
    struct kv_rewrite how;
    struct db_files spare;   /* the new database; after the switch, the old one */
    int64_t seq;             /* the history is copied up to this row */
    uint64_t n_rows;         /* in the new history */
    struct row_space copied; /* including rows that were removed afterwards */
    int64_t flushed_bytes;   /* of the new file */

    /* Results. */
    bool switched;     /* the writer uses the new database */
    bool is_uncertain; /* either database may be the live one after a crash */
    struct err err;    /* the rewrite cannot continue */
};

/* Repeats the removals of the task, which the writer has just committed, and copies about
 * this many bytes of rows. Switches if no row is left and may_switch allows it. */
void db_rewrite_step(struct db_rewrite *rewrite, struct db_writer *writer,
                     const struct db_writer_task *task, int64_t bytes, bool may_switch);

/* Closes and removes the spare database. On any thread. */
void db_rewrite_close(struct db_rewrite *rewrite);

#endif
