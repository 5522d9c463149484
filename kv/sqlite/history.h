/* The table of all changes, in order. Values are only there. A row newer than the last
 * stored one is read from the tail, any other with the event loop's connection. */
#ifndef KVD_KV_SQLITE_HISTORY_H
#define KVD_KV_SQLITE_HISTORY_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "kv/sqlite/db.h"
#include "kv/sqlite/hash.h"

struct kv;

/* Makes a row the next one: sets its seq and hash, and counts it. Inside a batch; the
 * caller then adds it to the index and to the tail. */
void history_number(struct kv *kv, struct row *row);

/* The row of a version that the index knows; a row that is missing or damaged is fatal.
 * Borrowed until history_release, which must follow also when this returned false: the
 * store failed, or the read was deferred (cold_has_deferred), and the row is empty. It
 * may come from the cache, and then lacks prev, author and hash. */
bool history_read(struct kv *kv, struct slice name, int64_t seq, struct row *row);
/* The same with all columns, bypassing the cache. */
bool history_read_whole(struct kv *kv, struct slice name, int64_t seq, struct row *row);
bool history_read_any(struct kv *kv, int64_t seq, struct row *row); /* of any key */
/* The same for a row that compaction may have removed: false if it is missing. */
bool history_find(struct kv *kv, int64_t seq, struct row *row);
void history_release(struct kv *kv);

/* The same for a second row, while the first may be in use. */
bool history_read_old(struct kv *kv, struct slice name, int64_t seq, struct row *row);
void history_release_old(struct kv *kv);

/* As history_read for one of many rows: cached as part of a scan, and fastest when rows
 * are asked for in ascending order. Borrowed until the next call; needs no release. */
bool history_read_bulk(struct kv *kv, struct slice name, int64_t seq, struct row *row);

/* Like history_read_bulk, but bypasses the cache and never reads the value of a row in
 * between. */
bool history_read_exactly(struct kv *kv, struct slice name, int64_t seq, struct row *row);

/* Like history_read_exactly, for a row of any key. If it is optional, a missing row is
 * not damage, and the result is false. */
bool history_read_at(struct kv *kv, int64_t seq, bool optional, struct row *row);

/* Of its value; 0 also when it is gone, was deferred, or the store has failed. */
int64_t history_value_bytes(struct kv *kv, int64_t seq);
int64_t history_measure(struct kv *kv, int64_t seq, int64_t *lease); /* also its lease */

/* Rows in order. One cursor at a time, within a turn. */
struct history_cursor {
    struct kv *kv;
    sqlite3_stmt *stmt;
    int64_t seq; /* of the last row */
    bool at_end; /* false after a read that was deferred or failed */
};

/* Begins after seq. Without values, rows have none. Checksums are not verified: hash is
 * the stored one, see history_is_intact. */
struct history_cursor history_follow(struct kv *kv, int64_t seq, bool values);
bool history_next(struct history_cursor *cursor, struct row *row);
void history_end(struct history_cursor *cursor);

static inline bool history_is_intact(const struct row *row)
{
    return row->hash == hash_row(row);
}

/* The revision of the first row at or after seq; 0: there is none, or the read was
 * deferred (cold_has_deferred). */
int64_t history_revision_from(struct kv *kv, int64_t seq);

/* The row after which those of revision rev or a later one follow; at most the store's
 * revision. Any row, when a read was deferred (cold_has_deferred). */
int64_t history_before(struct kv *kv, int64_t rev);

/* A row that is not later than at_ms, while one behind it is; 0: there is none. Any row,
 * when a read was deferred (cold_has_deferred). */
int64_t history_up_to(struct kv *kv, int64_t at_ms);

/* The first read begins a read transaction, so that many reads look at the WAL once. This
 * ends it: once a turn, since it holds up checkpoints, and when rows leave the tail. */
void history_unpin(struct kv *kv);

/* Reads the columns of DB_FETCH and DB_FOLLOW; false: the checksum does not match. */
bool history_row(sqlite3_stmt *stmt, struct row *row);

#endif
