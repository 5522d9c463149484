/* The space that rows of the history take, computed from their sizes alone. Both sums are
 * additive, so they follow inserts and removals exactly and need not be stored. */
#ifndef KVD_KV_SQLITE_ROW_SPACE_H
#define KVD_KV_SQLITE_ROW_SPACE_H

#include <stddef.h>
#include <stdint.h>

#include "kv/sqlite/db.h"
#include "kv/sqlite/hash.h"

/* Per row: numbers, checksum, client address and headers. Most rows take a little more.
 */
#define ROW_SPACE_OVERHEAD 48
#define ROW_SPACE_EMPTY    (7 * (int64_t)DB_PAGE_BYTES) /* the tables without rows */

struct row_space {
    int64_t charged; /* against the quota */
    int64_t packed;  /* estimated share of the pages of a newly written file */
};

static inline size_t row_space_variable(const struct row *row)
{
    return row->key.len + row->value.len + row->author.user.len;
}

/* Adds (sign 1) or subtracts (sign -1) a row with this many variable bytes. */
void row_space_count(struct row_space *space, size_t variable_bytes, int sign);

#endif
