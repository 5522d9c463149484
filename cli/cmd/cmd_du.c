/* kvctl du: shows the space that keys and their history use, by prefix.
 *
 * Reads the pages of Diagnosis/DiskUsage and keeps only the largest rows. It prints
 * nothing unless every page was read. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/bytes.h"
#include "api/status.h"
#include "base/array.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/command.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"
#include "diagnosis.pb-c.h"

#define SPARE_ROWS 4096 /* beyond --limit, before the smallest are folded */

struct du_options {
    int64_t depth;
    int64_t limit;
};

static const struct du_options defaults = {.depth = 1, .limit = 20};

static const struct option_spec specs[] = {
    {"depth", 0, OPTION_NUMBER, offsetof(struct du_options, depth), "N",
     "group keys by N segments after PREFIX (default 1)"},
    {"limit", 0, OPTION_NUMBER, offsetof(struct du_options, limit), "N",
     "number of rows; 0 shows all (default 20)"},
};

struct du {
    size_t limit;
    Kvd__V1__DiskUsageRow *rows; /* own their prefixes */
    size_t n;
    size_t room;
    Kvd__V1__DiskUsageRow other; /* the sum of the rows beyond the limit */
    Kvd__V1__DiskUsageRow total;
    Etcdserverpb__ResponseHeader header; /* of the last page */
};

/* ---- collecting ---- */

static uint64_t size_of(const Kvd__V1__DiskUsageRow *row)
{
    return row->live_bytes + row->old_bytes;
}

static void fold(Kvd__V1__DiskUsageRow *into, const Kvd__V1__DiskUsageRow *row)
{
    into->keys += row->keys;
    into->live_bytes += row->live_bytes;
    into->old_versions += row->old_versions;
    into->old_bytes += row->old_bytes;
}

static int largest_first(const void *a, const void *b)
{
    const Kvd__V1__DiskUsageRow *x = a;
    const Kvd__V1__DiskUsageRow *y = b;

    if (size_of(x) != size_of(y)) {
        return size_of(x) < size_of(y) ? 1 : -1;
    }
    return slice_cmp(api_slice(x->prefix), api_slice(y->prefix));
}

static void keep_largest(struct du *du)
{
    if (du->n > 0) {
        qsort(du->rows, du->n, sizeof(du->rows[0]), largest_first);
    }
    while (du->limit > 0 && du->n > du->limit) {
        fold(&du->other, &du->rows[--du->n]);
        free(du->rows[du->n].prefix.data);
    }
}

static void add_row(struct du *du, const Kvd__V1__DiskUsageRow *row)
{
    fold(&du->total, row);
    if (du->n > 0 &&
        slice_eq(api_slice(du->rows[du->n - 1].prefix), api_slice(row->prefix))) {
        fold(&du->rows[du->n - 1], row);
        return;
    }
    if (du->limit > 0 && du->n > du->limit + SPARE_ROWS) {
        keep_largest(du);
    }
    du->rows = array_grow(du->rows, du->n, &du->room, sizeof(*du->rows));
    du->rows[du->n] = *row;
    du->rows[du->n++].prefix.data = mem_dup(row->prefix.data, row->prefix.len);
}

static int read_pages(struct du *du, struct client *client,
                      Kvd__V1__DiskUsageRequest request, struct err *err)
{
    struct arena arena;
    int rc;

    arena_init(&arena, LIMIT_CLIENT_ARENA);
    do {
        const Kvd__V1__DiskUsageResponse *res;

        rc = client_call(client, &client_disk_usage, &request.base, &arena, &res, err);
        free(request.next_key.data);
        if (rc != 0) {
            break;
        }
        for (size_t i = 0; i < res->n_rows; i++) {
            add_row(du, res->rows[i]);
        }
        du->header = res->header != NULL ? *res->header : du->header;
        request.next_row = res->next_row;
        request.next_key.len = res->next_key.len;
        request.next_key.data =
            res->next_key.len > 0 ? mem_dup(res->next_key.data, res->next_key.len) : NULL;
        arena_reset(&arena);
    } while (request.next_key.data != NULL);
    arena_close(&arena);
    if (rc == ERR_REFUSED && client_status_code(client) == GRPC_UNIMPLEMENTED) {
        return err_set(err, rc,
                       "the server (etcd or an earlier kvd) does not support kvctl du");
    }
    return rc;
}

