/* The history table: append, read by seq. An error of SQLite is fatal for the store; so
 * is a row whose checksum does not match or that belongs to another key (bit rot, a
 * misdirected write): nobody may see its value. */
#include "kv/sqlite/history.h"

#include <inttypes.h>

#include "base/check.h"
#include "kv/kv_private.h"

bool history_row(sqlite3_stmt *stmt, struct row *row)
{
    *row = (struct row){
        .seq = sqlite3_column_int64(stmt, 0),
        .rev = sqlite3_column_int64(stmt, 1),
        .prev = sqlite3_column_int64(stmt, 2),
        .created = sqlite3_column_int64(stmt, 3),
        .number = sqlite3_column_int64(stmt, 4),
        .lease = sqlite3_column_int64(stmt, 5),
        .key = db_blob(stmt, 7),
        .value = db_blob(stmt, 8),
        .author = {.at_ms = sqlite3_column_int64(stmt, 9),
                   .user = db_blob(stmt, 10),
                   .address = db_blob(stmt, 11)},
    };
    row->hash = hash_row(row);
    return row->hash == (uint64_t)sqlite3_column_int64(stmt, 6);
}

static void bind_text(sqlite3_stmt *stmt, int column, struct slice text)
{
    sqlite3_bind_text(stmt, column, (const char *)text.ptr, (int)text.len, SQLITE_STATIC);
}

/* Statements are bound and run while the row is there: nothing is copied. */
static void run(struct kv *kv, sqlite3_stmt *stmt)
{
    if (sqlite3_step(stmt) != SQLITE_DONE) {
        kv_fail_db(kv, "append to the history");
    }
    sqlite3_reset(stmt);
}

static void insert(struct kv *kv, const struct row *row)
{
    sqlite3_stmt *stmt = kv->db.stmts[DB_APPEND];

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
    run(kv, stmt);
}

int64_t history_append(struct kv *kv, struct row *row)
{
    CHECK(kv->in_batch);
    row->seq = ++kv->meta.seq;
    row->hash = hash_row(row);
    kv->meta.state_sum += row->hash;
    kv->meta.row_count++;
    compact_owe(kv, row->value.len);
    if (row->number != 0) {
        history_flush(kv);
        insert(kv, row);
        return row->seq;
    }
    kv->tombstones.rows[kv->tombstones.n++] = *row;
    if (kv->tombstones.n == DB_TOMBSTONES) {
        history_flush(kv);
    }
    return row->seq;
}

static void insert_all(struct kv *kv, const struct row rows[DB_TOMBSTONES])
{
    sqlite3_stmt *stmt = kv->db.stmts[DB_APPEND_TOMBSTONES];
    int at = 5;

    sqlite3_bind_int64(stmt, 1, rows->rev);
    sqlite3_bind_int64(stmt, 2, rows->author.at_ms);
    bind_text(stmt, 3, rows->author.user);
    bind_text(stmt, 4, rows->author.address);
    for (const struct row *row = rows; row < rows + DB_TOMBSTONES; row++) {
        sqlite3_bind_int64(stmt, at++, row->seq);
        sqlite3_bind_int64(stmt, at++, row->prev);
        sqlite3_bind_int64(stmt, at++, (int64_t)row->hash);
        sqlite3_bind_blob64(stmt, at++, row->key.ptr, row->key.len, SQLITE_STATIC);
    }
    run(kv, stmt);
}

void history_flush(struct kv *kv)
{
    struct tombstones *tombstones = &kv->tombstones;

    if (tombstones->n == DB_TOMBSTONES) {
        insert_all(kv, tombstones->rows);
    } else {
        for (size_t i = 0; i < tombstones->n; i++) {
            insert(kv, &tombstones->rows[i]);
        }
    }
    tombstones->n = 0;
}

void history_pin(struct kv *kv)
{
    if (!kv->in_batch && !kv->pinned) {
        kv->pinned = true;
        kv_db_run(kv, DB_PIN, "begin to read");
    }
}

/* name: NULL: of whichever key. optional: a missing row is no damage. */
static bool read_row(struct kv *kv, enum db_stmt which, const struct slice *name,
                     int64_t seq, bool optional, struct row *row)
{
    sqlite3_stmt *stmt = kv->db.stmts[which];
    int step;

    *row = (struct row){.seq = seq};
    if (kv->dead) {
        return false;
    }
    history_pin(kv);
    sqlite3_bind_int64(stmt, 1, seq);
    step = sqlite3_step(stmt);
    if (step == SQLITE_ROW && history_row(stmt, row) &&
        (name == NULL || slice_eq(row->key, *name))) {
        return true;
    }
    if (cold_met(kv) || (optional && step == SQLITE_DONE)) {
        /* the caller tries again, or does without */
    } else if (step == SQLITE_ROW || step == SQLITE_DONE) {
        kv_fail_damaged(kv,
                        "row %" PRId64
                        " of the history is damaged or missing; re-seed this"
                        " member",
                        seq);
    } else {
        kv_fail_db(kv, "read the history");
    }
    *row = (struct row){.seq = seq};
    return false;
}

