#include "cli/print/print_changes.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/local_time.h"
#include "base/mem.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"

#define TIME_TEXT 32
#define WHO_TEXT  600 /* a user, an address */

/* ---- lines ---- */

/* "alice@10.0.0.7", or what is known. */
static void who_text(const Kvd__V1__Change *change, char out[WHO_TEXT])
{
    if (*change->address == '\0' && *change->user == '\0') {
        snprintf(out, WHO_TEXT, "%s", change->at_ms == 0 ? "unknown" : "(lease ended)");
    } else {
        snprintf(out, WHO_TEXT, "%s%s%s", change->user, *change->user != '\0' ? "@" : "",
                 change->address);
    }
}

/* In the zone of who reads it. */
static void time_text(int64_t at_ms, char out[TIME_TEXT])
{
    if (at_ms == 0 || !local_time_text(at_ms, out)) {
        snprintf(out, TIME_TEXT, "%-19s", "unknown");
    }
}

static int max(int a, int b)
{
    return a > b ? a : b;
}

/* Widths of the columns of a page. */
struct widths {
    int revision;
    int who;
};

static void widen(struct widths *widths, const Kvd__V1__Change *change)
{
    char who[WHO_TEXT];

    who_text(change, who);
    widths->who = max(widths->who, (int)strlen(who));
    widths->revision =
        max(widths->revision, snprintf(NULL, 0, "%" PRId64, change->kv->mod_revision));
}

static void print_origin(struct printer *p, const struct widths *widths,
                         const Kvd__V1__Change *change)
{
    char time[TIME_TEXT];
    char who[WHO_TEXT];

    time_text(change->at_ms, time);
    who_text(change, who);
    fprintf(p->out, "%*" PRId64 "  %s  %-*s  ", widths->revision,
            change->kv->mod_revision, time, widths->who, who);
}

/* ---- table ---- */

static void open_rows(struct printer *p, const char *const *headings)
{
    p->rows = mem_zero(sizeof(*p->rows));
    rows_open(p->rows, p, headings);
}

static void close_rows(struct printer *p)
{
    rows_close(p->rows);
    free(p->rows);
    p->rows = NULL;
}

static void add_origin(struct rows *rows, const Kvd__V1__Change *change)
{
    char time[TIME_TEXT];
    char who[WHO_TEXT];

    time_text(change->at_ms, time);
    who_text(change, who);
    rows_add_text(rows, "%" PRId64, change->kv->mod_revision);
    rows_add_text(rows, "%s", time);
    rows_add_text(rows, "%s", who);
}

static void add_change(struct rows *rows, const Kvd__V1__Change *change)
{
    add_origin(rows, change);
    rows_add_text(rows, change->deleted ? "DELETE" : "PUT");
    rows_add_bytes(rows, change->kv->key);
    rows_add_bytes(rows, change->kv->value);
}

/* ---- json ---- */

static void json_origin(struct json *j, const Kvd__V1__Change *change)
{
    json_name(j, "mod_revision");
    json_int(j, change->kv->mod_revision);
    if (change->at_ms != 0) {
        json_name(j, "at_ms");
        json_int(j, change->at_ms);
    }
    if (*change->user != '\0') {
        json_name(j, "user");
        json_text(j, slice_str(change->user));
    }
    if (*change->address != '\0') {
        json_name(j, "address");
        json_text(j, slice_str(change->address));
    }
}

static void json_change(struct printer *p, const Kvd__V1__Change *change)
{
    struct json *j = &p->json;

    json_open_object(j);
    json_name(j, "type");
    json_text(j, slice_str(change->deleted ? "DELETE" : "PUT"));
    print_json_bytes(p, "key", "key_base64", change->kv->key);
    print_json_bytes(p, "value", "value_base64", change->kv->value);
    json_origin(j, change);
    json_close_object(j);
}

