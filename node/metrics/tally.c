#include "node/metrics/tally.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/mem.h"
#include "base/minmax.h"

_Static_assert(TALLY_KEPT *TALLY_NCOLUMNS < TALLY_ROWS, "an eviction must free rows");

static void add_counts(struct tally_counts *to, const struct tally_counts *counts)
{
    for (size_t i = 0; i < TALLY_NCOLUMNS; i++) {
        to->of[i] += counts->of[i];
    }
}

static int descending(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;

    return (x < y) - (x > y);
}

/* Afterwards at most TALLY_KEPT rows have credit in this column. */
static void reduce_credit(struct tally *tally, size_t column)
{
    uint64_t sorted[TALLY_ROWS];
    size_t n = 0;

    for (size_t i = 0; i < tally->n; i++) {
        sorted[n] = tally->rows[i]->credit.of[column];
        n += sorted[n] > 0;
    }
    if (n <= TALLY_KEPT) {
        return;
    }
    qsort(sorted, n, sizeof(sorted[0]), descending);
    for (size_t i = 0; i < tally->n; i++) {
        uint64_t *credit = &tally->rows[i]->credit.of[column];

        *credit -= u64_min(*credit, sorted[TALLY_KEPT]);
    }
}

static void evict(struct tally *tally)
{
    static const struct tally_counts none;
    size_t n = 0;

    for (size_t column = 0; column < TALLY_NCOLUMNS; column++) {
        reduce_credit(tally, column);
    }
    for (size_t i = 0; i < tally->n; i++) {
        struct tally_row *row = tally->rows[i];

        if (memcmp(&row->credit, &none, sizeof(none)) != 0) {
            tally->rows[n++] = row;
        } else {
            add_counts(&tally->evicted, &row->counts);
            map_remove(&tally->by_name, &row->link);
            free(row);
        }
    }
    tally->n = n;
}

static struct tally_row *row_for(struct tally *tally, struct slice name)
{
    struct map *map = &tally->by_name;
    struct tally_row *row;

    for (struct map_link *at = map_first(map, map_hash_bytes(map, name)); at != NULL;
         at = map_next(at)) {
        row = container_of(at, struct tally_row, link);
        if (slice_eq(slice_of(row->name, row->len), name)) {
            return row;
        }
    }
    if (tally->n == TALLY_ROWS) {
        evict(tally);
    }
    row = mem_zero(sizeof(*row) + name.len);
    row->len = name.len;
    if (name.len > 0) {
        memcpy(row->name, name.ptr, name.len);
    }
    map_add(map, &row->link, map_hash_bytes(map, name));
    tally->rows[tally->n++] = row;
    return row;
}

void tally_add(struct tally *tally, struct slice name, const struct tally_counts *counts)
{
    struct tally_row *row = row_for(tally, name);

    add_counts(&row->counts, counts);
    add_counts(&row->credit, counts);
}

void tally_close(struct tally *tally)
{
    map_close(&tally->by_name);
    while (tally->n > 0) {
        free(tally->rows[--tally->n]);
    }
}