bool history_read(struct kv *kv, struct slice name, int64_t seq, struct row *row)
{
    if (!kv->dead && row_cache_find(&kv->rows, seq, row) && slice_eq(row->key, name)) {
        return true;
    }
    if (!read_row(kv, DB_FETCH, &name, seq, false, row)) {
        return false;
    }
    row_cache_keep(&kv->rows, row);
    return true;
}

bool history_read_any(struct kv *kv, int64_t seq, struct row *row)
{
    return read_row(kv, DB_FETCH, NULL, seq, false, row);
}

bool history_find(struct kv *kv, int64_t seq, struct row *row)
{
    return read_row(kv, DB_FETCH, NULL, seq, true, row);
}

void history_release(struct kv *kv)
{
    sqlite3_reset(kv->db.stmts[DB_FETCH]);
}

bool history_read_old(struct kv *kv, struct slice name, int64_t seq, struct row *row)
{
    return read_row(kv, DB_FETCH_OLD, &name, seq, false, row);
}

void history_release_old(struct kv *kv)
{
    sqlite3_reset(kv->db.stmts[DB_FETCH_OLD]);
}

int64_t history_value_bytes(struct kv *kv, int64_t seq)
{
    sqlite3_stmt *stmt = kv->db.stmts[DB_LENGTH];
    int64_t bytes = 0;
    int step;

    if (kv->dead) {
        return 0;
    }
    history_pin(kv);
    sqlite3_bind_int64(stmt, 1, seq);
    step = sqlite3_step(stmt);
    if (step == SQLITE_ROW) {
        bytes = sqlite3_column_int64(stmt, 0);
    } else if (step != SQLITE_DONE) {
        kv_fail_db(kv, "look up the size of a value");
    }
    sqlite3_reset(stmt);
    return bytes;
}

/* The next row of a search; false: there is none. */
static bool step_seek(struct kv *kv, sqlite3_stmt *stmt)
{
    int step = sqlite3_step(stmt);

    if (step != SQLITE_ROW && step != SQLITE_DONE && !cold_met(kv)) {
        kv_fail_db(kv, "look up a revision");
    }
    return step == SQLITE_ROW;
}

/* Revisions from 2 on have a row each at least, which bounds where rev begins; where they
 * have one each, nothing is looked for. */
int64_t history_before(struct kv *kv, int64_t rev)
{
    sqlite3_stmt *stmt = kv->db.stmts[DB_SEEK];
    int64_t low = 1; /* revisions can jump, so they do not bound the position */
    int64_t high = kv->meta.seq + 1;

    history_pin(kv);
    while (low < high && !kv->dead && !cold_met(kv)) {
        int64_t middle = low + (high - low) / 2;

        sqlite3_bind_int64(stmt, 1, middle);
        if (!step_seek(kv, stmt) || sqlite3_column_int64(stmt, 1) >= rev) {
            high = middle;
        } else {
            low = sqlite3_column_int64(stmt, 0) + 1;
        }
        sqlite3_reset(stmt);
    }
    return low - 1;
}

int64_t history_up_to(struct kv *kv, int64_t at_ms)
{
    int64_t low = 1;
    int64_t high = kv->meta.seq + 1;
    int64_t found = 0;

    while (low < high && !kv->dead && !cold_met(kv)) {
        int64_t middle = low + (high - low) / 2;
        sqlite3_stmt *stmt = history_times(kv, middle, 1);

        if (!step_seek(kv, stmt) || sqlite3_column_int64(stmt, 2) > at_ms) {
            high = middle;
        } else {
            found = sqlite3_column_int64(stmt, 0);
            low = found + 1;
        }
        sqlite3_reset(stmt);
    }
    return found;
}

sqlite3_stmt *history_times(struct kv *kv, int64_t seq, size_t limit)
{
    sqlite3_stmt *stmt = kv->db.stmts[DB_TIMES];

    history_pin(kv);
    sqlite3_bind_int64(stmt, 1, seq);
    sqlite3_bind_int64(stmt, 2, (int64_t)limit);
    return stmt;
}

sqlite3_stmt *history_follow(struct kv *kv, int64_t seq, size_t limit)
{
    sqlite3_stmt *stmt = kv->db.stmts[DB_FOLLOW];

    if (kv->dead) {
        return NULL;
    }
    history_pin(kv);
    sqlite3_bind_int64(stmt, 1, seq);
    sqlite3_bind_int64(stmt, 2, (int64_t)limit);
    return stmt;
}

/* SQLite ends a transaction of reads by itself when the disk fails: not every statement
 * whose answer matters little says so. */
void history_unpin(struct kv *kv)
{
    if (!kv->pinned) {
        return;
    }
    kv->pinned = false;
    if (sqlite3_get_autocommit(kv->db.conn) != 0) {
        kv_fail(kv, "read the database: disk I/O error");
    } else {
        kv_db_run(kv, DB_COMMIT, "end reading");
    }
}
