/* Sums load by name in bounded memory, and keeps the heaviest names.
 *
 * Sums are exact for up to TALLY_ROWS names. Beyond that, light rows are evicted by the
 * algorithm of Misra and Gries ("Finding repeated elements", 1982), applied to each
 * column. A row then lacks at most 1/TALLY_KEPT of the column's total, and the rows and
 * `evicted` still add up to that total. Nothing can fail. */
#ifndef KVD_NODE_METRICS_TALLY_H
#define KVD_NODE_METRICS_TALLY_H

#include "base/map.h"

#define TALLY_ROWS 1024
#define TALLY_KEPT 64 /* the most rows that one column saves from an eviction */

enum tally_column {
    TALLY_REQUESTS,
    TALLY_BUSY,
    TALLY_RECEIVED,
    TALLY_SENT,
    TALLY_UNREAD,
    TALLY_WATCHES,
    TALLY_LEASES,
    TALLY_NCOLUMNS,
};

struct tally_counts {
    uint64_t of[TALLY_NCOLUMNS];
};

struct tally_row {
    struct map_link link;       /* private */
    struct tally_counts credit; /* private: the counts, reduced by each eviction */
    struct tally_counts counts;
    size_t len;
    uint8_t name[];
};

/* A zeroed struct is an empty tally. */
struct tally {
    struct map by_name; /* private */
    struct tally_row *rows[TALLY_ROWS];
    size_t n;
    struct tally_counts evicted;
};

/* Copies the name; the caller bounds its length. */
void tally_add(struct tally *tally, struct slice name, const struct tally_counts *counts);

void tally_close(struct tally *tally);

#endif
