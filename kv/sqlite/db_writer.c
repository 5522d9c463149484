/* Runs a task: one transaction with a batch, compaction's removals and the meta row; a
 * sync if asked for; a checkpoint if the WAL is long.
 *
 * A transaction that finds the disk full is rolled back and can be tried again. So can a
 * checkpoint that finds the disk full or a reader in its way. Other errors are fatal.
 *
 * Commits and checkpoints use one connection and never overlap. That also rules out the
 * WAL-reset bug of SQLite before 3.51.3 (sqlite.org/wal.html). */
#include "kv/sqlite/db_writer.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/failpoint.h"
#include "base/injected.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "kv/kv.h"
#include "kv/sqlite/schema.h"

#define READERS_MS 250 /* a checkpoint waits this long for older read transactions */
#define ATTEMPT_MS 10  /* of that time; see try_checkpoint */
#define LONG_WAL   (4 * (int64_t)WAL_CHECKPOINT_BYTES) /* truncated after a checkpoint */

static int run(struct db *db, enum db_stmt which, const char *what, struct err *err)
{
    int rc = sqlite3_step(db->stmts[which]) == SQLITE_DONE ? 0 : db_error(db, err, what);

    sqlite3_reset(db->stmts[which]);
    return rc;
}

/* ---- the transaction ---- */

static void bind_text(sqlite3_stmt *stmt, int column, struct slice text)
{
    sqlite3_bind_text(stmt, column, (const char *)text.ptr, (int)text.len, SQLITE_STATIC);
}

static int insert_row(struct db *db, const struct row *row, struct err *err)
{
    sqlite3_stmt *stmt = db->stmts[DB_APPEND];

    sqlite3_bind_int64(stmt, 1, row->seq);
    sqlite3_bind_int64(stmt, 2, row->rev);
    sqlite3_bind_int64(stmt, 3, row->prev);
    sqlite3_bind_int64(stmt, 4, row->created);
    sqlite3_bind_int64(stmt, 5, row->number);
    sqlite3_bind_int64(stmt, 6, row->lease);
    sqlite3_bind_int64(stmt, 7, (int64_t)row->hash);
    sqlite3_bind_blob64(stmt, 8, row->key.ptr, row->key.len, SQLITE_STATIC);
    sqlite3_bind_blob64(stmt, 9, row->value.ptr, row->value.len, SQLITE_STATIC);
    sqlite3_bind_int64(stmt, 10, row->author.at_ms);
    bind_text(stmt, 11, row->author.user);
    bind_text(stmt, 12, row->author.address);
    return run(db, DB_APPEND, "append to the history", err);
}

static int run_statement(struct db *db, const struct tail_statement *statement,
                         struct err *err)
{
    sqlite3_stmt *stmt = db->stmts[statement->which];

    for (int i = 0; i < statement->n_numbers; i++) {
        sqlite3_bind_int64(stmt, i + 1, statement->numbers[i]);
    }
    if (statement->blob.ptr != NULL) {
        sqlite3_bind_blob64(stmt, statement->n_numbers + 1, statement->blob.ptr,
                            statement->blob.len, SQLITE_STATIC);
    }
    return run(db, statement->which, "store leases, members, users or roles", err);
}

/* Moves the point on. The counters of compaction are the writer's own, because the batch
 * may be older than the last removals. */
static int write_batch(struct db *db, const struct tail_batch *batch,
                       struct tail_point *point, struct err *err)
{
    const struct meta before = point->meta;
    const struct request_marks marks = point->requests;
    const struct row_space history = point->history;
    int rc = 0;

    *point = batch->point;
    point->history = history;
    point->meta.row_count = before.row_count + (uint64_t)(point->meta.seq - before.seq);
    point->meta.removed_sum = before.removed_sum;
    point->meta.compact_seq = before.compact_seq;
    if (point->meta.version != before.version) {
        rc = schema_raise(db, point->meta.version, err);
    }
    for (int64_t seq = batch->first_seq; seq <= point->meta.seq && rc == 0; seq++) {
        struct row row;

        tail_batch_get(batch, seq, &row);
        row_space_count(&point->history, row_space_variable(&row), 1);
        rc = insert_row(db, &row, err);
    }
    for (size_t i = 0; i < batch->n_committed_statements && rc == 0; i++) {
        rc = run_statement(db, &batch->statements[i], err);
    }
    if (rc == 0) {
        rc = request_table_store(db, &marks, &point->requests,
                                 buf_slice(&batch->requests), err);
    }
    return rc;
}

static int remove_row(struct db *db, struct db_writer_removal *removal,
                      struct tail_point *point, struct err *err)
{
    sqlite3_stmt *stmt = db->stmts[DB_MEASURE];
    int step;
    int rc = 0;

