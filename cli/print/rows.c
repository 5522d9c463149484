/* Uses libsmartcols, which accounts for the display width of characters. */
#include "cli/print/rows.h"

#include <libsmartcols/libsmartcols.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/check.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"

#define ROWS_TEXT_MAX 1024

void rows_open(struct rows *rows, struct printer *printer, const char *const *headings)
{
    *rows = (struct rows){.printer = printer};
    for (; headings[rows->columns] != NULL; rows->columns++) {
        CHECK(rows->columns < ROWS_COLUMNS);
        rows->headings[rows->columns] = headings[rows->columns];
    }
}

void rows_add(struct rows *rows, struct slice text)
{
    rows->cells = array_grow(rows->cells, rows->n, &rows->capacity, sizeof(*rows->cells));
    rows->cells[rows->n++] = quote_unless_plain(text);
}

void rows_add_text(struct rows *rows, const char *format, ...)
{
    char text[ROWS_TEXT_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    rows_add(rows, slice_str(text));
}

void rows_add_bytes(struct rows *rows, ProtobufCBinaryData bytes)
{
    struct printer to_text = *rows->printer;
    char *text = NULL;
    size_t len;

    to_text.out = open_memstream(&text, &len);
    CHECK(to_text.out != NULL);
    print_plain(&to_text, bytes);
    fclose(to_text.out);
    rows_add(rows, slice_of(text, len));
    free(text);
}

static bool is_empty(const struct rows *rows, size_t column)
{
    for (size_t i = column; i < rows->n; i += rows->columns) {
        if (*rows->cells[i] != '\0') {
            return false;
        }
    }
    return true;
}

/* Prints the text without trailing spaces. */
static void print_trimmed(FILE *out, char *text)
{
    char *rest = text;
    char *line;

    while ((line = strsep(&rest, "\n")) != NULL && (rest != NULL || *line != '\0')) {
        size_t len = strlen(line);

        while (len > 0 && line[len - 1] == ' ') {
            len--;
        }
        fprintf(out, "%.*s\n", (int)len, line);
    }
}

static void fill(const struct rows *rows, struct libscols_table *table, bool headings)
{
    bool shown[ROWS_COLUMNS];

    for (size_t column = 0; column < rows->columns; column++) {
        shown[column] = !is_empty(rows, column);
        if (shown[column]) {
            scols_table_new_column(table, headings ? rows->headings[column] : "", 0, 0);
        }
    }
    for (size_t i = 0; i < rows->n; i += rows->columns) {
        struct libscols_line *line = scols_table_new_line(table, NULL);
        size_t place = 0;

        for (size_t column = 0; column < rows->columns; column++) {
            if (shown[column]) {
                scols_line_set_data(line, place++, rows->cells[i + column]);
            }
        }
    }
}

void rows_print_table(FILE *out, struct libscols_table *table)
{
    char *text = NULL;

    scols_table_set_termforce(table, SCOLS_TERMFORCE_NEVER);
    scols_table_set_column_separator(table, "  ");
    if (scols_table_get_nlines(table) > 0 &&
        scols_print_table_to_string(table, &text) == 0) {
        print_trimmed(out, text);
    }
    free(text);
    scols_unref_table(table);
}

void rows_close(struct rows *rows)
{
    struct libscols_table *table = scols_new_table();

    scols_table_enable_noheadings(table, rows->printer->format != PRINT_TABLE);
    scols_table_enable_noencoding(table, 1); /* cells are already quoted */
    fill(rows, table, rows->printer->format == PRINT_TABLE);
    rows_print_table(rows->printer->out, table);
    for (size_t i = 0; i < rows->n; i++) {
        free(rows->cells[i]);
    }
    free(rows->cells);
    *rows = (struct rows){0};
}