static void open_list(struct printer *p, const Etcdserverpb__ResponseHeader *header,
                      const char *name, const char *const *headings)
{
    if (p->format == PRINT_TABLE) {
        open_rows(p, headings);
    }
    if (print_json_open(p, header)) {
        json_name(&p->json, name);
        json_open_array(&p->json);
        p->in_kvs = true;
    }
}

static void close_list(struct printer *p, int64_t compact_revision)
{
    if (p->rows != NULL) {
        close_rows(p);
    }
    if (p->in_kvs) {
        json_close_array(&p->json);
        if (compact_revision > 0) {
            json_name(&p->json, "compact_revision");
            json_int(&p->json, compact_revision);
        }
        print_json_close(p);
        p->in_kvs = false;
    }
}

/* ---- what commands print ---- */

void print_changes_begin(struct printer *p, const Etcdserverpb__ResponseHeader *header)
{
    static const char *const headings[] = {"REVISION", "TIME",  "BY", "CHANGE",
                                           "KEY",      "VALUE", NULL};

    open_list(p, header, "changes", headings);
}

void print_changes(struct printer *p, enum changes_view view,
                   Kvd__V1__Change *const *changes, size_t n)
{
    struct widths widths = {0};

    for (size_t i = 0; i < n; i++) {
        widen(&widths, changes[i]);
    }
    for (size_t i = 0; i < n; i++) {
        if (p->in_kvs) {
            json_change(p, changes[i]);
            continue;
        }
        if (p->rows != NULL) {
            add_change(p->rows, changes[i]);
            continue;
        }
        print_origin(p, &widths, changes[i]);
        if (view == CHANGES_ACTION) {
            fprintf(p->out, "%-6s  ", changes[i]->deleted ? "DELETE" : "PUT");
        }
        print_plain(p, changes[i]->kv->key);
        if (changes[i]->kv->value.len > 0) {
            fputs("  ", p->out);
            print_plain(p, changes[i]->kv->value);
        }
        fputc('\n', p->out);
    }
}

void print_changes_end(struct printer *p, int64_t compact_revision)
{
    close_list(p, compact_revision);
}

void print_blame(struct printer *p, const Etcdserverpb__ResponseHeader *header,
                 const struct blame_line *lines, size_t n, int64_t compact_revision)
{
    static const char *const headings[] = {"REVISION", "TIME",    "BY",
                                           "LINE",     "EARLIER", NULL};
    struct widths widths = {0};
    bool any_earlier = false;

    open_list(p, header, "lines", headings);
    for (size_t i = 0; i < n; i++) {
        widen(&widths, lines[i].change);
        any_earlier |= lines[i].or_earlier;
    }
    for (size_t i = 0; i < n; i++) {
        if (p->in_kvs) {
            json_open_object(&p->json);
            print_json_bytes(p, "text", "text_base64", lines[i].text);
            json_origin(&p->json, lines[i].change);
            if (lines[i].or_earlier) {
                json_name(&p->json, "or_earlier");
                json_bool(&p->json, true);
            }
            json_close_object(&p->json);
            continue;
        }
        if (p->rows != NULL) {
            add_origin(p->rows, lines[i].change);
            rows_add_bytes(p->rows, lines[i].text);
            rows_add_text(p->rows, lines[i].or_earlier ? "or earlier" : "");
            continue;
        }
        if (any_earlier) {
            fputc(lines[i].or_earlier ? '^' : ' ', p->out);
        }
        print_origin(p, &widths, lines[i].change);
        print_plain(p, lines[i].text);
        fputc('\n', p->out);
    }
    close_list(p, compact_revision);
    if (any_earlier) {
        print_history_start(p, compact_revision);
    }
}

void print_history_start(struct printer *p, int64_t compact_revision)
{
    if (compact_revision <= 0 || p->format == PRINT_JSON ||
        p->format == PRINT_JSON_BASE64) {
        return;
    }
    fflush(p->out); /* keeps the order if both streams go to one file */
    fprintf(stderr, "Changes before revision %" PRId64 " were compacted.\n",
            compact_revision);
}
