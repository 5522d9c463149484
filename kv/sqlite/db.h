/* A connection to SQLite with the settings and prepared statements of the state machine.
 */
#ifndef KVD_KV_SQLITE_DB_H
#define KVD_KV_SQLITE_DB_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"

#define DB_PAGE_BYTES  4096
#define DB_FRAME_BYTES (DB_PAGE_BYTES + 24) /* a page in the WAL */

/* Page caches, in KiB. A reader's is emptied whenever the writer commits. */
#define DB_CACHE_LARGE 16384
#define DB_CACHE_SMALL 256

enum db_stmt {
    DB_BEGIN,
    DB_COMMIT,
    DB_PIN, /* begins a transaction that only reads */
    DB_META_LOAD,
    DB_META_STORE,
    DB_APPEND,
    DB_FETCH,
    DB_FETCH_OLD, /* the same, while a row of DB_FETCH is in use */
    DB_FOLLOW,    /* rows after one, whole */
    DB_BULK,      /* the same, for history_read_bulk */
    DB_HEADS,     /* the same, with NULL for their values */
    DB_SUM,       /* of a row, the bytes of its value, and its lease */
    DB_MEASURE,   /* the same, and its variable bytes (row_space.h) */
    DB_REMOVE,
    DB_MEMBER_STORE,
    DB_MEMBER_CLEAR, /* all but two */
    DB_MEMBER_LOAD,
    DB_LEASE_APPEND,
    DB_LEASE_REMOVE,
    DB_LEASE_LOAD, /* rows after one */
    DB_AUTH_STORE,
    DB_AUTH_REMOVE,
    DB_AUTH_LOAD,      /* rows after one */
    DB_SETTINGS_BYTES, /* of members, users and roles */
    DB_PAGES,
    DB_PAGES_FREE,
    DB_REQUEST_STORE, /* these three are for db_statement: their table may not exist */
    DB_REQUEST_REMOVE,
    DB_REQUEST_LOAD,
    DB_NSTMTS,
};

struct db {
    sqlite3 *conn;
    sqlite3_stmt *stmts[DB_NSTMTS];
};

/* Opens the file, made when missing, for a check by schema.c; closing leaves the file and
 * its WAL as they are until db_keep was called. vfs NULL: the real file system, with
 * other processes locked out. */
int db_open(struct db *db, const char *path, const char *vfs, struct err *err);

/* The file is ours: WAL mode, settings; closing the last connection folds the WAL in. */
int db_keep(struct db *db, struct err *err);
int db_prepare(struct db *db, struct err *err);
void db_close(struct db *db);

/* Prepares a statement at its first use. NULL: see db_error. */
sqlite3_stmt *db_statement(struct db *db, enum db_stmt which);

/* A further connection to a database that is open, for reading only. */
int db_open_reader(struct db *db, const char *path, const char *vfs, int cache_kib,
                   struct err *err);

/* Moves the whole WAL into the database file and syncs it, on this thread and outside a
 * transaction. ERR_BUSY: another connection pins frames. The WAL survives every error. */
int db_checkpoint(struct db *db, struct err *err);

/* Before db_close: leaves the WAL as it is. */
void db_abandon(struct db *db);

/* Runs statements that return nothing worth reading; what goes into the message. */
int db_exec(struct db *db, const char *sql, const char *what, struct err *err);

/* Whether what is deleted from now on is overwritten. Otherwise SQLite's FAST applies: it
 * leaves pages alone that are freed whole, but clears a root page whose rows move on. */
int db_overwrite(struct db *db, bool on, struct err *err);
int db_int(struct db *db, const char *sql, int64_t *out, struct err *err);

/* The connection's last error as ours, with what was being done. */
int db_error(const struct db *db, struct err *err, const char *what);

/* Whether the last call failed for lack of disk space or of the user's disk quota. */
bool db_is_full(const struct db *db);

/* The first column of the first row; 0 where there is none. */
int64_t db_number(struct db *db, enum db_stmt which);

/* Numbers in SQLite's files have their highest byte first. */
static inline uint32_t db_get_32(const uint8_t *at)
{
    return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
}

static inline struct slice db_blob(sqlite3_stmt *stmt, int column)
{
    const void *ptr = sqlite3_column_blob(stmt, column);

    return slice_of(ptr, (size_t)sqlite3_column_bytes(stmt, column));
}

#endif
