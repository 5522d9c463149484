/* Reads of the history by seq. An error of SQLite is fatal for the store; so is a row
 * whose checksum does not match or that belongs to another key (bit rot, a misdirected
 * write): nobody may see its value. */
#include "kv/sqlite/history.h"

#include <inttypes.h>

#include "base/check.h"
#include "base/minmax.h"
#include "kv/kv_private.h"

#define ROWS_AHEAD 256 /* prefetched for a cursor */
#define NEAR_ROWS  8   /* a bulk read this close to the last one tries a step first */

static void take_columns(sqlite3_stmt *stmt, struct row *row)
{
    *row = (struct row){
        .seq = sqlite3_column_int64(stmt, 0),
        .rev = sqlite3_column_int64(stmt, 1),
        .prev = sqlite3_column_int64(stmt, 2),
        .created = sqlite3_column_int64(stmt, 3),
        .number = sqlite3_column_int64(stmt, 4),
        .lease = sqlite3_column_int64(stmt, 5),
        .hash = (uint64_t)sqlite3_column_int64(stmt, 6),
        .key = db_blob(stmt, 7),
        .value = db_blob(stmt, 8),
        .author = {.at_ms = sqlite3_column_int64(stmt, 9),
                   .user = db_blob(stmt, 10),
                   .address = db_blob(stmt, 11)},
    };
}

bool history_row(sqlite3_stmt *stmt, struct row *row)
{
    uint64_t stored;

    take_columns(stmt, row);
    stored = row->hash;
    row->hash = hash_row(row);
    return row->hash == stored;
}

void history_number(struct kv *kv, struct row *row)
{
    CHECK(kv->in_batch);
    row->seq = ++kv->meta.seq;
    row->hash = hash_row(row);
    kv->meta.state_sum += row->hash;
    kv->meta.row_count++;
    kv->value_max = u64_max(kv->value_max, row->value.len);
    compact_owe(kv, row->value.len);
}

/* ---- the connection ---- */

static void run(struct kv *kv, enum db_stmt which, const char *what)
{
    if (!kv->dead && sqlite3_step(kv->db.stmts[which]) != SQLITE_DONE) {
        kv_fail_db(kv, what);
    }
    sqlite3_reset(kv->db.stmts[which]);
}

static void pin(struct kv *kv)
{
    if (!kv->pinned) {
        kv->pinned = true;
        run(kv, DB_PIN, "begin to read");
    }
}

/* SQLite ends a read transaction automatically when the disk fails. */
void history_unpin(struct kv *kv)
{
    if (!kv->pinned) {
        return;
    }
    kv->pinned = false;
    kv->bulk_seq = 0;
    sqlite3_reset(kv->db.stmts[DB_BULK]);
    if (sqlite3_get_autocommit(kv->db.conn) != 0) {
        kv_fail(kv, "read the database: disk I/O error");
    } else {
        run(kv, DB_COMMIT, "end reading");
    }
}

/* Steps a statement that returns whole rows. False: there is none, or the store failed.
 */
static bool step_row(struct kv *kv, sqlite3_stmt *stmt, struct row *row)
{
    uint64_t began_ns = env_mono_ns(kv->env);
    int step;

    pin(kv);
    step = sqlite3_step(stmt);
    if (step == SQLITE_ROW) {
        take_columns(stmt, row);
        cold_record_read(kv, began_ns, row->value.len);
    } else if (step != SQLITE_DONE) {
        kv_fail_db(kv, "read the history");
    }
    return step == SQLITE_ROW;
}

static int64_t stored_seq(const struct kv *kv)
{
    return kv->storage->state.stored.meta.seq;
}

/* ---- single rows ---- */

static bool step_to(struct kv *kv, enum db_stmt which, int64_t seq, struct row *row)
{
    sqlite3_stmt *stmt = kv->db.stmts[which];
    bool is_near =
        kv->bulk_seq != 0 && seq > kv->bulk_seq && seq <= kv->bulk_seq + NEAR_ROWS;
    bool found;

    if (which != DB_BULK) {
        sqlite3_bind_int64(stmt, 1, seq);
        return step_row(kv, stmt, row);
    }
    found = is_near && step_row(kv, stmt, row) && row->seq == seq;
    if (!found) {
        sqlite3_reset(stmt);
        sqlite3_bind_int64(stmt, 1, seq - 1);
        found = step_row(kv, stmt, row) && row->seq == seq;
    }
    kv->bulk_seq = found ? seq : 0;
    return found;
}

/* name: NULL: of whichever key. optional: a missing row is no damage. */
static bool read_row(struct kv *kv, enum db_stmt which, const struct slice *name,
                     int64_t seq, bool optional, struct row *row)
{
    if (!kv->dead && seq > stored_seq(kv)) {
        tail_get(&kv->storage->tail, seq, row);
        return true;
    }
    if (!kv->dead && !cold_defers(kv, seq, 1, true)) {
        bool found = step_to(kv, which, seq, row);

        if (found && history_is_intact(row) &&
            (name == NULL || slice_eq(row->key, *name))) {
            return true;
        }
        if (found || !optional) {
            kv_fail_damaged(kv,
                            "row %" PRId64
                            " of the history is damaged or missing; re-seed this member",
                            seq);
        }
    }
    *row = (struct row){.seq = seq};
    return false;
}

/* A large row is cached only by a listing: a write that reads it would pay for a copy. */
static bool read_cached(struct kv *kv, enum record_use use, struct slice name,
                        int64_t seq, struct row *row)
{
    const struct record *record =
        kv->dead ? NULL : record_cache_find(&kv->cache, seq, use);

    if (record != NULL) {
        record_unpack(record_bytes(record), seq, row);
        if (slice_eq(row->key, name)) {
            return true;
        }
    }
    if (!read_row(kv, use == RECORD_GET ? DB_FETCH : DB_BULK, &name, seq, false, row)) {
        return false;
    }
    if (row->number != 0 && row->value.len < kv->listing_bytes) {
        record_cache_offer(&kv->cache, row, use);
    }
    return true;
}

