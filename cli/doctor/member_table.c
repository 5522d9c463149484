/* Each row shows what the member reports about itself, and judges nothing. */
#include "cli/doctor/member_table.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/doctor/diagnosis.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"

#define UNKNOWN "unknown"

struct member_row {
    uint64_t id;
    const char *name;
    struct source *source; /* NULL if it did not respond, as are the next two */
    const Etcdserverpb__StatusResponse *status;
    const Kvd__V1__ReportResponse *report;
};

/* A member's latest backup or off-site copy. */
struct copy {
    bool is_known; /* whether it is enabled */
    bool enabled;
    int64_t at_ms; /* 0: unknown */
};

/* ---- reading ---- */

/* The first responses can be seconds apart, which a busy cluster would show as lag. */
static void refresh_status(void *owner, struct source *source)
{
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    const struct member_table *table = owner;

    for (size_t i = 0; i < table->n; i++) {
        struct member_row *row = &table->rows[i];

        if (row->source == source && row->status != NULL &&
            source_call(source, &client_status, &request.base, &row->status, NULL) != 0) {
            row->status = NULL;
        }
    }
}

static int compare_names(const void *a, const void *b)
{
    return strverscmp(((const struct member_row *)a)->name,
                      ((const struct member_row *)b)->name);
}

struct member_table member_table_read(struct sources *sources, struct arena *arena)
{
    struct member_table table = {
        .n = sources->members != NULL ? sources->members->n_members : 0};

    table.rows = arena_zero(arena, (table.n + 1) * sizeof(*table.rows));
    for (size_t i = 0; i < table.n; i++) {
        struct member_row *row = &table.rows[i];
        char id[17];

        row->id = sources->members->members[i]->id;
        row->name = arena_text(arena, sources_name(sources, row->id, id));
        for (size_t k = 0; k < sources->n && row->status == NULL; k++) {
            struct source *source = &sources->items[k];

            if (source->id == row->id && !sources_is_foreign(sources, source)) {
                row->source = source;
                row->status = checkup_of(source)->status;
                row->report = checkup_of(source)->report;
            }
        }
    }
    qsort(table.rows, table.n, sizeof(*table.rows), compare_names);
    sources_ask(sources, refresh_status, &table);
    for (size_t i = 0; i < table.n; i++) {
        if (table.rows[i].status != NULL) {
            table.applied_max =
                u64_max(table.applied_max, table.rows[i].status->raftappliedindex);
        }
    }
    return table;
}

static const char *role_of(const struct member_row *row)
{
    if (row->status == NULL) {
        return NULL;
    }
    if (row->status->islearner) {
        return "learner";
    }
    if (row->status->leader == 0) {
        return "voter";
    }
    return row->status->leader == row->id ? "leader" : "follower";
}

/* Returns 0 if there is no quota, and -1 if that is unknown. */
static int64_t quota_of(const struct member_row *row)
{
    if (row->report != NULL) {
        return i64_max(row->report->quota_bytes, 0);
    }
    return row->status != NULL && row->status->dbsizequota > 0 ? row->status->dbsizequota
                                                               : -1;
}

static struct copy backup_of(const Kvd__V1__ReportResponse *report)
{
    if (report == NULL || report->vitals == NULL) {
        return (struct copy){0};
    }
    return (struct copy){true, report->vitals->backup_enabled, report->vitals->backup_ms};
}

static struct copy off_site_of(const Kvd__V1__ReportResponse *report)
{
    if (report == NULL || report->settings == NULL) {
        return (struct copy){0};
    }
    return (struct copy){
        true, report->settings->backup_sync == KVD__V1__BACKUP_COMMAND__COMMAND_SET,
        report->backup_sync_ms};
}

/* ---- text ---- */

