/* The connection to SQLite: how it is opened, set and prepared.
 *
 * Happy path: db_open, a look at what the file is (schema.c), db_keep, tables,
 * db_prepare. What can fail: the file is not a database, is damaged, cannot be written,
 * or the disk is full; the message carries SQLite's words. */
#include "kv/sqlite/db.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "kv/sqlite/wal_buffer.h"

#define BUSY_MS 5000 /* at open, for another process to close the file */

/* Debian switches secure_delete on; mapped pages would count as resident memory. */
#define SETTINGS                                                                         \
    "PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = 0;"                        \
    "PRAGMA secure_delete = FAST; PRAGMA cache_size = -4096; PRAGMA mmap_size = 0;"      \
    "PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON;"                           \
    "PRAGMA trusted_schema = OFF;"

/* What history_row reads. */
#define ROW                                                                              \
    "seq, rev, prev, created, number, lease, checksum, key, value, at_ms, user, address"

static const char *const texts[DB_NSTMTS] = {
    [DB_BEGIN] = "BEGIN IMMEDIATE",
    [DB_COMMIT] = "COMMIT",
    [DB_PIN] = "BEGIN",
    [DB_META_LOAD] = "SELECT applied_index, applied_term, cluster_ms, revision,"
                     " compact_revision, seq, row_count, state_sum, removed_sum,"
                     " compact_seq, lease_sum, auth_enabled, auth_revision, auth_sum,"
                     " checksum FROM meta",
    [DB_META_STORE] = "UPDATE meta SET applied_index = ?1, applied_term = ?2,"
                      " cluster_ms = ?3, revision = ?4, compact_revision = ?5,"
                      " seq = ?6, row_count = ?7, state_sum = ?8, removed_sum = ?9,"
                      " compact_seq = ?10, lease_sum = ?11, auth_enabled = ?12,"
                      " auth_revision = ?13, auth_sum = ?14, checksum = ?15"
                      " WHERE id = 1",
    [DB_APPEND] = "INSERT INTO history (" ROW ")"
                  " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)",
    [DB_FETCH] = "SELECT " ROW " FROM history WHERE seq = ?1",
    [DB_FETCH_OLD] = "SELECT " ROW " FROM history WHERE seq = ?1",
    [DB_FOLLOW] = "SELECT " ROW " FROM history WHERE seq > ?1 ORDER BY seq",
    [DB_BULK] = "SELECT " ROW " FROM history WHERE seq > ?1 ORDER BY seq",
    [DB_HEADS] = "SELECT seq, rev, prev, created, number, lease, checksum, key, NULL,"
                 " at_ms, NULL, NULL FROM history WHERE seq > ?1 ORDER BY seq",
    [DB_SUM] = "SELECT checksum, length(value), lease FROM history WHERE seq = ?1",
    [DB_MEASURE] = "SELECT checksum, length(value), length(key),"
                   " length(CAST(user AS BLOB)) FROM history WHERE seq = ?1",
    [DB_REMOVE] = "DELETE FROM history WHERE seq = ?1",
    [DB_MEMBER_STORE] = "INSERT OR REPLACE INTO member (id, publish) VALUES (?1, ?2)",
    [DB_MEMBER_CLEAR] = "DELETE FROM member WHERE id NOT IN (?1, ?2, ?3)",
    [DB_MEMBER_LOAD] = "SELECT id, publish FROM member",
    [DB_LEASE_APPEND] = "INSERT INTO lease (row, checksum, records) VALUES (?1, ?2, ?3)",
    [DB_LEASE_REMOVE] = "DELETE FROM lease WHERE row = ?1",
    [DB_LEASE_LOAD] = "SELECT row, checksum, records FROM lease WHERE row > ?1"
                      " ORDER BY row LIMIT ?2",
    [DB_AUTH_STORE] = "INSERT OR REPLACE INTO auth (row, kind, checksum, record)"
                      " VALUES (?1, ?2, ?3, ?4)",
    [DB_AUTH_REMOVE] = "DELETE FROM auth WHERE row = ?1",
    [DB_AUTH_LOAD] = "SELECT row, kind, checksum, record FROM auth WHERE row > ?1"
                     " ORDER BY row LIMIT ?2",
    [DB_SETTINGS_BYTES] = "SELECT (SELECT total(length(publish) + 24) FROM member)"
                          " + (SELECT total(length(record) + 24) FROM auth)",
    [DB_PAGES] = "PRAGMA page_count",
    [DB_PAGES_FREE] = "PRAGMA freelist_count",
    [DB_REQUEST_STORE] = "INSERT OR REPLACE INTO request (row, records) VALUES (?1, ?2)",
    [DB_REQUEST_REMOVE] = "DELETE FROM request WHERE row > 0 AND row <= ?1",
    [DB_REQUEST_LOAD] = "SELECT row, records FROM request ORDER BY row",
};