    sqlite3_bind_int64(stmt, 1, removal->seq);
    step = sqlite3_step(stmt);
    removal->bytes = -1;
    if (step == SQLITE_ROW) {
        removal->hash = (uint64_t)sqlite3_column_int64(stmt, 0);
        removal->bytes = sqlite3_column_int64(stmt, 1);
        row_space_count(&point->history,
                        (size_t)(removal->bytes + sqlite3_column_int64(stmt, 2) +
                                 sqlite3_column_int64(stmt, 3)),
                        -1);
    } else if (step != SQLITE_DONE) {
        rc = db_error(db, err, "look at a superseded row");
    }
    sqlite3_reset(stmt);
    if (step != SQLITE_ROW) {
        return rc;
    }
    point->meta.removed_sum += removal->hash;
    point->meta.row_count--;
    sqlite3_bind_int64(db->stmts[DB_REMOVE], 1, removal->seq);
    return run(db, DB_REMOVE, "remove a superseded row", err);
}

/* Removed values are overwritten: they may be secrets. */
static int remove_rows(struct db *db, struct db_writer_task *task,
                       struct tail_point *point)
{
    int64_t bytes = 0;
    int rc = db_overwrite(db, true, &task->err);

    FAILPOINT(COMPACT_REMOVE);
    while (rc == 0 && task->n_removed < task->n_removals && bytes < task->removal_bytes) {
        struct db_writer_removal *removal = &task->removals[task->n_removed++];

        rc = remove_row(db, removal, point, &task->err);
        bytes += i64_max(removal->bytes, 0);
    }
    if (task->n_removed == task->n_removals && task->compact_seq >= 0) {
        FAILPOINT(COMPACT_SETTLE);
        point->meta.compact_seq = task->compact_seq;
    }
    (void)db_overwrite(db, false, NULL); /* failing only costs time */
    return rc;
}

static int commit(struct db_writer *writer, struct db_writer_task *task,
                  const struct meta *meta)
{
    struct meta stored = *meta;
    int rc;

    if (INJECTED(task->plants, KV_PLANT_APPLIED_OUTSIDE_TXN)) {
        stored.applied_index = writer->state.stored.meta.applied_index;
    }
    if (!meta_store(&writer->db, &stored)) {
        return db_error(&writer->db, &task->err, "write the meta row");
    }
    FAILPOINT(STATE_COMMIT);
    rc = run(&writer->db, DB_COMMIT, "commit", &task->err);
    FAILPOINT(STATE_COMMITTED);
    return rc;
}

int64_t db_writer_space_needed(const struct tail_batch *batch)
{
    return 2 * (int64_t)batch->bytes;
}

/* A large batch that cannot fit would take the Raft log's reserve before it fails. */
static int check_space(struct db_writer *writer, struct db_writer_task *task)
{
    struct disk *disk = writer->env->disk;
    int64_t space;

    if (task->batch == NULL || db_writer_space_needed(task->batch) < DISK_RESERVE / 2) {
        return 0;
    }
    space = disk->ops->space(disk, writer->path);
    return space < 0 || space >= db_writer_space_needed(task->batch)
               ? 0
               : err_set(&task->err, ERR_FULL,
                         "store a large change: the disk is full; free some disk space");
}

static int transact(struct db_writer *writer, struct db_writer_task *task)
{
    struct db *db = &writer->db;
    struct tail_point point = writer->state.stored;
    bool removes = task->n_removals > 0 || task->compact_seq >= 0;
    uint64_t began_ns = env_mono_ns(writer->env);
    int rc;

    if (task->batch == NULL && !removes) {
        return 0;
    }
    if ((rc = check_space(writer, task)) != 0 ||
        (rc = run(db, DB_BEGIN, "begin a transaction", &task->err)) != 0 ||
        (task->batch != NULL &&
         (rc = write_batch(db, task->batch, &point, &task->err)) != 0) ||
        (removes && (rc = remove_rows(db, task, &point)) != 0) ||
        (rc = commit(writer, task, &point.meta)) != 0) {
        if (!sqlite3_get_autocommit(db->conn) &&
            db_exec(db, "ROLLBACK", "roll back", NULL) != 0) {
            return db_error(db, &task->err, "roll back");
        }
        return rc;
    }
    task->commit_ns = env_mono_ns(writer->env) - began_ns;
    writer->state.stored = point;
    return 0;
}

/* ---- after it ---- */

/* A transaction is in the WAL, or a checkpoint has synced it to the database file before
 * the WAL restarted. One sync of the WAL therefore covers all of them. */
static int sync_wal(struct db_writer *writer, struct err *err)
{
    sqlite3_file *wal = NULL;
    int error = -FAILPOINT_RC(STATE_SYNC);

    CHECK(sqlite3_file_control(writer->db.conn, "main", SQLITE_FCNTL_JOURNAL_POINTER,
                               &wal) == SQLITE_OK);
    if (error == 0 && wal->pMethods->xSync(wal, SQLITE_SYNC_NORMAL |
                                                    SQLITE_SYNC_DATAONLY) != SQLITE_OK) {
        (void)wal->pMethods->xFileControl(wal, SQLITE_FCNTL_LAST_ERRNO, &error);
        error = error != 0 ? error : EIO;
    }
    return error == 0 ? 0 : err_set(err, ERR_IO, "sync its -wal: %s", strerror(error));
}

