/* The members in the output of kvctl status. */
#ifndef KVD_CLI_DOCTOR_MEMBER_TABLE_H
#define KVD_CLI_DOCTOR_MEMBER_TABLE_H

#include "cli/doctor/checkup.h"

struct member_table {
    struct member_row *rows; /* ordered by name */
    size_t n;
    uint64_t applied_max; /* the highest applied index */
};

/* Builds a row for each listed member, whether or not it has responded. The table borrows
 * from the sources, which checkup_collect must have queried. */
struct member_table member_table_read(struct sources *sources, struct arena *arena);

void member_table_print(const struct member_table *table, FILE *out);

/* Writes the field "members" of an open object. Unknown values are null. */
void member_table_write_json(const struct member_table *table, struct json *j);

#endif