/* Both times are from the member's clock, so a clock offset does not change the age. */
static void add_age(struct rows *rows, const struct member_row *row, struct copy copy)
{
    int64_t s;

    if (copy.at_ms == 0) {
        rows_add_text(rows, copy.is_known && !copy.enabled ? "off" : UNKNOWN);
        return;
    }
    s = i64_max(row->report->wall_ms - copy.at_ms, 0) / 1000;
    if (s < 120) {
        rows_add_text(rows, "%" PRId64 "s ago", s);
    } else if (s < 7200) {
        rows_add_text(rows, "%" PRId64 "m ago", s / 60);
    } else if (s < 172800) {
        rows_add_text(rows, "%" PRId64 "h ago", s / 3600);
    } else {
        rows_add_text(rows, "%" PRId64 "d ago", s / 86400);
    }
}

static void add_space(struct rows *rows, const struct member_row *row)
{
    char size[SIZE_TEXT_MAX];

    if (row->status == NULL) {
        rows_add_text(rows, UNKNOWN);
    } else if (quota_of(row) > 0) {
        rows_add_text(rows, "%" PRId64 "%%",
                      row->status->dbsizeinuse * 100 / quota_of(row));
    } else {
        size_text(row->status->dbsizeinuse, size);
        rows_add(rows, slice_str(size));
    }
}

/* Returns -1 if it is unknown. */
static int64_t lag_of(const struct member_table *table, const struct member_row *row)
{
    return row->status != NULL
               ? (int64_t)(table->applied_max - row->status->raftappliedindex)
               : -1;
}

void member_table_print(const struct member_table *table, FILE *out)
{
    static const char *const headings[] = {"MEMBER", "ROLE",   "KVD",      "LAG",
                                           "SPACE",  "BACKUP", "OFF-SITE", NULL};
    struct printer printer = {.out = out, .format = PRINT_TABLE};
    struct rows rows;

    rows_open(&rows, &printer, headings);
    for (size_t i = 0; i < table->n; i++) {
        const struct member_row *row = &table->rows[i];
        const char *role = role_of(row);

        rows_add(&rows, slice_str(row->name));
        rows_add(&rows, slice_str(role != NULL ? role : UNKNOWN));
        rows_add(&rows, slice_str(row->report != NULL ? row->report->version : UNKNOWN));
        if (row->status != NULL) {
            rows_add_text(&rows, "%" PRId64, lag_of(table, row));
        } else {
            rows_add_text(&rows, UNKNOWN);
        }
        add_space(&rows, row);
        add_age(&rows, row, backup_of(row->report));
        add_age(&rows, row, off_site_of(row->report));
    }
    rows_close(&rows);
}

/* ---- JSON ---- */

static void write_count(struct json *j, const char *name, int64_t count)
{
    json_name(j, name);
    if (count >= 0) {
        json_int(j, count);
    } else {
        json_none(j);
    }
}

static void write_copy(struct json *j, const char *name, struct copy copy)
{
    char at[MOMENT_TEXT_MAX];

    json_name(j, name);
    if (!copy.is_known) {
        json_none(j);
        return;
    }
    moment_text(copy.at_ms, at);
    json_open_object(j);
    json_name(j, "enabled");
    json_bool(j, copy.enabled);
    diagnosis_write_text(j, "at", copy.at_ms != 0 ? at : NULL);
    json_close_object(j);
}

void member_table_write_json(const struct member_table *table, struct json *j)
{
    json_name(j, "members");
    json_open_array(j);
    for (size_t i = 0; i < table->n; i++) {
        const struct member_row *row = &table->rows[i];

        json_open_object(j);
        diagnosis_write_text(j, "name", row->name);
        json_id(j, "member_id", "member_hex", row->id);
        diagnosis_write_text(j, "role", role_of(row));
        diagnosis_write_text(j, "version",
                             row->report != NULL ? row->report->version : NULL);
        write_count(j, "lag", lag_of(table, row));
        write_count(j, "used_bytes", row->status != NULL ? row->status->dbsizeinuse : -1);
        write_count(j, "quota_bytes", quota_of(row));
        write_copy(j, "backup", backup_of(row->report));
        write_copy(j, "off_site", off_site_of(row->report));
        json_close_object(j);
    }
    json_close_array(j);
}