static bool failed_with_edquot(sqlite3_file *file)
{
    int error = 0;

    return file != NULL && file->pMethods != NULL &&
           file->pMethods->xFileControl(file, SQLITE_FCNTL_LAST_ERRNO, &error) ==
               SQLITE_OK &&
           error == EDQUOT;
}

/* SQLite reports ENOSPC as SQLITE_FULL, but EDQUOT as any other failed write. */
bool db_is_full(const struct db *db)
{
    int rc = db->conn != NULL ? sqlite3_extended_errcode(db->conn) : SQLITE_NOMEM;
    sqlite3_file *file = NULL;
    sqlite3_file *wal = NULL;

    if (rc != SQLITE_IOERR_WRITE) {
        return rc == SQLITE_FULL;
    }
    sqlite3_file_control(db->conn, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    sqlite3_file_control(db->conn, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal);
    return failed_with_edquot(file) || failed_with_edquot(wal);
}

int db_error(const struct db *db, struct err *err, const char *what)
{
    int rc = db->conn != NULL ? sqlite3_errcode(db->conn) : SQLITE_NOMEM;
    const char *text = db->conn != NULL ? sqlite3_errmsg(db->conn) : "out of memory";

    if (rc == SQLITE_IOERR && db_is_full(db)) {
        return err_set(err, ERR_FULL,
                       "%s: %s; free some disk space or raise the user's quota", what,
                       strerror(EDQUOT));
    }
    switch (rc) {
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
    case SQLITE_ERROR: /* our statements are right: the tables are others */
        return err_set(err, ERR_CORRUPT, "%s: %s; re-seed this member", what, text);
    case SQLITE_FULL:
        return err_set(err, ERR_FULL, "%s: %s; free some disk space", what, text);
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
        return err_set(err, ERR_BUSY,
                       "%s: another process has the file open; close that program "
                       "(\"fuser -v\" on the file names it) and try again",
                       text);
    default:
        return err_set(err, ERR_IO, "%s: %s", what, text);
    }
}

int db_exec(struct db *db, const char *sql, const char *what, struct err *err)
{
    if (sqlite3_exec(db->conn, sql, NULL, NULL, NULL) != SQLITE_OK) {
        return db_error(db, err, what);
    }
    return 0;
}

int db_int(struct db *db, const char *sql, int64_t *out, struct err *err)
{
    sqlite3_stmt *stmt = NULL;
    int rc = 0;

    if (sqlite3_prepare_v2(db->conn, sql, -1, &stmt, NULL) != SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_ROW) {
        rc = db_error(db, err, sql);
    } else {
        *out = sqlite3_column_int64(stmt, 0);
    }
    sqlite3_finalize(stmt);
    return rc;
}

int64_t db_number(struct db *db, enum db_stmt which)
{
    sqlite3_stmt *stmt = db->stmts[which];
    int64_t value = 0;

    if (sqlite3_step(stmt) == SQLITE_ROW) {
        value = sqlite3_column_int64(stmt, 0);
    }
    sqlite3_reset(stmt);
    return value;
}

static int open_file(struct db *db, const char *path, const char *vfs, int flags,
                     struct err *err)
{
    flags |= SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX;
    *db = (struct db){0};
    vfs = vfs != NULL ? vfs : wal_buffer_vfs();
    if (sqlite3_open_v2(path, &db->conn, flags, vfs) != SQLITE_OK) {
        int rc = db_error(db, err, "open");

        db_close(db);
        return rc;
    }
    sqlite3_busy_timeout(db->conn, BUSY_MS);
    db_abandon(db);
    return 0;
}

int db_open(struct db *db, const char *path, const char *vfs, struct err *err)
{
    return open_file(db, path, vfs, SQLITE_OPEN_CREATE, err);
}

void db_abandon(struct db *db)
{
    sqlite3_db_config(db->conn, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
}

int db_overwrite(struct db *db, bool on, struct err *err)
{
    return db_exec(db, on ? "PRAGMA secure_delete = ON" : "PRAGMA secure_delete = FAST",
                   "choose whether deleted bytes are overwritten", err);
}

int db_keep(struct db *db, struct err *err)
{
    sqlite3_stmt *stmt = NULL;
    int rc = db_exec(db, "PRAGMA page_size = 4096", "set the page size", err);

    if (rc != 0) {
        return rc;
    }
    if (sqlite3_prepare_v2(db->conn, "PRAGMA journal_mode = WAL", -1, &stmt, NULL) !=
            SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_ROW) {
        rc = db_error(db, err, "PRAGMA journal_mode = WAL");
    } else if (strcmp((const char *)sqlite3_column_text(stmt, 0), "wal") != 0) {
        rc = err_set(err, ERR_UNSUPPORTED,
                     "this file system does not support a SQLite WAL");
    } else if (sqlite3_step(stmt) != SQLITE_DONE) { /* this commits the change */
        rc = db_error(db, err, "PRAGMA journal_mode = WAL");
    }
    sqlite3_finalize(stmt);
    if (rc != 0) {
        return rc;
    }
    if (sqlite3_db_readonly(db->conn, "main") != 0) {
        return err_set(err, ERR_CORRUPT, "its header marks it read-only: it is damaged");
    }
    sqlite3_db_config(db->conn, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 0, NULL);
    return db_exec(db, SETTINGS, "apply the settings", err);
}

sqlite3_stmt *db_statement(struct db *db, enum db_stmt which)
{
    if (db->stmts[which] == NULL) {
        sqlite3_prepare_v3(db->conn, texts[which], -1, SQLITE_PREPARE_PERSISTENT,
                           &db->stmts[which], NULL);
    }
    return db->stmts[which];
}

int db_prepare(struct db *db, struct err *err)
{
    for (int i = 0; i < DB_REQUEST_STORE; i++) {
        if (db_statement(db, (enum db_stmt)i) == NULL) {
            return db_error(db, err, "prepare a statement");
        }
    }
    return 0;
}

/* Not SQLITE_OPEN_READONLY: such a connection would not share the lock of the VFS. A file
 * that was deleted meanwhile must not be created again. */
int db_open_reader(struct db *db, const char *path, const char *vfs, int cache_kib,
                   struct err *err)
{
    char own[64];
    int rc;

    (void)snprintf(own, sizeof(own), "PRAGMA query_only = ON; PRAGMA cache_size = -%d",
                   cache_kib);
    if ((rc = open_file(db, path, vfs, 0, err)) != 0 ||
        (rc = db_exec(db, SETTINGS, "apply the settings", err)) != 0 ||
        (rc = db_exec(db, own, "apply the settings", err)) != 0 ||
        (rc = db_prepare(db, err)) != 0) {
        db_close(db);
    }
    return rc;
}

int db_checkpoint(struct db *db, struct err *err)
{
    int frames = 0;
    int moved = 0;

    if (sqlite3_wal_checkpoint_v2(db->conn, "main", SQLITE_CHECKPOINT_PASSIVE, &frames,
                                  &moved) != SQLITE_OK) {
        return db_error(db, err, "checkpoint the SQLite WAL");
    }
    return moved == frames
               ? 0
               : err_set(err, ERR_BUSY, "checkpoint the SQLite WAL: blocked by a reader");
}

void db_close(struct db *db)
{
    for (int i = 0; i < DB_NSTMTS; i++) {
        sqlite3_finalize(db->stmts[i]);
    }
    sqlite3_close_v2(db->conn);
    *db = (struct db){0};
}
