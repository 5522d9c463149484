/* The table of all changes, in order. Values are only there. */
#ifndef KVD_KV_SQLITE_HISTORY_H
#define KVD_KV_SQLITE_HISTORY_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "kv/sqlite/db.h"
#include "kv/sqlite/hash.h"

struct kv;

/* Appends a row as the next one and returns its seq. Inside a batch. Tombstones are
 * gathered, for many at once take less time: history_flush must follow before their key
 * or author goes, and before anybody else reads the history. */
struct tombstones {
    struct row rows[DB_TOMBSTONES];
    size_t n;
};
int64_t history_append(struct kv *kv, struct row *row);
void history_flush(struct kv *kv);

/* The row of a version that the index knows; a row that is missing or damaged is fatal.
 * Borrowed until history_release, which must follow also when this returned false: the
 * store failed, or the row is not in memory (cold_met), and what we have is empty. */
bool history_read(struct kv *kv, struct slice name, int64_t seq, struct row *row);
bool history_read_any(struct kv *kv, int64_t seq, struct row *row); /* of any key */
/* The same for a row that compaction may have removed: false if it is missing. */
bool history_find(struct kv *kv, int64_t seq, struct row *row);
void history_release(struct kv *kv);

/* The same for a second row, while the first may be in use. */
bool history_read_old(struct kv *kv, struct slice name, int64_t seq, struct row *row);
void history_release_old(struct kv *kv);

/* Of its value; 0 also when it is gone, or the store has failed. */
int64_t history_value_bytes(struct kv *kv, int64_t seq);

/* The row after which those of revision rev or a later one follow; at most the store's
 * revision. Any row, when what it needs is not in memory (cold_met). */
int64_t history_before(struct kv *kv, int64_t rev);

/* A row that is not later than at_ms, while one behind it is; 0: there is none. Any row,
 * when what it needs is not in memory (cold_met). */
int64_t history_up_to(struct kv *kv, int64_t at_ms);

/* Rows from seq on, as DB_TIMES has them: to be stepped and reset. */
sqlite3_stmt *history_times(struct kv *kv, int64_t seq, size_t limit);

/* Rows after seq in order, as DB_FOLLOW has them: NULL when the store has failed. Step
 * it, read with history_row, reset it. */
sqlite3_stmt *history_follow(struct kv *kv, int64_t seq, size_t limit);

/* Outside a batch the first read begins a read transaction, so that many reads look at
 * the WAL once. The other ends it: before a batch, and once a turn. */
void history_pin(struct kv *kv);
void history_unpin(struct kv *kv);

/* Reads the columns of DB_FETCH and DB_FOLLOW; false: the checksum does not match. */
bool history_row(sqlite3_stmt *stmt, struct row *row);

#endif
