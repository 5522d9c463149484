#include "cli/top/load_table.h"

#include <stdlib.h>

#include "api/bytes.h"
#include "base/array.h"
#include "base/mem.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"

#define FIELD(name) #name, offsetof(Kvd__V1__TopRow, name)

enum format { AS_NUMBER, AS_BYTES, AS_PERCENT /* of a second, from nanoseconds */ };

static const struct column {
    const char *option;
    const char *heading;
    const char *json_name;
    size_t offset;
    bool is_rate;
    enum format format;
    double unit; /* weighs as much as one request per second */
} columns[] = {
    {"requests", "REQUESTS/S", FIELD(requests), true, AS_NUMBER, 1},
    {"busy", "BUSY", FIELD(busy_ns), true, AS_PERCENT, 100000},
    {"received", "RECEIVED/S", FIELD(received_bytes), true, AS_BYTES, 4000},
    {"sent", "SENT/S", FIELD(sent_bytes), true, AS_BYTES, 4000},
    {"unread", "UNREAD", FIELD(unread_bytes), false, AS_BYTES, 4000},
    {"watches", "WATCHES", FIELD(watches), false, AS_NUMBER, 20},
    {"leases", "LEASES", FIELD(leases), false, AS_NUMBER, 20},
};

#define N_COLUMNS ARRAY_LEN(columns)

struct load_row {
    struct slice name;
    bool is_other; /* the sum of all rows that are not shown */
    uint64_t counts[N_COLUMNS];
    double values[N_COLUMNS]; /* for rates: each member's count by its own duration */
    double rank;
};

bool load_column_find(const char *name, int *column)
{
    for (size_t i = 0; i < N_COLUMNS; i++) {
        if (strcmp(name, columns[i].option) == 0) {
            *column = (int)i;
            return true;
        }
    }
    return false;
}

/* ---- merging ---- */

static struct load_row convert(const Kvd__V1__TopRow *from, int64_t duration_ms,
                               bool with_leases)
{
    Kvd__V1__TopRow counted = *from;
    struct load_row row = {.name = api_slice(from->name)};
    double seconds = (double)(duration_ms > 0 ? duration_ms : 1) / 1000;

    counted.leases = with_leases ? from->leases : 0;
    for (size_t i = 0; i < N_COLUMNS; i++) {
        memcpy(&row.counts[i], (const char *)&counted + columns[i].offset,
               sizeof(row.counts[i]));
        row.values[i] = (double)row.counts[i] / (columns[i].is_rate ? seconds : 1);
    }
    return row;
}

static bool is_idle(const struct load_row *row)
{
    static const uint64_t none[N_COLUMNS];

    return memcmp(row->counts, none, sizeof(none)) == 0;
}

static void append(struct load_table *table, struct load_row row)
{
    table->rows = array_grow(table->rows, table->n, &table->room, sizeof(*table->rows));
    table->rows[table->n++] = row;
}

static void fold(struct load_row *into, const struct load_row *row)
{
    for (size_t i = 0; i < N_COLUMNS; i++) {
        into->counts[i] += row->counts[i];
        into->values[i] += row->values[i];
    }
}

void load_table_add(struct load_table *table, const Kvd__V1__TopTable *rows,
                    int64_t duration_ms, bool with_leases, const char *name)
{
    struct load_row rest = convert(rows->evicted, duration_ms, with_leases);

    for (size_t i = 0; i < rows->n_rows; i++) {
        struct load_row row = convert(rows->rows[i], duration_ms, with_leases);

        if (name != NULL) {
            fold(&rest, &row);
        } else if (!is_idle(&row)) {
            append(table, row);
        }
    }
    if (name != NULL) {
        rest.name = slice_str(name);
        append(table, rest);
    } else if (!is_idle(&rest)) {
        rest.is_other = true;
        table->evicted = true;
        append(table, rest);
    }
}

/* ---- ranking ---- */