/* SQLite waits for the lock of an older reader even after newer ones have taken it over,
 * and a busy read worker hardly ever leaves it free. A new attempt ignores those. */
static int try_checkpoint(sqlite3 *conn, int mode)
{
    int rc = SQLITE_BUSY;

    sqlite3_busy_timeout(conn, ATTEMPT_MS);
    for (int i = 0; i < READERS_MS / ATTEMPT_MS && rc == SQLITE_BUSY; i++) {
        rc = sqlite3_wal_checkpoint_v2(conn, "main", mode, NULL, NULL);
    }
    sqlite3_busy_timeout(conn, READERS_MS);
    return rc;
}

static int checkpoint(struct db_writer *writer, struct db_writer_task *task,
                      bool truncates)
{
    struct db_writer_state *state = &writer->state;
    int rc;

    FAILPOINT(CHECKPOINT);
    rc = try_checkpoint(writer->db.conn, truncates ? SQLITE_CHECKPOINT_TRUNCATE
                                                   : SQLITE_CHECKPOINT_RESTART);
    state->file_is_whole = rc == SQLITE_OK;
    if (rc == SQLITE_BUSY || (rc != SQLITE_OK && db_is_full(&writer->db))) {
        task->checkpoint_failed = true;
        return 0;
    }
    if (rc != SQLITE_OK) {
        return db_error(&writer->db, &task->err, "checkpoint the SQLite WAL");
    }
    FAILPOINT(CHECKPOINTED);
    state->checkpointed = state->stored;
    state->wal_frames = 0;
    state->n_checkpoints++;
    return 0;
}

static void measure(struct db_writer *writer)
{
    const struct disk_ops *ops = writer->env->disk->ops;
    struct db_writer_state *state = &writer->state;

    state->pages = db_number(&writer->db, DB_PAGES);
    state->free_pages = db_number(&writer->db, DB_PAGES_FREE);
    state->file_bytes = i64_max(ops->size(writer->file), 0);
    state->hole_bytes = i64_max(state->file_bytes - ops->blocks(writer->file), 0);
}

static bool changes_settings(const struct tail_batch *batch)
{
    for (size_t i = 0; batch != NULL && i < batch->n_committed_statements; i++) {
        enum db_stmt which = batch->statements[i].which;

        if (which != DB_LEASE_APPEND && which != DB_LEASE_REMOVE) {
            return true;
        }
    }
    return false;
}

/* ---- public ---- */

/* Having a hook also turns SQLite's automatic checkpoints off. */
static int on_commit(void *writer, sqlite3 *conn, const char *name, int frames)
{
    ((struct db_writer *)writer)->state.wal_frames = frames;
    return SQLITE_OK;
}

static void attach(struct db_writer *writer)
{
    sqlite3_wal_hook(writer->db.conn, on_commit, writer);
    sqlite3_busy_timeout(writer->db.conn, READERS_MS);
    writer->state.settings_bytes = db_number(&writer->db, DB_SETTINGS_BYTES);
    measure(writer);
}

void db_writer_open(struct db_writer *writer, struct env *env, const char *path,
                    struct db *db, struct disk_file *file,
                    const struct tail_point *stored)
{
    *writer = (struct db_writer){
        .env = env, .path = path, .db = *db, .file = file, .state.stored = *stored};
    *db = (struct db){0};
    attach(writer);
}

void db_writer_switch(struct db_writer *writer, const char *path, struct db *db,
                      struct disk_file *file)
{
    const struct db old = writer->db;

    writer->db = *db;
    *db = old;
    writer->path = path;
    writer->file = file;
    writer->state.checkpointed = writer->state.stored;
    writer->state.file_is_whole = true;
    writer->state.wal_frames = 0;
    attach(writer);
}

void db_writer_run(struct db_writer *writer, struct db_writer_task *task)
{
    int rc = transact(writer, task);
    int64_t frames = writer->state.wal_frames;

    if (rc == 0 && task->syncs) {
        rc = sync_wal(writer, &task->err);
    }
    task->committed = rc == 0;
    if (task->committed && changes_settings(task->batch)) {
        writer->state.settings_bytes = db_number(&writer->db, DB_SETTINGS_BYTES);
    }
    /* After a full disk, truncating the WAL frees what the failed attempt wrote. */
    if (task->checkpoint_frames >= 0 &&
        (rc == ERR_FULL || (rc == 0 && frames >= task->checkpoint_frames))) {
        (void)checkpoint(writer, task,
                         task->truncates_wal || rc == ERR_FULL ||
                             frames * DB_PAGE_BYTES > LONG_WAL);
    }
    measure(writer);
}
