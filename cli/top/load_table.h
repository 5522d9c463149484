/* One table of kvctl top: merges the rows of several members, ranks them and prints the
 * heaviest. */
#ifndef KVD_CLI_TOP_LOAD_TABLE_H
#define KVD_CLI_TOP_LOAD_TABLE_H

#include "cli/print/print.h"
#include "diagnosis.pb-c.h"

#define LOAD_BY_ALL (-1) /* ranks by a weighted sum of all columns */

struct load_row;

/* Set the first three fields and zero the rest. */
struct load_table {
    const char *heading;   /* of the name column */
    const char *json_name; /* of the table */
    const char *unnamed;   /* shown for the empty name */
    struct load_row *rows; /* private, as all below */
    size_t n;
    size_t room;
    bool evicted;
};

/* Finds a column by its --sort name. Returns false if there is none. */
bool load_column_find(const char *name, int *column);

/* Adds one member's rows, whose names it borrows. If name is not NULL, they all go into
 * the row with that name. Leases are the same on all members, so only one may add them.
 */
void load_table_add(struct load_table *table, const Kvd__V1__TopTable *rows,
                    int64_t duration_ms, bool with_leases, const char *name);

/* Sorts the rows, and folds all but the first `limit` into one. A limit of 0 keeps all.
 */
void load_table_rank(struct load_table *table, int column, size_t limit);

/* Whether a member evicted rows, which makes the figures lower bounds. */
bool load_table_is_inexact(const struct load_table *table);

void load_table_print(const struct load_table *table, struct printer *printer);
void load_table_print_json(const struct load_table *table, struct printer *printer);
void load_table_close(struct load_table *table);

#endif
