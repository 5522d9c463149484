/* kvctl quota set, list and delete: limits on the keys under a prefix. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "cli/command.h"
#include "cli/need_kvd.h"
#include "cli/print/key_range.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/print/rows.h"
#include "sharing.pb-c.h"

#define UNLIMITED "unlimited"

struct options {
    const char *bytes;
    const char *keys;
};

static const struct option_spec specs[] = {
    {"bytes", 0, OPTION_TEXT, offsetof(struct options, bytes), "SIZE",
     "limit on live keys and values, such as 100MB or 1GiB; or unlimited"},
    {"keys", 0, OPTION_TEXT, offsetof(struct options, keys), "N",
     "limit on the number of live keys; or unlimited"},
};

/* ---- limits ---- */

/* Zero is refused, because it could mean "nothing" as well as "no limit". */
static bool parse_limit(const char *text, bool (*parse)(const char *, uint64_t *),
                        uint64_t *out)
{
    *out = 0;
    return strcmp(text, UNLIMITED) == 0 ||
           (parse(text, out) && *out > 0 && *out <= INT64_MAX);
}

static int parse_limits(const struct options *options, Kvd__V1__SetQuotaRequest *request,
                        struct err *err)
{
    if (options->bytes == NULL && options->keys == NULL) {
        return err_set(err, ERR_INVALID, "specify --bytes, --keys or both");
    }
    if (options->bytes != NULL) {
        request->bytes_limit_case = KVD__V1__SET_QUOTA_REQUEST__BYTES_LIMIT_MAX_BYTES;
        if (!parse_limit(options->bytes, number_parse_size, &request->max_bytes)) {
            return err_set(err, ERR_INVALID,
                           "--bytes \"%s\": expected a whole number above 0 with an "
                           "optional unit (kB, MB, GB, KiB, MiB, GiB), or " UNLIMITED,
                           options->bytes);
        }
    }
    if (options->keys != NULL) {
        request->keys_limit_case = KVD__V1__SET_QUOTA_REQUEST__KEYS_LIMIT_MAX_KEYS;
        if (!parse_limit(options->keys, number_parse, &request->max_keys)) {
            return err_set(
                err, ERR_INVALID,
                "--keys \"%s\": expected a whole number above 0, or " UNLIMITED,
                options->keys);
        }
    }
    return 0;
}

/* ---- output ---- */

static void print_json(struct printer *p, Kvd__V1__Quota *const *quotas, size_t n)
{
    struct json *j = &p->json;

    json_name(j, "quotas");
    json_open_array(j);
    for (size_t i = 0; i < n; i++) {
        json_open_object(j);
        print_json_bytes(p, "prefix", "prefix_base64", quotas[i]->prefix);
        json_name(j, "bytes");
        json_uint(j, quotas[i]->bytes);
        json_name(j, "max_bytes");
        json_uint(j, quotas[i]->max_bytes);
        json_name(j, "keys");
        json_uint(j, quotas[i]->keys);
        json_name(j, "max_keys");
        json_uint(j, quotas[i]->max_keys);
        json_name(j, "history_bytes");
        json_uint(j, quotas[i]->history_bytes);
        if (quotas[i]->throttled) {
            json_name(j, "throttled");
            json_bool(j, true);
        }
        json_close_object(j);
    }
    json_close_array(j);
}

static const char *state_of(const Kvd__V1__Quota *quota)
{
    if ((quota->max_bytes != 0 && quota->bytes > quota->max_bytes) ||
        (quota->max_keys != 0 && quota->keys > quota->max_keys)) {
        return "over quota";
    }
    return (quota->max_bytes != 0 && quota->bytes == quota->max_bytes) ||
                   (quota->max_keys != 0 && quota->keys == quota->max_keys)
               ? "full"
               : "";
}

/* Without -w table there are no headings, so each cell names its unit. */
static void add_row(struct rows *rows, const Kvd__V1__Quota *quota)
{
    const char *state = state_of(quota);
    char used[SIZE_TEXT_MAX];
    char limit[SIZE_TEXT_MAX];

    rows_add_bytes(rows, quota->prefix);
    size_text((int64_t)quota->bytes, used);
    size_text((int64_t)quota->max_bytes, limit);
    rows_add_text(rows, "%s of %s", used, quota->max_bytes != 0 ? limit : UNLIMITED);
    (void)snprintf(limit, sizeof(limit), "%" PRIu64, quota->max_keys);
    rows_add_text(rows, "%" PRIu64 " of %s keys", quota->keys,
                  quota->max_keys != 0 ? limit : UNLIMITED);
    size_text((int64_t)quota->history_bytes, used);
    rows_add_text(rows, "%s history", used);
    rows_add_text(rows, "%s%s%s", state, quota->throttled && state[0] != '\0' ? ", " : "",
                  quota->throttled ? "throttled" : "");
}

