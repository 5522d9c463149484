/* Copies the history in row order, which fills each page of the new file.
 *
 * After every step the new history equals the old one up to the cursor: rows never
 * change, new ones lie beyond the cursor, and compaction's removals are repeated. When
 * the cursor reaches the end, the same step copies the other tables, which are small,
 * syncs the file and activates it. No transaction can come between, because this thread
 * is the only writer.
 *
 * Until then the new file has no journal and no syncs: after a crash or any error it is
 * removed, and the old database remains in use. */
#include "kv/sqlite/db_rewrite.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/rare_path.h"
#include "kv/sqlite/history.h"
#include "kv/sqlite/schema.h"

#define SETTINGS                                                                         \
    "PRAGMA page_size = 4096; PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;"      \
    "PRAGMA secure_delete = ON; PRAGMA trusted_schema = OFF;" /* as in compaction */
#define TABLES "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND "

static const char reading[] = "read the old database";

/* ERR_CORRUPT is reserved for the old database. */
static int write_error(struct db_rewrite *rewrite)
{
    const struct db *db = &rewrite->spare.writer;

    if (db_is_full(db)) {
        return err_set(&rewrite->err, ERR_FULL,
                       "write %s: the disk is full; free some disk space",
                       rewrite->spare.path);
    }
    return err_set(&rewrite->err, ERR_IO, "write %s: %s", rewrite->spare.path,
                   sqlite3_errmsg(db->conn));
}

static int file_error(struct db_rewrite *rewrite, int rc, const char *verb)
{
    return err_set(&rewrite->err, rc == -ENOSPC || rc == -EDQUOT ? ERR_FULL : ERR_IO,
                   "%s %s: %s", verb, rewrite->spare.path, strerror(-rc));
}

static int execute(struct db_rewrite *rewrite, const char *sql)
{
    return db_exec(&rewrite->spare.writer, sql, "", NULL) == 0 ? 0 : write_error(rewrite);
}

/* Starts writing what was added, so that no sync of the Raft log waits for much. */
static int flush(struct db_rewrite *rewrite)
{
    const struct disk_ops *ops = rewrite->env->disk->ops;
    int64_t from = rewrite->flushed_bytes;
    int64_t size = ops->size(rewrite->spare.file);
    int rc = 0;

    if (size > from) {
        rc = ops->write_out(rewrite->spare.file, (uint64_t)from, (size_t)(size - from));
        rewrite->flushed_bytes = size;
    }
    return rc < 0 ? file_error(rewrite, rc, "write") : 0;
}

/* The statements have the same columns. */
static int copy_row(struct db_rewrite *rewrite, sqlite3_stmt *from, sqlite3_stmt *to)
{
    int rc = SQLITE_OK;

    for (int i = 0; i < sqlite3_column_count(from) && rc == SQLITE_OK; i++) {
        rc = sqlite3_bind_value(to, i + 1, sqlite3_column_value(from, i));
    }
    rc = rc == SQLITE_OK && sqlite3_step(to) == SQLITE_DONE ? 0 : write_error(rewrite);
    sqlite3_reset(to);
    return rc;
}

/* ---- tables ---- */

static int create_table(struct db_rewrite *rewrite, const char *sql)
{
    sqlite3_stmt *stmt = NULL;
    int rc = 0;

    if (sqlite3_prepare_v2(rewrite->spare.writer.conn, sql, -1, &stmt, NULL) !=
            SQLITE_OK ||
        sqlite3_step(stmt) != SQLITE_DONE) {
        rc = write_error(rewrite);
    }
    sqlite3_finalize(stmt);
    return rc;
}

static sqlite3_stmt *prepare_insert(struct db *db, const char *table, int n_columns)
{
    sqlite3_str *text = sqlite3_str_new(db->conn);
    sqlite3_stmt *stmt = NULL;
    char *sql;

    sqlite3_str_appendf(text, "INSERT INTO \"%w\" VALUES (?", table);
    for (int i = 1; i < n_columns; i++) {
        sqlite3_str_appendall(text, ", ?");
    }
    sqlite3_str_appendall(text, ")");
    sql = sqlite3_str_finish(text);
    sqlite3_prepare_v2(db->conn, sql, -1, &stmt, NULL);
    sqlite3_free(sql);
    return stmt;
}

