/* The tail: changes that were applied but are not in the database yet, in batches. Each
 * batch becomes one transaction (storage.h). Readers find its rows here until then.
 *
 * The event loop fills the newest batch. A sealed batch never changes, so the storage
 * thread reads it without a lock. */
#ifndef KVD_KV_SQLITE_TAIL_H
#define KVD_KV_SQLITE_TAIL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buf.h"
#include "kv/key.h"
#include "kv/sqlite/db.h"
#include "kv/sqlite/hash.h"
#include "kv/sqlite/request_table.h"
#include "kv/sqlite/row_space.h"

#define TAIL_NUMBERS   3
#define TAIL_ROW_BYTES 64 /* in the database beside key and value, approximately */

/* A statement on a table other than history. Its parameters are the numbers, then the
 * blob if that is not empty. */
struct tail_statement {
    enum db_stmt which;
    int n_numbers;
    int64_t numbers[TAIL_NUMBERS];
    struct slice blob;
};

/* The state after a complete entry. */
struct tail_point {
    struct meta meta;
    uint64_t keys;     /* live */
    int64_t lease_row; /* the newest */
    struct request_marks requests;
    struct row_space history; /* of stored rows; kept by the writer */
};

struct tail_batch {
    struct tail_batch *next;
    int64_t first_seq;
    struct tail_row *rows; /* private */
    size_t n_rows;
    struct tail_statement *statements;
    size_t n_statements;
    struct buf requests; /* the newest records of the request log */
    size_t bytes;        /* in the database, approximately */
    size_t charged;      /* for its rows of the history; see row_space.h */
    struct arena arena;
    bool sealed;
    bool is_urgent; /* it holds more than changes of leases and of cluster time */
    /* Set by tail_commit. Later rows and statements must not be written. */
    struct tail_point point;
    size_t n_committed_statements;
    bool has_commit;
};

struct tail {
    struct tail_batch *first; /* NULL: the database is up to date */
    struct tail_batch *last;
    size_t bytes;
    size_t charged;
    int64_t seq; /* of the newest row */
};

/* Copies the row except for its key, which it borrows from the index. A deleted key thus
 * costs 24 bytes, whatever its length. Compaction only frees keys whose rows are stored.
 */
void tail_add_row(struct tail *tail, const struct key *key, const struct row *row);
void tail_add_statement(struct tail *tail, struct tail_statement statement);

/* Returns room for records of the request log; tail_commit must follow. Unless they
 * continue the records that were added before, those have been evicted. */
uint8_t *tail_add_requests(struct tail *tail, size_t len, bool continues);

/* Everything added so far belongs to complete entries. Seals a batch that is full. */
void tail_commit(struct tail *tail, const struct tail_point *point);

/* Rows are borrowed until their batch is dropped. The row must be in the tail. */
void tail_get(const struct tail *tail, int64_t seq, struct row *row);
void tail_batch_get(const struct tail_batch *batch, int64_t seq, struct row *row);

void tail_drop_first(struct tail *tail);

#endif