/* ---- output ---- */

static void add_size(struct rows *rows, uint64_t bytes)
{
    char text[SIZE_TEXT_MAX];

    size_text((int64_t)bytes, text);
    rows_add_text(rows, "%s", text);
}

static void add_line(struct rows *rows, const Kvd__V1__DiskUsageRow *row,
                     const char *label)
{
    if (label != NULL) {
        rows_add_text(rows, "%s", label);
    } else {
        rows_add_bytes(rows, row->prefix);
    }
    add_size(rows, size_of(row));
    rows_add_text(rows, "%" PRIu64, row->keys);
    add_size(rows, row->live_bytes);
    rows_add_text(rows, "%" PRIu64, row->old_versions);
    add_size(rows, row->old_bytes);
}

static void print_text(const struct du *du, const struct printer *printer)
{
    static const char *const headings[] = {"PREFIX",       "SIZE",    "KEYS", "LIVE",
                                           "OLD VERSIONS", "HISTORY", NULL};
    struct printer with_headings = *printer;
    struct rows rows;

    with_headings.format = PRINT_TABLE;
    rows_open(&rows, &with_headings, headings);
    for (size_t i = 0; i < du->n; i++) {
        add_line(&rows, &du->rows[i], NULL);
    }
    if (size_of(&du->other) > 0) {
        add_line(&rows, &du->other, "(other)");
    }
    add_line(&rows, &du->total, "(total)");
    rows_close(&rows);
}

static void print_json_row(struct printer *p, const Kvd__V1__DiskUsageRow *row)
{
    struct json *j = &p->json;

    json_open_object(j);
    print_json_bytes(p, "prefix", "prefix_base64", row->prefix);
    json_name(j, "keys");
    json_uint(j, row->keys);
    json_name(j, "live_bytes");
    json_uint(j, row->live_bytes);
    json_name(j, "old_versions");
    json_uint(j, row->old_versions);
    json_name(j, "old_bytes");
    json_uint(j, row->old_bytes);
    json_close_object(j);
}

static void print_json(const struct du *du, struct printer *p)
{
    json_name(&p->json, "prefixes");
    json_open_array(&p->json);
    for (size_t i = 0; i < du->n; i++) {
        print_json_row(p, &du->rows[i]);
    }
    json_close_array(&p->json);
    json_name(&p->json, "other");
    print_json_row(p, &du->other);
    json_name(&p->json, "total");
    print_json_row(p, &du->total);
}

/* ---- the command ---- */

static enum exit_code run_du(struct session *session, const void *values,
                             const char **args, size_t n_args, struct err *err)
{
    const struct du_options *options = values;
    Kvd__V1__DiskUsageRequest request = KVD__V1__DISK_USAGE_REQUEST__INIT;
    struct du du = {.limit = (size_t)options->limit,
                    .header = ETCDSERVERPB__RESPONSE_HEADER__INIT};
    struct printer *p = &session->printer;
    int rc;

    if (options->depth < 1 || options->depth > LIMIT_GROUP_NAME) {
        return command_fail(err, EXIT_ARGUMENTS, "--depth must be between 1 and %d",
                            LIMIT_GROUP_NAME);
    }
    if (options->limit < 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--limit must not be negative");
    }
    request.prefix = api_bytes(slice_str(n_args > 0 ? args[0] : ""));
    request.depth = (uint32_t)options->depth;
    rc = read_pages(&du, session_client(session), request, err);
    keep_largest(&du);
    if (rc == 0 && print_json_open(p, &du.header)) {
        print_json(&du, p);
        print_json_close(p);
    } else if (rc == 0) {
        print_text(&du, p);
    }
    for (size_t i = 0; i < du.n; i++) {
        free(du.rows[i].prefix.data);
    }
    free(du.rows);
    return exit_code_of(rc);
}

const struct command command_du = {
    .name = "du",
    .args = "[PREFIX]",
    .summary = "show the space used by each key prefix",
    .details =
        "Prints the bytes of keys and values under PREFIX, largest group first: LIVE\n"
        "for current keys, and HISTORY for old versions that await compaction.\n"
        "Requires read permission on PREFIX.\n\n"
        "Examples:\n"
        "  kvctl du\n"
        "  kvctl du /teams/ --depth 2\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct du_options),
    .args_max = 1,
    .run = run_du,
};
