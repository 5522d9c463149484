/* kvctl auth: the switch, and a way to try a grant before somebody relies on it. */
#include <string.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/permissions.h"
#include "cli/print/print_auth.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"
#include "cli/requests.h"

/* ---- on and off ---- */

static enum exit_code run_enable(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    Etcdserverpb__AuthEnableRequest request = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    Etcdserverpb__AuthEnableResponse *res;
    int rc = session_call(session, &client_auth_enable, &request.base, &res, err);

    (void)values;
    (void)args;
    (void)n_args;
    if (rc == 0) {
        print_done(&session->printer, res->header, "Authentication Enabled");
    }
    return exit_code_of(rc);
}

const struct command command_auth_enable = {
    .name = "auth enable",
    .args = "",
    .summary = "enable authentication",
    .details = "The user root must exist and have the role root.\n\n"
               "Example:\n"
               "  kvctl user add root\n"
               "  kvctl user grant-role root root\n"
               "  kvctl auth enable\n",
    .run = run_enable,
};

static enum exit_code run_disable(struct session *session, const void *values,
                                  const char **args, size_t n_args, struct err *err)
{
    Etcdserverpb__AuthDisableRequest request = ETCDSERVERPB__AUTH_DISABLE_REQUEST__INIT;
    Etcdserverpb__AuthDisableResponse *res;
    int rc = session_call(session, &client_auth_disable, &request.base, &res, err);

    (void)values;
    (void)args;
    (void)n_args;
    if (rc == 0) {
        print_done(&session->printer, res->header, "Authentication Disabled");
    }
    return exit_code_of(rc);
}

const struct command command_auth_disable = {
    .name = "auth disable",
    .args = "",
    .summary = "disable authentication",
    .details =
        "Gives all clients full access. Users and roles are kept; all auth tokens\n"
        "become invalid.\n\n"
        "Example:\n"
        "  kvctl --user root auth disable\n",
    .run = run_disable,
};

static enum exit_code run_status(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
    Etcdserverpb__AuthStatusResponse *res;
    int rc = session_call(session, &client_auth_status, &request.base, &res, err);

    (void)values;
    (void)args;
    (void)n_args;
    if (rc == 0) {
        print_auth_status(&session->printer, res);
    }
    return exit_code_of(rc);
}

const struct command command_auth_status = {
    .name = "auth status",
    .args = "",
    .summary = "show whether authentication is enabled",
    .details =
        "Also prints the auth revision, which increases with each change to users\n"
        "and roles.\n\n"
        "Example:\n"
        "  kvctl auth status\n",
    .run = run_status,
};

/* ---- check ---- */

struct check_options {
    bool prefix;
    bool from_key;
};

#define FIELD(name) offsetof(struct check_options, name)

static void print_grants(FILE *out, const struct coverage *coverage)
{
    for (size_t i = 0; i < coverage->n; i++) {
        if (coverage->grants[i].used) {
            fprintf(out, "  by role %s: ", coverage->grants[i].role);
            print_auth_range(out, coverage->grants[i].permission->key,
                             coverage->grants[i].permission->range_end);
            fputc('\n', out);
        }
    }
}

/* What was asked and the answer, with the grants that make it true. */
struct answer {
    const char *user;
    const char *verb;
    const struct key_range *range;
    const struct coverage *coverage;
    bool is_root;
    bool may;
};

static bool counts(const struct answer *answer, size_t i)
{
    return answer->may && !answer->is_root && answer->coverage->grants[i].used;
}

static void json_answer(struct printer *p, const struct answer *answer)
{
    struct json *j = &p->json;

    json_name(j, "user");
    json_text(j, slice_str(answer->user));
    json_name(j, "action");
    json_text(j, slice_str(answer->verb));
    print_json_bytes(p, "key", "key_base64", answer->range->key);
    print_json_bytes(p, "range_end", "range_end_base64", answer->range->range_end);
    json_name(j, "may");
    json_bool(j, answer->may);
    json_name(j, "roles");
    json_open_array(j);
    if (answer->is_root) {
        json_text(j, slice_str("root"));
    }
    for (size_t i = 0; i < answer->coverage->n; i++) {
        if (counts(answer, i)) {
            json_text(j, slice_str(answer->coverage->grants[i].role));
        }
    }
    json_close_array(j);
}