static void print_quotas(struct printer *p, const Etcdserverpb__ResponseHeader *header,
                         Kvd__V1__Quota *const *quotas, size_t n)
{
    static const char *const headings[] = {"PREFIX",  "BYTES", "KEYS",
                                           "HISTORY", "STATE", NULL};
    struct rows rows;

    if (print_json_open(p, header)) {
        print_json(p, quotas, n);
        print_json_close(p);
        return;
    }
    rows_open(&rows, p, headings);
    for (size_t i = 0; i < n; i++) {
        add_row(&rows, quotas[i]);
    }
    rows_close(&rows);
}

/* ---- commands ---- */

static enum exit_code finish(struct session *session, int rc, struct err *err)
{
    return exit_code_of(rc == ERR_REFUSED ? need_kvd(session, "quota", err) : rc);
}

static enum exit_code run_set(struct session *session, const void *values,
                              const char **args, size_t n_args, struct err *err)
{
    Kvd__V1__SetQuotaRequest request = KVD__V1__SET_QUOTA_REQUEST__INIT;
    const Kvd__V1__SetQuotaResponse *res;
    int rc;

    (void)n_args;
    if (parse_limits(values, &request, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    request.prefix = api_bytes(slice_str(args[0]));
    if (request.prefix.len > 0 && request.prefix.data[request.prefix.len - 1] == '*') {
        fprintf(stderr, "Warning: a prefix has no wildcards; this quota covers only keys "
                        "that contain the \"*\". Omit it to cover all keys.\n");
    }
    rc = session_call(session, &client_set_quota, &request.base, &res, err);
    if (rc == 0) {
        print_quotas(&session->printer, res->header, &res->quota, res->quota != NULL);
    }
    return finish(session, rc, err);
}

static enum exit_code run_list(struct session *session, const void *values,
                               const char **args, size_t n_args, struct err *err)
{
    Kvd__V1__ListQuotasRequest request = KVD__V1__LIST_QUOTAS_REQUEST__INIT;
    const Kvd__V1__ListQuotasResponse *res;
    int rc = session_call(session, &client_list_quotas, &request.base, &res, err);

    (void)values;
    (void)args;
    (void)n_args;
    if (rc == 0) {
        print_quotas(&session->printer, res->header, res->quotas, res->n_quotas);
    }
    return finish(session, rc, err);
}

static enum exit_code run_delete(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    Kvd__V1__DeleteQuotaRequest request = KVD__V1__DELETE_QUOTA_REQUEST__INIT;
    const Kvd__V1__DeleteQuotaResponse *res;
    int rc;

    (void)values;
    (void)n_args;
    request.prefix = api_bytes(slice_str(args[0]));
    rc = session_call(session, &client_delete_quota, &request.base, &res, err);
    if (rc == 0) {
        char *prefix = quote_unless_plain(slice_str(args[0]));

        print_done(&session->printer, res->header, "deleted the quota on %s", prefix);
        free(prefix);
    }
    return finish(session, rc, err);
}

const struct command command_quota_set = {
    .name = "quota set",
    .args = "PREFIX",
    .summary = "limit the bytes and keys under a prefix",
    .details =
        "Creates a quota or changes its limits, and prints its usage. A limit that\n"
        "you omit keeps its value. Writes that would grow the prefix beyond a limit\n"
        "are rejected; deletes always work. A limit below the current usage removes\n"
        "no keys. A prefix with a quota is also throttled when its old versions\n"
        "take too much of the free space.\n\n"
        "Example:\n"
        "  kvctl quota set /teams/search/ --bytes 100MB --keys 50000\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .args_min = 1,
    .args_max = 1,
    .run = run_set,
};

const struct command command_quota_list = {
    .name = "quota list",
    .args = "",
    .summary = "list prefix quotas and their usage",
    .details =
        "Prints each prefix with its live bytes, its keys and the estimated size of\n"
        "its old versions. A prefix that rejects writes is marked as full, over\n"
        "quota or throttled. With authentication enabled, lists only the quotas\n"
        "whose whole prefix you may read or write.\n\n"
        "Example:\n"
        "  kvctl quota list -w table\n",
    .run = run_list,
};

const struct command command_quota_delete = {
    .name = "quota delete",
    .args = "PREFIX",
    .summary = "remove the quota on a prefix",
    .details = "The keys under the prefix remain.\n\n"
               "Example:\n"
               "  kvctl quota delete /teams/search/\n",
    .args_min = 1,
    .args_max = 1,
    .run = run_delete,
};