static int fill_table(struct db_rewrite *rewrite, struct db *old, const char *table)
{
    char *sql = sqlite3_mprintf("SELECT * FROM \"%w\" ORDER BY rowid", table);
    sqlite3_stmt *from = NULL;
    sqlite3_stmt *to = NULL;
    int step = sqlite3_prepare_v2(old->conn, sql, -1, &from, NULL);
    int rc = 0;

    sqlite3_free(sql);
    if (step != SQLITE_OK) {
        return db_error(old, &rewrite->err, reading);
    }
    to = prepare_insert(&rewrite->spare.writer, table, sqlite3_column_count(from));
    rc = to != NULL ? 0 : write_error(rewrite);
    while (rc == 0 && (step = sqlite3_step(from)) == SQLITE_ROW) {
        rc = copy_row(rewrite, from, to);
    }
    if (rc == 0 && step != SQLITE_DONE) {
        rc = db_error(old, &rewrite->err, reading);
    }
    sqlite3_finalize(to);
    sqlite3_finalize(from);
    return rc;
}

/* Definitions come from the old database, so every format is preserved as it is. */
static int copy_tables(struct db_rewrite *rewrite, struct db *old, const char *query,
                       bool with_rows)
{
    sqlite3_stmt *tables = NULL;
    int step = sqlite3_prepare_v2(old->conn, query, -1, &tables, NULL);
    int rc = 0;

    while (rc == 0 && tables != NULL && (step = sqlite3_step(tables)) == SQLITE_ROW) {
        rc = create_table(rewrite, (const char *)sqlite3_column_text(tables, 1));
        if (rc == 0 && with_rows) {
            rc = fill_table(rewrite, old, (const char *)sqlite3_column_text(tables, 0));
        }
    }
    if (rc == 0 && step != SQLITE_DONE) {
        rc = db_error(old, &rewrite->err, reading);
    }
    sqlite3_finalize(tables);
    return rc;
}

/* ---- the history ---- */

static int create(struct db_rewrite *rewrite, struct db *old)
{
    struct disk *disk = rewrite->env->disk;
    struct db_files *files = &rewrite->spare;
    int rc =
        disk->ops->open(disk, files->path, DISK_CREATE | DISK_EXCLUSIVE, &files->file);

    if (rc < 0) {
        return file_error(rewrite, rc, "create");
    }
    if ((rc = db_open(&files->writer, files->path, disk->sqlite_vfs, &rewrite->err)) !=
            0 ||
        (rc = execute(rewrite, SETTINGS)) != 0 ||
        (rc = copy_tables(rewrite, old, TABLES "name = 'history'", false)) != 0) {
        return rc;
    }
    return db_statement(&files->writer, DB_APPEND) != NULL &&
                   db_statement(&files->writer, DB_REMOVE) != NULL
               ? 0
               : write_error(rewrite);
}

static int repeat_removals(struct db_rewrite *rewrite, const struct db_writer_task *task)
{
    struct db *db = &rewrite->spare.writer;
    sqlite3_stmt *stmt = db->stmts[DB_REMOVE];
    int rc = 0;

    for (size_t i = 0; i < task->n_removed && rc == 0; i++) {
        if (task->removals[i].seq <= rewrite->seq) {
            RARE_PATH("compaction removes a row that a rewrite has copied");
            sqlite3_bind_int64(stmt, 1, task->removals[i].seq);
            rc = sqlite3_step(stmt) == SQLITE_DONE ? 0 : write_error(rewrite);
            sqlite3_reset(stmt);
            rewrite->n_rows -= (uint64_t)sqlite3_changes(db->conn);
        }
    }
    return rc;
}

static int copy_history(struct db_rewrite *rewrite, struct db *old, int64_t bytes,
                        bool *at_end)
{
    sqlite3_stmt *from = old->stmts[DB_FOLLOW];
    int64_t until = rewrite->copied.charged + bytes;
    int step = SQLITE_ROW;
    int rc = 0;

    sqlite3_bind_int64(from, 1, rewrite->seq);
    while (rc == 0 && rewrite->copied.charged < until &&
           (step = sqlite3_step(from)) == SQLITE_ROW) {
        struct row row;

        rc = copy_row(rewrite, from, rewrite->spare.writer.stmts[DB_APPEND]);
        if (!history_row(from, &row) || row.seq <= rewrite->seq) {
            rc = err_set(&rewrite->err, ERR_CORRUPT,
                         "row %" PRId64 " of the history is damaged", row.seq);
        }
        rewrite->seq = row.seq;
        rewrite->n_rows++;
        row_space_count(&rewrite->copied, row_space_variable(&row), 1);
    }
    if (rc == 0 && step != SQLITE_ROW && step != SQLITE_DONE) {
        rc = db_error(old, &rewrite->err, reading);
    }
    sqlite3_reset(from);
    *at_end = step == SQLITE_DONE;
    return rc;
}