bool history_read(struct kv *kv, struct slice name, int64_t seq, struct row *row)
{
    return read_cached(kv, RECORD_GET, name, seq, row);
}

bool history_read_whole(struct kv *kv, struct slice name, int64_t seq, struct row *row)
{
    return read_row(kv, DB_FETCH, &name, seq, false, row);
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

bool history_read_bulk(struct kv *kv, struct slice name, int64_t seq, struct row *row)
{
    return read_cached(kv, RECORD_SCAN, name, seq, row);
}

bool history_read_exactly(struct kv *kv, struct slice name, int64_t seq, struct row *row)
{
    kv->bulk_seq = seq == kv->bulk_seq + 1 ? kv->bulk_seq : 0;
    return read_row(kv, DB_BULK, &name, seq, false, row);
}

bool history_read_at(struct kv *kv, int64_t seq, bool optional, struct row *row)
{
    kv->bulk_seq = seq == kv->bulk_seq + 1 ? kv->bulk_seq : 0;
    return read_row(kv, DB_BULK, NULL, seq, optional, row);
}

int64_t history_value_bytes(struct kv *kv, int64_t seq)
{
    int64_t lease;

    return history_measure(kv, seq, &lease);
}

int64_t history_measure(struct kv *kv, int64_t seq, int64_t *lease)
{
    const struct record *record = record_cache_peek(&kv->cache, seq);
    sqlite3_stmt *stmt = kv->db.stmts[DB_SUM];
    uint64_t began_ns = env_mono_ns(kv->env);
    int64_t bytes = 0;
    struct row row;
    int step;

    *lease = 0;
    if (record != NULL || seq > stored_seq(kv)) {
        if (record != NULL) {
            record_unpack(record_bytes(record), seq, &row);
        } else {
            tail_get(&kv->storage->tail, seq, &row);
        }
        *lease = row.lease;
        return (int64_t)row.value.len;
    }
    if (kv->dead || cold_defers(kv, seq, 1, false)) {
        return 0;
    }
    pin(kv);
    sqlite3_bind_int64(stmt, 1, seq);
    step = sqlite3_step(stmt);
    if (step == SQLITE_ROW) {
        bytes = sqlite3_column_int64(stmt, 1);
        *lease = sqlite3_column_int64(stmt, 2);
    } else if (step != SQLITE_DONE) {
        kv_fail_db(kv, "look up the size of a value");
    }
    sqlite3_reset(stmt);
    cold_record_read(kv, began_ns, 0);
    return bytes;
}

/* ---- rows in order ---- */

struct history_cursor history_follow(struct kv *kv, int64_t seq, bool values)
{
    sqlite3_stmt *stmt = kv->db.stmts[values ? DB_FOLLOW : DB_HEADS];

    sqlite3_bind_int64(stmt, 1, seq);
    return (struct history_cursor){.kv = kv, .stmt = stmt, .seq = seq};
}

/* The database may already hold rows that are still in the tail. They are the same. */
bool history_next(struct history_cursor *cursor, struct row *row)
{
    struct kv *kv = cursor->kv;

    if (!kv->dead && cursor->seq < stored_seq(kv)) {
        if (cold_defers(kv, cursor->seq + 1, ROWS_AHEAD,
                        cursor->stmt == kv->db.stmts[DB_FOLLOW])) {
            return false;
        }
        if (step_row(kv, cursor->stmt, row)) {
            cursor->seq = row->seq;
            return true;
        }
        cursor->seq = stored_seq(kv); /* compaction removed the rest */
    }
    cursor->at_end = !kv->dead && cursor->seq >= kv->storage->tail.seq;
    if (kv->dead || cursor->at_end) {
        return false;
    }
    tail_get(&kv->storage->tail, ++cursor->seq, row);
    return true;
}

void history_end(struct history_cursor *cursor)
{
    sqlite3_reset(cursor->stmt);
}

/* The numbers of the first row at or after seq; false: there is none. */
static bool probe(struct kv *kv, int64_t seq, struct row *row)
{
    struct history_cursor cursor;
    bool found;

    if (seq <= stored_seq(kv) && cold_defers(kv, seq, 1, false)) {
        return false;
    }
    cursor = history_follow(kv, seq - 1, false);
    found = history_next(&cursor, row);
    history_end(&cursor);
    return found;
}

int64_t history_revision_from(struct kv *kv, int64_t seq)
{
    struct row row;

    return probe(kv, seq, &row) ? row.rev : 0;
}

/* Revisions can jump, so they do not bound the position of a row. */
int64_t history_before(struct kv *kv, int64_t rev)
{
    int64_t low = 1;
    int64_t high = kv->meta.seq + 1;

    while (low < high && !kv->dead && !cold_has_deferred(kv)) {
        int64_t middle = low + (high - low) / 2;
        struct row row;

        if (!probe(kv, middle, &row) || row.rev >= rev) {
            high = middle;
        } else {
            low = row.seq + 1;
        }
    }
    return low - 1;
}

int64_t history_up_to(struct kv *kv, int64_t at_ms)
{
    int64_t low = 1;
    int64_t high = kv->meta.seq + 1;
    int64_t found = 0;

    while (low < high && !kv->dead && !cold_has_deferred(kv)) {
        int64_t middle = low + (high - low) / 2;
        struct row row;

        if (!probe(kv, middle, &row) || row.author.at_ms > at_ms) {
            high = middle;
        } else {
            found = row.seq;
            low = found + 1;
        }
    }
    return found;
}
