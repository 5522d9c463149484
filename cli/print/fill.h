/* Wraps text at 80 columns. */
#ifndef KVD_CLI_PRINT_FILL_H
#define KVD_CLI_PRINT_FILL_H

#include <stddef.h>
#include <stdio.h>

#define FILL_COLUMNS 80

/* Prints text from the given column, where the cursor must be, and indents continuation
 * lines to that column. Ends with a newline. */
void fill_cell(FILE *out, size_t column, const char *text);

/* Rewraps each paragraph. Lines that begin with a space are printed unchanged. */
void fill_text(FILE *out, const char *text);

#endif