static void table_answer(struct printer *p, const struct answer *answer)
{
    static const char *const headings[] = {"USER", "MAY", "ACTION", "ROLE", NULL};
    struct rows rows;
    size_t lines = 0;

    rows_open(&rows, p, headings);
    for (size_t i = 0; i < answer->coverage->n || lines == 0; i++) {
        bool granted = i < answer->coverage->n && counts(answer, i);

        if (!granted && i < answer->coverage->n) {
            continue;
        }
        rows_add(&rows, slice_str(answer->user));
        rows_add_text(&rows, answer->may ? "yes" : "no");
        rows_add(&rows, slice_str(answer->verb));
        rows_add(&rows, slice_str(granted           ? answer->coverage->grants[i].role
                                  : answer->is_root ? "root"
                                                    : ""));
        lines++;
    }
    rows_close(&rows);
}

static void text_answer(FILE *out, const struct answer *answer)
{
    fprintf(out, "%s %s %s ", answer->user, answer->may ? "may" : "may not",
            answer->verb);
    print_auth_range(out, answer->range->key, answer->range->range_end);
    fputc('\n', out);
    if (answer->is_root) {
        fputs("  by role root, which permits everything\n", out);
    } else if (answer->may) {
        print_grants(out, answer->coverage);
    }
}

static bool parse_verb(const char *verb, Authpb__Permission__Type *out)
{
    static const char *const reads[] = {"get", "watch", "read"};
    static const char *const writes[] = {"put", "del", "write"};

    for (size_t i = 0; i < ARRAY_LEN(reads); i++) {
        if (strcmp(verb, reads[i]) == 0 || strcmp(verb, writes[i]) == 0) {
            *out = strcmp(verb, reads[i]) == 0 ? AUTHPB__PERMISSION__TYPE__READ
                                               : AUTHPB__PERMISSION__TYPE__WRITE;
            return true;
        }
    }
    return false;
}

static enum exit_code run_check(struct session *session, const void *values,
                                const char **args, size_t n_args, struct err *err)
{
    const struct check_options *options = values;
    struct coverage coverage = {0};
    struct printer *p = &session->printer;
    struct answer answer;
    Authpb__Permission__Type type;
    struct key_range range;
    bool is_root = false;
    bool may;
    int rc;

    if (!parse_verb(args[1], &type)) {
        return command_fail(err, EXIT_ARGUMENTS, "\"%s\" is not get, watch, put or del",
                            args[1]);
    }
    if (key_range_parse(slices_of_args(&session->arena, args + 2, n_args - 2), n_args - 2,
                        options->prefix, options->from_key, &session->arena, &range,
                        err) != 0) {
        return EXIT_ARGUMENTS;
    }
    rc = permissions_gather(session_client(session), args[0], &session->arena, &coverage,
                            &is_root, err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    may = is_root || coverage_holds(&coverage, type, &range);
    answer = (struct answer){args[0], args[1], &range, &coverage, is_root, may};
    if (print_json_open(p, NULL)) {
        json_answer(p, &answer);
        print_json_close(p);
    } else if (p->format == PRINT_TABLE) {
        table_answer(p, &answer);
    } else {
        text_answer(p->out, &answer);
    }
    return may ? EXIT_OK : EXIT_CONDITION;
}

static const struct option_spec check_specs[] = {
    {"prefix", 0, OPTION_FLAG, FIELD(prefix), NULL, "check all keys with the prefix KEY"},
    {"from-key", 0, OPTION_FLAG, FIELD(from_key), NULL,
     "check all keys greater than or equal to KEY"},
};

const struct command command_auth_check = {
    .name = "auth check",
    .args = "USER get|watch|put|del KEY [RANGE_END]",
    .summary = "check whether a user has a permission",
    .details = "Evaluates the user's roles and prints those that grant the permission.\n"
               "The operation is not performed. Exits with code 4 if the user lacks the\n"
               "permission.\n\n"
               "Examples:\n"
               "  kvctl auth check alice get /app/x\n"
               "  kvctl auth check alice put /app/ --prefix\n",
    .specs = check_specs,
    .n_specs = ARRAY_LEN(check_specs),
    .options_size = sizeof(struct check_options),
    .args_min = 3,
    .args_max = 4,
    .run = run_check,
};
