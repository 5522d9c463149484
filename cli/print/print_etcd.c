#include "cli/print/print_etcd.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/print/print_ops.h"

#define COLUMNS_MAX 10

/* ---- rows, as a table or as comma-separated lines ---- */

struct grid {
    const char *const *headings;
    size_t columns;
    char **cells; /* row by row; owned */
    size_t n;
};

static struct grid grid_open(const char *const *headings, size_t columns, size_t rows)
{
    CHECK(columns <= COLUMNS_MAX);
    return (struct grid){.headings = headings,
                         .columns = columns,
                         .cells = mem_zero((columns * rows + 1) * sizeof(char *))};
}

static void grid_give(struct grid *grid, char *text)
{
    grid->cells[grid->n++] = text;
}

static void grid_add(struct grid *grid, const char *text)
{
    grid_give(grid, mem_strdup(text));
}

static void grid_add_bool(struct grid *grid, bool value)
{
    grid_add(grid, value ? "true" : "false");
}

static void grid_add_size(struct grid *grid, int64_t bytes)
{
    char text[SIZE_TEXT_MAX];

    size_text(bytes, text);
    grid_add(grid, text);
}

static int count_characters(const char *text)
{
    int n = 0;

    for (; *text != '\0'; text++) {
        n += ((uint8_t)*text & 0xc0) != 0x80;
    }
    return n;
}

static void print_border(FILE *out, const int *widths, size_t columns)
{
    for (size_t i = 0; i < columns; i++) {
        fputc('+', out);
        for (int k = 0; k < widths[i] + 2; k++) {
            fputc('-', out);
        }
    }
    fputs("+\n", out);
}

static void print_table(FILE *out, const struct grid *grid)
{
    int widths[COLUMNS_MAX] = {0};

    for (size_t column = 0; column < grid->columns; column++) {
        widths[column] = count_characters(grid->headings[column]);
        for (size_t i = column; i < grid->n; i += grid->columns) {
            int width = count_characters(grid->cells[i]);

            widths[column] = width > widths[column] ? width : widths[column];
        }
    }
    print_border(out, widths, grid->columns);
    for (size_t i = 0; i < grid->columns; i++) {
        int gap = widths[i] - count_characters(grid->headings[i]);

        fprintf(out, "| %*s%s%*s ", gap / 2, "", grid->headings[i], gap - gap / 2, "");
    }
    fputs("|\n", out);
    print_border(out, widths, grid->columns);
    for (size_t i = 0; i < grid->n; i++) {
        size_t column = i % grid->columns;

        fprintf(out, "| %*s%s %s", widths[column] - count_characters(grid->cells[i]), "",
                grid->cells[i], column + 1 == grid->columns ? "|\n" : "");
    }
    print_border(out, widths, grid->columns);
}

static void grid_print_and_close(struct grid *grid, const struct printer *p)
{
    if (p->format == PRINT_TABLE) {
        print_table(p->out, grid);
    }
    for (size_t i = 0; i < grid->n; i++) {
        if (p->format != PRINT_TABLE) {
            fprintf(p->out, "%s%s", grid->cells[i],
                    (i + 1) % grid->columns == 0 ? "\n" : ", ");
        }
        free(grid->cells[i]);
    }
    free((void *)grid->cells);
}

/* ---- replies ---- */

static bool is_etcd_text(const struct printer *p)
{
    return p->etcd && (p->format == PRINT_SIMPLE || p->format == PRINT_TABLE);
}

/* Without spaces, because scripts split a line at ", ". */
static char *join_urls(char *const *urls, size_t n)
{
    char *joined = mem_strdup("");

    for (size_t i = 0; i < n; i++) {
        char *longer = mem_printf("%s%s%s", joined, i > 0 ? "," : "", urls[i]);

        free(joined);
        joined = longer;
    }
    return joined;
}

bool print_etcd_members(struct printer *p, const Etcdserverpb__MemberListResponse *res)
{
    static const char *const headings[] = {"ID",         "STATUS",       "NAME",
                                           "PEER ADDRS", "CLIENT ADDRS", "IS LEARNER"};
    struct grid grid;

    if (!is_etcd_text(p)) {
        return false;
    }
    grid = grid_open(headings, ARRAY_LEN(headings), res->n_members);
    for (size_t i = 0; i < res->n_members; i++) {
        const Etcdserverpb__Member *member = res->members[i];

        grid_give(&grid, mem_printf("%" PRIx64, member->id));
        grid_add(&grid, member->name[0] != '\0' ? "started" : "unstarted");
        grid_add(&grid, member->name);
        grid_give(&grid, join_urls(member->peerurls, member->n_peerurls));
        grid_give(&grid, join_urls(member->clienturls, member->n_clienturls));
        grid_add_bool(&grid, member->islearner);
    }
    grid_print_and_close(&grid, p);
    return true;
}

