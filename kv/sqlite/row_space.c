/* The estimate follows sqlite.org/fileformat2.html, "B-tree pages": a record that exceeds
 * a page spills whole overflow pages, and a leaf holds only whole cells. It assumes that
 * the neighbors of a row have its size. */
#include "kv/sqlite/row_space.h"

#define LOCAL_MAX      (DB_PAGE_BYTES - 35)
#define LOCAL_MIN      ((DB_PAGE_BYTES - 12) * 32 / 255 - 23)
#define OVERFLOW_BYTES (DB_PAGE_BYTES - 4)
#define LEAF_BYTES     (DB_PAGE_BYTES - 8)
#define RECORD_BYTES   44 /* typical for the header and the other columns */
#define CELL_BYTES     7  /* pointer, length and row number */

static int64_t packed_bytes(int64_t record)
{
    int64_t local = record;
    int64_t overflow_pages = 0;

    if (record > LOCAL_MAX) {
        local = LOCAL_MIN + (record - LOCAL_MIN) % OVERFLOW_BYTES;
        local = local <= LOCAL_MAX ? local : LOCAL_MIN;
        overflow_pages = (record - local + OVERFLOW_BYTES - 1) / OVERFLOW_BYTES;
    }
    return overflow_pages * DB_PAGE_BYTES +
           DB_PAGE_BYTES / (LEAF_BYTES / (local + CELL_BYTES));
}

void row_space_count(struct row_space *space, size_t variable_bytes, int sign)
{
    space->charged += sign * (ROW_SPACE_OVERHEAD + (int64_t)variable_bytes);
    space->packed += sign * packed_bytes(RECORD_BYTES + (int64_t)variable_bytes);
}
