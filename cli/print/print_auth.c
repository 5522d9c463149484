#include "cli/print/print_auth.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/check.h"
#include "base/limits.h"
#include "cli/print/key_range.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"

/* ---- json ---- */

static void json_names(struct json *j, const char *what, char *const *names, size_t n)
{
    if (n == 0) {
        return;
    }
    json_name(j, what);
    json_open_array(j);
    for (size_t i = 0; i < n; i++) {
        json_text(j, slice_str(names[i]));
    }
    json_close_array(j);
}

static void json_permission(struct printer *p, const Authpb__Permission *perm)
{
    struct json *j = &p->json;

    json_open_object(j);
    if (perm->permtype != AUTHPB__PERMISSION__TYPE__READ) {
        json_name(j, "permType");
        json_int(j, perm->permtype);
    }
    print_json_bytes(p, "key", "key_base64", perm->key);
    print_json_bytes(p, "range_end", "range_end_base64", perm->range_end);
    json_close_object(j);
}

/* ---- text ---- */

static bool is_open(ProtobufCBinaryData range_end)
{
    return range_end.len == 1 && range_end.data[0] == 0;
}

static bool is_prefix(ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    struct arena arena = {.max = 4 * LIMIT_AUTH_GRANT_KEY};
    struct key_range range;
    bool yes = false;

    if (key.len > 0 && key.len <= LIMIT_AUTH_GRANT_KEY) {
        range = key_range_of_prefix(api_slice(key), &arena);
        yes = slice_eq(api_slice(range.range_end), api_slice(range_end));
    }
    arena_close(&arena);
    return yes;
}

void print_auth_range(FILE *out, ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    if (range_end.len == 0) {
        write_bytes(out, key);
        return;
    }
    fputc('[', out);
    write_bytes(out, key);
    if (is_open(range_end)) {
        fputs(", <open ended>", out);
    } else {
        fputs(", ", out);
        write_bytes(out, range_end);
        fputc(')', out);
    }
    if (is_prefix(key, range_end)) {
        fputs(" (prefix ", out);
        write_bytes(out, key);
        fputc(')', out);
    }
}

/* As a cell; empty without a permission. */
static void rows_add_range(struct rows *rows, const Authpb__Permission *perm)
{
    char *text = NULL;
    size_t len;
    FILE *out = open_memstream(&text, &len);

    CHECK(out != NULL);
    if (perm != NULL) {
        print_auth_range(out, perm->key, perm->range_end);
    }
    fclose(out);
    rows_add(rows, slice_of(text, len));
    free(text);
}

static void text_permissions(struct printer *p, const char *title,
                             const Etcdserverpb__AuthRoleGetResponse *res,
                             Authpb__Permission__Type without)
{
    fprintf(p->out, "%s\n", title);
    for (size_t i = 0; i < res->n_perm; i++) {
        if (res->perm[i]->permtype != without) {
            fputc('\t', p->out);
            print_auth_range(p->out, res->perm[i]->key, res->perm[i]->range_end);
            fputc('\n', p->out);
        }
    }
}

/* ---- what commands print ---- */

void print_auth_names(struct printer *p, const Etcdserverpb__ResponseHeader *header,
                      const char *what, char *const *names, size_t n)
{
    if (print_json_open(p, header)) {
        json_names(&p->json, what, names, n);
        print_json_close(p);
        return;
    }
    if (p->format == PRINT_TABLE) {
        const char *const headings[] = {strcmp(what, "users") == 0 ? "USER" : "ROLE",
                                        NULL};
        struct rows rows;

        rows_open(&rows, p, headings);
        for (size_t i = 0; i < n; i++) {
            rows_add(&rows, slice_str(names[i]));
        }
        rows_close(&rows);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        fprintf(p->out, "%s\n", names[i]);
    }
}

static void table_user(struct printer *p, const char *name,
                       const Etcdserverpb__AuthUserGetResponse *res)
{
    static const char *const headings[] = {"USER", "ROLE", NULL};
    struct rows rows;

    rows_open(&rows, p, headings);
    for (size_t i = 0; i < res->n_roles || i == 0; i++) {
        rows_add(&rows, slice_str(name));
        rows_add(&rows, slice_str(i < res->n_roles ? res->roles[i] : ""));
    }
    rows_close(&rows);
}

void print_auth_user(struct printer *p, const char *name,
                     const Etcdserverpb__AuthUserGetResponse *res)
{
    if (print_json_open(p, res->header)) {
        json_names(&p->json, "roles", res->roles, res->n_roles);
        print_json_close(p);
        return;
    }
    if (p->format == PRINT_TABLE) {
        table_user(p, name, res);
        return;
    }
    fprintf(p->out, "User: %s\nRoles:", name);
    for (size_t i = 0; i < res->n_roles; i++) {
        fprintf(p->out, " %s", res->roles[i]);
    }
    fputc('\n', p->out);
}

static void table_role(struct printer *p, const char *name,
                       const Etcdserverpb__AuthRoleGetResponse *res)
{
    static const char *const headings[] = {"ROLE", "MAY", "KEYS", NULL};
    static const char *const types[] = {"read", "write", "read and write"};
    struct rows rows;

    rows_open(&rows, p, headings);
    for (size_t i = 0; i < res->n_perm || i == 0; i++) {
        const Authpb__Permission *perm = i < res->n_perm ? res->perm[i] : NULL;

        rows_add(&rows, slice_str(name));
        rows_add(&rows, slice_str(perm != NULL && (size_t)perm->permtype <
                                                      sizeof(types) / sizeof(types[0])
                                      ? types[perm->permtype]
                                      : ""));
        rows_add_range(&rows, perm);
    }
    rows_close(&rows);
}

void print_auth_role(struct printer *p, const char *name,
                     const Etcdserverpb__AuthRoleGetResponse *res)
{
    if (print_json_open(p, res->header)) {
        if (res->n_perm > 0) {
            json_name(&p->json, "perm");
            json_open_array(&p->json);
            for (size_t i = 0; i < res->n_perm; i++) {
                json_permission(p, res->perm[i]);
            }
            json_close_array(&p->json);
        }
        print_json_close(p);
        return;
    }
    if (p->format == PRINT_TABLE) {
        table_role(p, name, res);
        return;
    }
    fprintf(p->out, "Role %s\n", name);
    if (p->etcd && res->n_perm == 0 && strcmp(name, "root") == 0) {
        fputs("KV Read:\n\t[, <open ended>\nKV Write:\n\t[, <open ended>\n", p->out);
        return;
    }
    text_permissions(p, "KV Read:", res, AUTHPB__PERMISSION__TYPE__WRITE);
    text_permissions(p, "KV Write:", res, AUTHPB__PERMISSION__TYPE__READ);
}

void print_auth_status(struct printer *p, const Etcdserverpb__AuthStatusResponse *res)
{
    if (print_json_open(p, res->header)) {
        if (res->enabled) {
            json_name(&p->json, "enabled");
            json_bool(&p->json, true);
        }
        json_name(&p->json, "authRevision");
        json_uint(&p->json, res->authrevision);
        print_json_close(p);
        return;
    }
    if (p->format == PRINT_TABLE) {
        static const char *const headings[] = {"ENABLED", "REVISION", NULL};
        struct rows rows;

        rows_open(&rows, p, headings);
        rows_add(&rows, slice_str(res->enabled ? "true" : "false"));
        rows_add_text(&rows, "%" PRIu64, res->authrevision);
        rows_close(&rows);
        return;
    }
    fprintf(p->out, "Authentication Status: %s\nAuthRevision: %" PRIu64 "\n",
            res->enabled ? "true" : "false", res->authrevision);
}