bool print_etcd_statuses(struct printer *p, const struct endpoint_status *list, size_t n)
{
    static const char *const headings[] = {
        "ENDPOINT",           "ID",         "VERSION",   "DB SIZE",
        "IS LEADER",          "IS LEARNER", "RAFT TERM", "RAFT INDEX",
        "RAFT APPLIED INDEX", "ERRORS"};
    struct grid grid;

    if (!is_etcd_text(p)) {
        return false;
    }
    grid = grid_open(headings, ARRAY_LEN(headings), n);
    for (size_t i = 0; i < n; i++) {
        const Etcdserverpb__StatusResponse *status = list[i].status;
        uint64_t member = status->header != NULL ? status->header->member_id : 0;

        grid_add(&grid, list[i].endpoint);
        grid_give(&grid, mem_printf("%" PRIx64, member));
        grid_add(&grid, status->version);
        grid_add_size(&grid, status->dbsize);
        grid_add_bool(&grid, status->leader == member);
        grid_add_bool(&grid, status->islearner);
        grid_give(&grid, mem_printf("%" PRIu64, status->raftterm));
        grid_give(&grid, mem_printf("%" PRIu64, status->raftindex));
        grid_give(&grid, mem_printf("%" PRIu64, status->raftappliedindex));
        grid_give(&grid, join_texts(status->errors, status->n_errors));
    }
    grid_print_and_close(&grid, p);
    return true;
}

bool print_etcd_healths(struct printer *p, const struct endpoint_health *list, size_t n)
{
    static const char *const headings[] = {"ENDPOINT", "HEALTH", "TOOK", "ERROR"};
    struct grid grid;

    if (!is_etcd_text(p)) {
        return false;
    }
    if (p->format == PRINT_SIMPLE) {
        for (size_t i = 0; i < n; i++) {
            struct printer line = {.out = list[i].healthy ? p->out : stderr};

            print_simple_ops.healths(&line, &list[i], 1);
        }
        return true;
    }
    grid = grid_open(headings, ARRAY_LEN(headings), n);
    for (size_t i = 0; i < n; i++) {
        char took[DURATION_TEXT_MAX];

        duration_text(list[i].took_ns, took);
        grid_add(&grid, list[i].endpoint);
        grid_add_bool(&grid, list[i].healthy);
        grid_add(&grid, took);
        grid_add(&grid, list[i].error);
    }
    grid_print_and_close(&grid, p);
    return true;
}

bool print_etcd_hashes(struct printer *p, const struct endpoint_hash *list, size_t n)
{
    static const char *const headings[] = {"ENDPOINT", "HASH", "HASH REVISION"};
    struct grid grid;

    if (p->etcd && p->format == PRINT_JSON_BASE64) {
        print_json_hashes(p, list, n);
        return true;
    }
    if (!is_etcd_text(p)) {
        return false;
    }
    grid = grid_open(headings, ARRAY_LEN(headings), n);
    for (size_t i = 0; i < n; i++) {
        grid_add(&grid, list[i].endpoint);
        grid_give(&grid, mem_printf("%" PRIu32, list[i].res->hash));
        grid_give(&grid, mem_printf("%" PRId64, list[i].res->hash_revision));
    }
    grid_print_and_close(&grid, p);
    return true;
}

bool print_etcd_backup(struct printer *p, const struct backup_status *backup)
{
    static const char *const headings[] = {"HASH", "REVISION", "TOTAL KEYS",
                                           "TOTAL SIZE"};
    struct grid grid;

    if (!is_etcd_text(p)) {
        return false;
    }
    grid = grid_open(headings, ARRAY_LEN(headings), 1);
    grid_give(&grid, mem_printf("%" PRIx32, backup_hash(backup)));
    grid_give(&grid, mem_printf("%" PRId64, backup->about.revision));
    grid_give(&grid, mem_printf("%" PRIu64, backup->about.keys));
    grid_add_size(&grid, (int64_t)backup->file_size);
    grid_print_and_close(&grid, p);
    return true;
}

/* ---- member add ---- */

/* Scripts source the variables, and the members chose their own names and URLs. */
static void print_escaped(FILE *out, const char *text)
{
    for (; *text != '\0'; text++) {
        if (strchr("\"\\$`", *text) != NULL) {
            fputc('\\', out);
        }
        fputc((uint8_t)*text < ' ' ? '?' : *text, out);
    }
}

static void print_variables(FILE *out, const char *name, const char *peer_urls,
                            const Etcdserverpb__MemberAddResponse *res)
{
    const char *comma = "";

    fputs("\nETCD_NAME=\"", out);
    print_escaped(out, name);
    fputs("\"\nETCD_INITIAL_CLUSTER=\"", out);
    for (size_t i = 0; i < res->n_members; i++) {
        const Etcdserverpb__Member *member = res->members[i];

        for (size_t k = 0; k < member->n_peerurls; k++) {
            fputs(comma, out);
            if (member->id != res->member->id && member->name[0] == '\0') {
                fprintf(out, "%" PRIx64, member->id); /* kvd rejects an empty name */
            }
            print_escaped(out, member->id == res->member->id ? name : member->name);
            fputc('=', out);
            print_escaped(out, member->peerurls[k]);
            comma = ",";
        }
    }
    fputs("\"\nETCD_INITIAL_ADVERTISE_PEER_URLS=\"", out);
    print_escaped(out, peer_urls);
    fputs("\"\nETCD_INITIAL_CLUSTER_STATE=\"existing\"\n", out);
}

bool print_etcd_member_add(struct printer *p, const char *name, const char *peer_urls,
                           const Etcdserverpb__MemberAddResponse *res)
{
    if (p->etcd && p->format == PRINT_JSON_BASE64) {
        print_json_member_add(p, res);
        return true;
    }
    if (!is_etcd_text(p)) {
        return false;
    }
    fprintf(p->out, "Member %16" PRIx64 " added to cluster %16" PRIx64 "\n",
            res->member->id, res->header->cluster_id);
    print_variables(p->out, name, peer_urls, res);
    return true;
}
