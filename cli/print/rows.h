/* Prints rows in aligned columns, with headings for -w table. A column that is empty in
 * every row is omitted. User-supplied text is printed verbatim only if it is safe. */
#ifndef KVD_CLI_PRINT_ROWS_H
#define KVD_CLI_PRINT_ROWS_H

#include "cli/print/print.h"

#define ROWS_COLUMNS 8

struct rows {
    struct printer *printer;            /* all fields are private */
    const char *headings[ROWS_COLUMNS]; /* NULL-terminated */
    size_t columns;
    char **cells;
    size_t n, capacity;
};

/* headings: NULL-terminated. */
void rows_open(struct rows *rows, struct printer *printer, const char *const *headings);

/* Adds the next cell, in row order. */
void rows_add(struct rows *rows, struct slice text);
void rows_add_text(struct rows *rows, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Adds a key or value in the printer's encoding. */
void rows_add_bytes(struct rows *rows, ProtobufCBinaryData bytes);

/* Prints the rows and frees them. */
void rows_close(struct rows *rows);

/* Prints and frees a libsmartcols table in the same style: no truncation, two spaces
 * between columns, no trailing spaces. */
void rows_print_table(FILE *out, struct libscols_table *table);

#endif
