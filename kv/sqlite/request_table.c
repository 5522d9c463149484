/* Each transaction adds one row with all its records, keyed by the offset at which they
 * end, and deletes the rows that hold only evicted records. Row 0 holds the marks. Each
 * record has a checksum, and the state hash covers the records and the floor. */
#include "kv/sqlite/request_table.h"

#include <endian.h>
#include <inttypes.h>
#include <string.h>

#define MARKS_ROW 0
#define MARKS     3

static const char storing[] = "store the results of requests";
static const char loading[] = "read the results of requests";

/* ---- load ---- */

static bool load_marks(struct slice bytes, struct request_marks *marks)
{
    uint64_t words[MARKS];

    if (bytes.len != sizeof(words)) {
        return false;
    }
    memcpy(words, bytes.ptr, sizeof(words));
    *marks =
        (struct request_marks){le64toh(words[0]), le64toh(words[1]), le64toh(words[2])};
    return true;
}

static bool load_row(uint64_t row, struct slice bytes, struct request_log *log,
                     struct request_marks *marks)
{
    uint64_t live = row - log->end; /* the oldest row may begin with evicted records */

    if (row == MARKS_ROW) {
        bool good = load_marks(bytes, marks);

        log->first = log->end = marks->first;
        return good;
    }
    return row > log->end && live <= bytes.len &&
           (live == bytes.len || log->first == log->end) &&
           request_log_import(log, slice_of(bytes.ptr + bytes.len - live, live));
}

int request_table_load(struct db *db, struct request_log *log, uint64_t *floor,
                       struct err *err)
{
    struct request_marks marks = {0};
    sqlite3_stmt *stmt;
    int64_t exists = 0;
    bool good = true;
    int step = SQLITE_DONE;
    int rc = db_int(db, "SELECT count(*) FROM sqlite_schema WHERE name = 'request'",
                    &exists, err);

    if (rc != 0 || exists == 0) {
        return rc;
    }
    stmt = db_statement(db, DB_REQUEST_LOAD);
    if (stmt == NULL) {
        return db_error(db, err, loading);
    }
    while (good && (step = sqlite3_step(stmt)) == SQLITE_ROW) {
        good = load_row((uint64_t)sqlite3_column_int64(stmt, 0), db_blob(stmt, 1), log,
                        &marks);
    }
    if (good && step != SQLITE_DONE) {
        rc = db_error(db, err, loading);
    } else if (!good || log->end != marks.end) {
        rc = err_set(err, ERR_CORRUPT,
                     "the request table is damaged at offset %" PRIu64
                     "; re-seed this member",
                     log->end);
    }
    sqlite3_reset(stmt);
    *floor = marks.floor;
    return rc;
}

/* ---- store ---- */

static int run(struct db *db, enum db_stmt which, uint64_t row, struct slice bytes,
               struct err *err)
{
    sqlite3_stmt *stmt = db_statement(db, which);
    int rc;

    if (stmt == NULL) {
        return db_error(db, err, storing);
    }
    sqlite3_bind_int64(stmt, 1, (int64_t)row);
    if (bytes.len > 0) {
        sqlite3_bind_blob64(stmt, 2, bytes.ptr, bytes.len, SQLITE_STATIC);
    }
    rc = sqlite3_step(stmt) == SQLITE_DONE ? 0 : db_error(db, err, storing);
    sqlite3_reset(stmt);
    return rc;
}

/* Replies can contain values, and removed values are overwritten: they may be secrets. */
static int remove_rows(struct db *db, uint64_t first, struct err *err)
{
    int rc = db_overwrite(db, true, err);

    if (rc == 0) {
        rc = run(db, DB_REQUEST_REMOVE, first, (struct slice){0}, err);
    }
    (void)db_overwrite(db, false, NULL); /* failing only costs time */
    return rc;
}

int request_table_store(struct db *db, const struct request_marks *before,
                        const struct request_marks *now, struct slice added,
                        struct err *err)
{
    const uint64_t words[MARKS] = {htole64(now->first), htole64(now->end),
                                   htole64(now->floor)};
    int rc = 0;

    if (memcmp(before, now, sizeof(*now)) == 0) {
        return 0;
    }
    if (before->end == 0 && before->floor == 0) {
        rc = db_exec(db,
                     "CREATE TABLE request (row INTEGER PRIMARY KEY,"
                     " records BLOB NOT NULL)",
                     storing, err);
    }
    if (rc == 0 && now->first != before->first) {
        rc = remove_rows(db, now->first, err);
    }
    if (rc == 0 && added.len > 0 && now->first < now->end) {
        rc = run(db, DB_REQUEST_STORE, now->end, added, err);
    }
    return rc != 0 ? rc
                   : run(db, DB_REQUEST_STORE, MARKS_ROW, slice_of(words, sizeof(words)),
                         err);
}
