/* The only connection that changes the database, and the work done with it: ordinary
 * blocking calls of SQLite. It belongs to one thread at a time and shares nothing with
 * the event loop but the task. */
#ifndef KVD_KV_SQLITE_DB_WRITER_H
#define KVD_KV_SQLITE_DB_WRITER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "kv/sqlite/tail.h"

/* A superseded row that compaction removes. */
struct db_writer_removal {
    int64_t seq;
    int64_t bytes; /* result: of its value; -1: it was removed before a restart */
    uint64_t hash; /* result */
};

/* What the files hold. */
struct db_writer_state {
    struct tail_point stored;       /* as of the last transaction */
    struct tail_point checkpointed; /* in the database file, if file_is_whole */
    bool file_is_whole;             /* the last checkpoint was complete */
    int64_t wal_frames;             /* written since the last complete checkpoint */
    int64_t pages;
    int64_t free_pages;
    int64_t file_bytes;
    int64_t hole_bytes;     /* in a file that kvd 0.3.0 made sparse */
    int64_t settings_bytes; /* rows of members, users and roles */
    uint64_t n_checkpoints;
};

/* Done in this order; the batch and the removals are one transaction. */
struct db_writer_task {
    const struct tail_batch *batch; /* or NULL */
    struct db_writer_removal *removals;
    size_t n_removals;
    int64_t removal_bytes;     /* removals end after values of this size */
    int64_t compact_seq;       /* stored if all removals are done; -1: unchanged */
    bool syncs;                /* make all transactions survive a power cut */
    int64_t checkpoint_frames; /* checkpoint if the WAL has this many; -1: never */
    bool truncates_wal;        /* in that checkpoint, even if it is short */
    unsigned plants;

    /* Results. */
    bool committed; /* the transaction, and the sync */
    size_t n_removed;
    uint64_t commit_ns;
    bool checkpoint_failed; /* for lack of space or because of a reader */
    struct err err;         /* ERR_FULL: nothing was changed; other errors are fatal */
};

struct db_writer {
    struct env *env;
    const char *path;
    struct db db;
    struct disk_file *file; /* the database file, for its size */
    struct db_writer_state state;
};

/* Takes the connection; path and file are borrowed. */
void db_writer_open(struct db_writer *writer, struct env *env, const char *path,
                    struct db *db, struct disk_file *file,
                    const struct tail_point *stored);

void db_writer_run(struct db_writer *writer, struct db_writer_task *task);

/* Continues in a synced database with the same rows and an empty WAL. Exchanges the
 * connection; path and file are borrowed. */
void db_writer_switch(struct db_writer *writer, const char *path, struct db *db,
                      struct disk_file *file);

/* Disk space that a batch may need, in the WAL and then in the database file. */
int64_t db_writer_space_needed(const struct tail_batch *batch);

#endif