static int by_rank_and_name(const void *a, const void *b)
{
    const struct load_row *x = a;
    const struct load_row *y = b;

    if (x->is_other != y->is_other) {
        return x->is_other - y->is_other;
    }
    if (x->rank != y->rank) {
        return x->rank < y->rank ? 1 : -1;
    }
    return slice_cmp(x->name, y->name);
}

static void merge_equal_names(struct load_table *table)
{
    size_t n = 1;

    qsort(table->rows, table->n, sizeof(table->rows[0]), by_rank_and_name);
    for (size_t i = 1; i < table->n; i++) {
        if (by_rank_and_name(&table->rows[n - 1], &table->rows[i]) == 0) {
            fold(&table->rows[n - 1], &table->rows[i]);
        } else {
            table->rows[n++] = table->rows[i];
        }
    }
    table->n = n;
}

static double rank_of(const struct load_row *row, int column)
{
    double sum = 0;

    if (column != LOAD_BY_ALL) {
        return row->values[column];
    }
    for (size_t i = 0; i < N_COLUMNS; i++) {
        sum += row->values[i] / columns[i].unit;
    }
    return sum;
}

void load_table_rank(struct load_table *table, int column, size_t limit)
{
    if (table->n == 0) {
        return;
    }
    merge_equal_names(table);
    for (size_t i = 0; i < table->n; i++) {
        table->rows[i].rank = rank_of(&table->rows[i], column);
    }
    qsort(table->rows, table->n, sizeof(table->rows[0]), by_rank_and_name);
    if (limit > 0 && table->n > limit) {
        table->rows[limit].is_other = true;
        while (table->n > limit + 1) {
            fold(&table->rows[limit], &table->rows[--table->n]);
        }
    }
}

bool load_table_is_inexact(const struct load_table *table)
{
    return table->evicted;
}

/* ---- output ---- */

static void add_value(struct rows *rows, const struct column *column, double value)
{
    char text[SIZE_TEXT_MAX];

    if (column->format == AS_PERCENT) {
        rows_add_text(rows, "%.1f%%", value / 1e7);
    } else if (column->format == AS_BYTES) {
        size_text((int64_t)value, text);
        rows_add_text(rows, "%s", text);
    } else {
        bool is_small = column->is_rate && value > 0 && value < 10;

        rows_add_text(rows, is_small ? "%.1f" : "%.0f", value);
    }
}

void load_table_print(const struct load_table *table, struct printer *printer)
{
    const char *headings[N_COLUMNS + 2] = {table->heading};
    struct printer with_headings = *printer;
    struct rows rows;

    if (table->n == 0) {
        return;
    }
    for (size_t i = 0; i < N_COLUMNS; i++) {
        headings[i + 1] = columns[i].heading;
    }
    with_headings.format = PRINT_TABLE;
    fputc('\n', printer->out);
    rows_open(&rows, &with_headings, headings);
    for (size_t i = 0; i < table->n; i++) {
        const struct load_row *row = &table->rows[i];

        if (row->is_other || row->name.len == 0) {
            rows_add_text(&rows, "%s", row->is_other ? "(other)" : table->unnamed);
        } else {
            rows_add(&rows, row->name);
        }
        for (size_t k = 0; k < N_COLUMNS; k++) {
            add_value(&rows, &columns[k], row->values[k]);
        }
    }
    rows_close(&rows);
}

void load_table_print_json(const struct load_table *table, struct printer *printer)
{
    struct json *j = &printer->json;

    json_name(j, table->json_name);
    json_open_array(j);
    for (size_t i = 0; i < table->n; i++) {
        const struct load_row *row = &table->rows[i];

        json_open_object(j);
        if (row->is_other) {
            json_name(j, "other");
            json_bool(j, true);
        } else {
            print_json_bytes(printer, "name", "name_base64", api_bytes(row->name));
        }
        for (size_t k = 0; k < N_COLUMNS; k++) {
            json_name(j, columns[k].json_name);
            json_uint(j, row->counts[k]);
        }
        json_close_object(j);
    }
    json_close_array(j);
}

void load_table_close(struct load_table *table)
{
    free(table->rows);
    table->rows = NULL;
    table->n = table->room = 0;
}
