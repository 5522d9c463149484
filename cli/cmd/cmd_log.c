/* kvctl log and kvctl blame: who changed what. */
#include <string.h>

#include "base/mem.h"
#include "cli/changes.h"
#include "cli/command.h"
#include "cli/history/at_option.h"
#include "cli/print/blame.h"
#include "cli/print/print_changes.h"
#include "cli/print/quote.h"
#include "cli/requests.h"

struct log_options {
    bool prefix;
    bool from_key;
    bool values;
    int64_t limit;
    int64_t rev;
    const char *at;
};

#define FIELD(name) offsetof(struct log_options, name)

static enum exit_code request_of(struct session *session,
                                 const struct log_options *options, const char **args,
                                 size_t n_args, Kvd__V1__ChangesRequest *out,
                                 struct err *err)
{
    struct key_range range;
    int rc =
        key_range_parse(slices_of_args(&session->arena, args, n_args), n_args,
                        options->prefix, options->from_key, &session->arena, &range, err);

    if (rc != 0) {
        return EXIT_ARGUMENTS;
    }
    if (options->limit < 0 || options->rev < 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--limit and --rev must be at least 1");
    }
    kvd__v1__changes_request__init(out);
    out->key = range.key;
    out->range_end = range.range_end;
    out->revision = options->rev;
    out->limit = options->limit;
    return at_option_take(session, options->at, &out->revision, err);
}

/* Prints all pages. */
static enum exit_code print_all(struct session *session, enum changes_view view,
                                const Kvd__V1__ChangesRequest *request, struct err *err)
{
    const Kvd__V1__ChangesResponse *page;
    struct changes changes;
    bool begun = false;
    bool found = false;
    int rc;

    changes_open(&changes, session, request);
    while ((rc = changes_next(&changes, &page, err)) == 0 && page != NULL) {
        if (!begun) {
            print_changes_begin(&session->printer, page->header);
            begun = true;
        }
        print_changes(&session->printer, view, page->changes, page->n_changes);
        found |= page->n_changes > 0;
    }
    if (begun && rc == 0) {
        print_changes_end(&session->printer, changes.compact_revision);
    }
    if (rc == 0 && !found && !request->current) {
        print_history_start(&session->printer, changes.compact_revision);
    }
    changes_close(&changes);
    return exit_code_of(rc);
}

/* ---- log ---- */

static enum exit_code run_log(struct session *session, const void *values,
                              const char **args, size_t n_args, struct err *err)
{
    const struct log_options *options = values;
    Kvd__V1__ChangesRequest request;
    enum exit_code code = request_of(session, options, args, n_args, &request, err);

    if (code != EXIT_OK) {
        return code;
    }
    request.keys_only = !options->values;
    return print_all(session, CHANGES_ACTION, &request, err);
}

static const struct option_spec log_specs[] = {
    {"prefix", 0, OPTION_FLAG, FIELD(prefix), NULL,
     "include all keys with the prefix KEY"},
    {"from-key", 0, OPTION_FLAG, FIELD(from_key), NULL,
     "include all keys greater than or equal to KEY, in byte order"},
    {"limit", 0, OPTION_NUMBER, FIELD(limit), "N", "show only the N newest changes"},
    {"rev", 0, OPTION_NUMBER, FIELD(rev), "N", "show changes up to revision N"},
    {"at", 0, OPTION_TEXT, FIELD(at), "TIME", AT_OPTION_HELP},
    {"values", 0, OPTION_FLAG, FIELD(values), NULL, "also print values"},
};

const struct command command_log = {
    .name = "log",
    .args = "KEY [RANGE_END]",
    .summary = "show the change history of a key or range",
    .details =
        "Prints one line for each change since the last compaction, newest first:\n"
        "revision, time, user, client address and operation. Changes made while\n"
        "authentication was disabled have no user. Requires read permission on\n"
        "the keys. If it finds no change and older history was compacted, it reports\n"
        "that on stderr.\n\n"
        "Examples:\n"
        "  kvctl log --prefix /app/ --limit 20\n"
        "  kvctl log /app/motd --values\n",
    .specs = log_specs,
    .n_specs = ARRAY_LEN(log_specs),
    .options_size = sizeof(struct log_options),
    .args_min = 1,
    .args_max = 2,
    .run = run_log,
};

/* ---- blame ---- */

/* Reads from the newest version back, as far as it takes. */
static int blame_value(struct session *session, struct changes *changes,
                       const Kvd__V1__ChangesResponse *page, struct err *err)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    bool known = false;
    struct blame blame;
    int rc = 0;

    if (page->header != NULL) {
        header = *page->header;
    }
    blame_open(&blame, page->changes[0], &session->arena);
    for (size_t i = 1; page != NULL && !known; i = 0) {
        for (; i < page->n_changes && !known; i++) {
            known = blame_add(&blame, page->changes[i]);
        }
        if (!known && (rc = changes_next(changes, &page, err)) != 0) {
            break;
        }
    }
    if (rc == 0) {
        blame_end(&blame);
        print_blame(&session->printer, &header, blame.lines, blame.n,
                    changes->compact_revision);
    }
    blame_close(&blame);
    return rc;
}

static enum exit_code blame_key(struct session *session,
                                const Kvd__V1__ChangesRequest *request, const char *key,
                                struct err *err)
{
    const Kvd__V1__ChangesResponse *page;
    struct changes changes;
    int rc;

    changes_open(&changes, session, request);
    rc = changes_next(&changes, &page, err);
    if (rc == 0 && (page->n_changes == 0 || page->changes[0]->deleted)) {
        changes_close(&changes);
        return command_fail(err, EXIT_CONDITION,
                            "no such key: \"%s\"; kvctl log shows who deleted it", key);
    }
    if (rc == 0) {
        rc = blame_value(session, &changes, page, err);
    }
    changes_close(&changes);
    return exit_code_of(rc);
}

static enum exit_code run_blame(struct session *session, const void *values,
                                const char **args, size_t n_args, struct err *err)
{
    const struct log_options *options = values;
    Kvd__V1__ChangesRequest request;
    enum exit_code code = request_of(session, options, args, n_args, &request, err);

    if (code != EXIT_OK) {
        return code;
    }
    if (request.range_end.len == 0) {
        return blame_key(session, &request, args[0], err);
    }
    request.current = true;
    request.keys_only = true;
    return print_all(session, CHANGES_KEY, &request, err);
}

static const struct option_spec blame_specs[] = {
    {"prefix", 0, OPTION_FLAG, FIELD(prefix), NULL,
     "include all keys with the prefix KEY"},
    {"from-key", 0, OPTION_FLAG, FIELD(from_key), NULL,
     "include all keys greater than or equal to KEY, in byte order"},
    {"rev", 0, OPTION_NUMBER, FIELD(rev), "N", "read as of revision N"},
    {"at", 0, OPTION_TEXT, FIELD(at), "TIME", AT_OPTION_HELP},
};

const struct command command_blame = {
    .name = "blame",
    .args = "KEY [RANGE_END]",
    .summary = "show who last changed each line of a value",
    .details = "Prints each line of the value with the change that introduced it:\n"
               "revision, time, user and client address. A ^ before the revision means\n"
               "that the line may come from an earlier, compacted change. For a range,\n"
               "prints the last change of each existing key, newest first.\n\n"
               "Examples:\n"
               "  kvctl blame /app/server.ini\n"
               "  kvctl blame --prefix /app/\n",
    .specs = blame_specs,
    .n_specs = ARRAY_LEN(blame_specs),
    .options_size = sizeof(struct log_options),
    .args_min = 1,
    .args_max = 2,
    .run = run_blame,
};