/* ---- the switch ---- */

static int complete(struct db_rewrite *rewrite, struct db_writer *writer)
{
    const struct meta *meta = &writer->state.stored.meta;
    int rc;

    if (rewrite->n_rows != meta->row_count) {
        return err_set(&rewrite->err, ERR_CORRUPT,
                       "the history has %" PRIu64 " rows, expected %" PRIu64,
                       rewrite->n_rows, meta->row_count);
    }
    rc = copy_tables(rewrite, &writer->db, TABLES "name != 'history'", true);
    if (rc == 0 && schema_mark(&rewrite->spare.writer, meta->version, NULL) != 0) {
        rc = write_error(rewrite);
    }
    return rc;
}

/* Opens the new database as after a restart, and makes it durable. Reading the meta row
 * opens the WAL, on which the writer relies. SQLite usually syncs the file when it
 * enables the WAL, but that depends on its build option SQLITE_DEFAULT_SYNCHRONOUS. */
static int reopen(struct db_rewrite *rewrite)
{
    struct disk *disk = rewrite->env->disk;
    struct db_files *files = &rewrite->spare;
    const char *vfs = disk->sqlite_vfs;
    uint32_t version;
    struct meta meta;
    struct err err;
    int rc;

    db_close(&files->writer);
    if ((rc = schema_open(&files->writer, files->path, vfs, &version, &err)) != 0 ||
        (rc = meta_load(&files->writer, version, &meta, &err)) != 0 ||
        (rc = db_open_reader(&files->reader, files->path, vfs, DB_CACHE_LARGE, &err)) !=
            0 ||
        (rc = db_open_reader(&files->prefetcher, files->path, vfs, DB_CACHE_SMALL,
                             &err)) != 0) {
        return err_set(&rewrite->err, rc == ERR_FULL ? rc : ERR_IO, "%s: %s", files->path,
                       err.text);
    }
    rc = disk->ops->sync(files->file);
    rc = rc == 0 ? disk_sync_entry(disk, files->path) : rc;
    return rc < 0 ? file_error(rewrite, rc, "sync") : 0;
}

static void activate(struct db_rewrite *rewrite, struct db_writer *writer)
{
    struct db_files *files = &rewrite->spare;
    int rc;

    FAILPOINT(REWRITE_SYNCED);
    rc = rewrite->how.activate(rewrite->how.owner, &rewrite->err);
    if (rc != 0) {
        rewrite->is_uncertain = rc != ERR_FULL;
        return;
    }
    FAILPOINT(REWRITE_SWITCHED);
    db_writer_switch(writer, files->path, &files->writer, files->file);
    rewrite->switched = true;
}

void db_rewrite_step(struct db_rewrite *rewrite, struct db_writer *writer,
                     const struct db_writer_task *task, int64_t bytes, bool may_switch)
{
    bool at_end = false;
    int rc = FAILPOINT_RC(REWRITE_STEP);

    if (rc < 0) {
        (void)file_error(rewrite, rc, "write");
        return;
    }
    if ((rewrite->spare.file == NULL && create(rewrite, &writer->db) != 0) ||
        execute(rewrite, "BEGIN") != 0 || repeat_removals(rewrite, task) != 0 ||
        copy_history(rewrite, &writer->db, bytes, &at_end) != 0 ||
        (at_end && may_switch && complete(rewrite, writer) != 0) ||
        execute(rewrite, "COMMIT") != 0 || flush(rewrite) != 0) {
        return;
    }
    if (at_end && may_switch && reopen(rewrite) == 0) {
        activate(rewrite, writer);
    }
}

static void close_unchanged(struct db *db)
{
    if (db->conn != NULL) {
        db_abandon(db);
    }
    db_close(db);
}

void db_rewrite_close(struct db_rewrite *rewrite)
{
    struct disk *disk = rewrite->env->disk;
    struct db_files *files = &rewrite->spare;

    close_unchanged(&files->prefetcher);
    close_unchanged(&files->reader);
    close_unchanged(&files->writer);
    if (files->file != NULL) {
        disk->ops->close(files->file);
        if (!rewrite->is_uncertain) {
            rewrite->how.remove(disk, files->path);
        }
    }
    free(files->path);
    *files = (struct db_files){0};
}
