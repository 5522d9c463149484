/* kvctl get: one key or a range, read in pages and printed as they come. Finding nothing
 * is not a failure, as in etcdctl, unless --must-exist or --wait asks for it. */
#include "base/limits.h"
#include "base/mem.h"
#include "cli/command.h"
#include "cli/history/at_option.h"
#include "cli/key_wait.h"
#include "cli/pages.h"
#include "cli/requests.h"

#define FIELD(name) offsetof(struct get_options, name)

static const struct option_spec specs[] = {
    {"prefix", 0, OPTION_FLAG, FIELD(prefix), NULL, "read all keys with the prefix KEY"},
    {"from-key", 0, OPTION_FLAG, FIELD(from_key), NULL,
     "read all keys greater than or equal to KEY, in byte order"},
    {"rev", 0, OPTION_NUMBER, FIELD(rev), "N", "read as of revision N"},
    {"at", 0, OPTION_TEXT, FIELD(at), "TIME", AT_OPTION_HELP},
    {"limit", 0, OPTION_NUMBER, FIELD(limit), "N", "return at most N keys"},
    {"min-create-rev", 0, OPTION_NUMBER, FIELD(min_create_rev), "N",
     "omit keys created before revision N"},
    {"max-create-rev", 0, OPTION_NUMBER, FIELD(max_create_rev), "N",
     "omit keys created after revision N"},
    {"min-mod-rev", 0, OPTION_NUMBER, FIELD(min_mod_rev), "N",
     "omit keys last modified before revision N"},
    {"max-mod-rev", 0, OPTION_NUMBER, FIELD(max_mod_rev), "N",
     "omit keys last modified after revision N"},
    {"order", 0, OPTION_TEXT, FIELD(order), "ORDER", "sort order: ASCEND or DESCEND"},
    {"sort-by", 0, OPTION_TEXT, FIELD(sort_by), "TARGET",
     "sort by CREATE, KEY, MODIFY, VALUE or VERSION"},
    {"keys-only", 0, OPTION_FLAG, FIELD(keys_only), NULL, "print keys without values"},
    {"count-only", 0, OPTION_FLAG, FIELD(count_only), NULL,
     "print only the number of keys"},
    {"consistency", 0, OPTION_TEXT, FIELD(consistency), "LEVEL",
     "l for linearizable (default) or s for serializable reads, which may be stale"},
    {"print-value-only", 0, OPTION_FLAG, FIELD(value_only), NULL,
     "print values without keys (simple format)"},
    {"must-exist", 0, OPTION_FLAG, FIELD(must_exist), NULL,
     "exit with code 4 if no key matches"},
    {"wait", 0, OPTION_DURATION, FIELD(wait_ms), "TIME",
     "wait up to TIME for KEY to exist; exit with code 4 if it does not"},
    {"stream", 0, OPTION_FLAG, FIELD(stream), NULL,
     "no effect; accepted for etcdctl compatibility"},
};

static const struct get_options defaults = {.wait_ms = -1};

static enum exit_code check_wait(const struct get_options *options, size_t n_args,
                                 struct err *err)
{
    bool is_range = n_args > 1 || options->prefix || options->from_key;
    bool is_dated = options->rev != 0 || options->at != NULL;

    if (options->wait_ms >= 0 &&
        (is_range || is_dated || get_is_filtered(options) || options->count_only)) {
        return command_fail(
            err, EXIT_ARGUMENTS,
            "--wait reads the current value of one key; it cannot be combined with a "
            "range, --rev, --at, revision filters or --count-only");
    }
    return EXIT_OK;
}

static enum exit_code wait_and_print(struct session *session,
                                     const Etcdserverpb__RangeRequest *request,
                                     int64_t wait_ms, const char *key, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    Etcdserverpb__RangeResponse *res;
    int rc = key_wait(session, request, wait_ms, &arena, &res, err);

    if (rc == 0 && res->n_kvs == 0) {
        rc = err_set(err, ERR_NOT_FOUND, "no such key at the end of --wait: \"%s\"", key);
    } else if (rc == 0) {
        print_range_begin(&session->printer, res->header);
        print_range_kvs(&session->printer, res->kvs, res->n_kvs);
        print_range_end(&session->printer, res->more, res->count);
    }
    arena_close(&arena);
    return exit_code_of(rc);
}

/* What must hold of the first page before anything is printed. */
static enum exit_code check_first(const struct session *session,
                                  const struct get_options *options, const char *key,
                                  const Etcdserverpb__RangeResponse *page,
                                  struct err *err)
{
    bool filtered = get_is_filtered(options);
    int64_t count = filtered ? (int64_t)page->n_kvs + page->more : page->count;

    if (options->must_exist && count == 0) {
        return command_fail(err, EXIT_CONDITION, "no such key: \"%s\"", key);
    }
    if (session->printer.format == PRINT_RAW && count > 1 && !options->count_only) {
        return command_fail(err, EXIT_INPUT,
                            "-w raw prints the value of one key, but %s%lld match",
                            filtered ? "at least " : "", (long long)count);
    }
    return EXIT_OK;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    struct get_options get = *(const struct get_options *)values;
    const struct get_options *options = &get;
    const Etcdserverpb__RangeResponse *page;
    Etcdserverpb__RangeRequest request;
    enum exit_code code = check_wait(options, n_args, err);
    struct pages pages;
    int64_t count = 0;
    bool more = false;
    bool begun = false;
    int rc;

    if (code == EXIT_OK) {
        code = at_option_take(session, get.at, &get.rev, err);
    }
    if (code != EXIT_OK) {
        return code;
    }
    if (get_request(options, slices_of_args(&session->arena, args, n_args), n_args,
                    &session->arena, &request, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    session->printer.value_only = options->value_only;
    session->printer.count_only = options->count_only;
    if (options->wait_ms >= 0) {
        return wait_and_print(session, &request, options->wait_ms, args[0], err);
    }
    pages_open(&pages, session_client(session), &request);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        if (!begun) {
            code = check_first(session, options, args[0], page, err);
            if (code != EXIT_OK) {
                break;
            }
            print_range_begin(&session->printer, page->header);
            begun = true;
        }
        print_range_kvs(&session->printer, page->kvs, page->n_kvs);
        count = page->count;
        more = page->more;
    }
    if (begun && rc == 0) {
        print_range_end(&session->printer, more, count);
    }
    pages_close(&pages);
    return rc != 0 ? exit_code_of(rc) : code;
}

const struct command command_get = {
    .name = "get",
    .args = "KEY [RANGE_END]",
    .summary = "read a key or a range of keys",
    .details =
        "Prints KEY and its value, or all keys from KEY up to but excluding\n"
        "RANGE_END. If no key matches, it prints nothing and exits with code 0,\n"
        "unless --must-exist is given. Large ranges are read in pages, all at the\n"
        "same revision.\n\n"
        "With --wait, it waits for one key to exist, also during an outage of the\n"
        "cluster. A last read at the deadline decides the exit code.\n\n"
        "Examples:\n"
        "  kvctl get /app/config\n"
        "  kvctl get --prefix /app/ --keys-only\n"
        "  kvctl get --prefix '' --count-only\n"
        "  kvctl get /app/config --at 2h\n"
        "  kvctl get /app/ready --wait 1m\n"
        "  kvctl get /app/logo.png -w raw > logo.png\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct get_options),
    .args_min = 1,
    .args_max = 2,
    .run = run,
};
