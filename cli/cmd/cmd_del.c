/* kvctl del: one key, plainly or on conditions, or a range. Deleting every key needs
 * --yes or a yes on the terminal. Deleting nothing is not a failure, as in etcdctl. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/cmd/fence_option.h"
#include "cli/cmd/recover_command.h"
#include "cli/command.h"
#include "cli/input.h"
#include "cli/pages.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/requests.h"

#define FIELD(name) offsetof(struct del_options, name)

static const struct option_spec specs[] = {
    {"prefix", 0, OPTION_FLAG, FIELD(prefix), NULL,
     "delete all keys with the prefix KEY"},
    {"from-key", 0, OPTION_FLAG, FIELD(from_key), NULL,
     "delete all keys greater than or equal to KEY, in byte order"},
    {"range", 0, OPTION_FLAG, FIELD(range), NULL,
     "confirm that KEY and RANGE_END are a range, and print no warning"},
    {"prev-kv", 0, OPTION_FLAG, FIELD(prev_kv), NULL,
     "print the deleted key-value pairs"},
    {"if-rev", 0, OPTION_NUMBER, FIELD(conditions.if_rev), "N",
     "delete only if the key was last modified at revision N"},
    {"if-value", 0, OPTION_TEXT, FIELD(conditions.if_value), "VALUE",
     "delete only if the key has this value"},
    {"fence", 0, OPTION_TEXT, FIELD(fence), "NAME:TOKEN",
     "delete only while lock NAME is held with this fencing token"},
    {"dry-run", 0, OPTION_FLAG, FIELD(dry_run), NULL,
     "list the keys that would be deleted, without deleting them"},
    {"yes", 0, OPTION_FLAG, FIELD(yes), NULL,
     "do not ask for confirmation before deleting all keys"},
};

static const struct del_options defaults = {.conditions = CONDITIONS_NONE};

static int del_on_conditions(struct session *session, const struct conditions *conditions,
                             const char *key, Etcdserverpb__DeleteRangeRequest *del,
                             struct err *err)
{
    Etcdserverpb__ResponseOp *done;
    int rc = session_call_if(session, conditions, key, del->key,
                             op_of_del(&session->arena, del), &done, err);

    if (rc == 0) {
        print_del(&session->printer, done->response_delete_range);
    }
    return rc;
}

/* "del A B" is easily typed for two keys. */
static void warn_range(struct session *session, const char **args,
                       const Etcdserverpb__DeleteRangeResponse *res)
{
    char *key = quote_unless_plain(slice_str(args[0]));
    char *end = quote_unless_plain(slice_str(args[1]));

    fprintf(stderr,
            "warning: deleted %" PRId64 " key%s in the range from %s up to, but not "
            "including, %s; pass --range if you mean a range\n",
            res->deleted, res->deleted == 1 ? "" : "s", key, end);
    if (res->deleted > 0 && res->header != NULL) {
        char *command =
            recover_command_undo(session, res->header->revision, args[0], args[1]);

        fprintf(stderr, "to revert: %s\n", command);
        free(command);
    }
    free(end);
    free(key);
}

/* unconfirmed: the arguments of a range that was given without --range, or NULL. */
static int del_plain(struct session *session, Etcdserverpb__DeleteRangeRequest *del,
                     const char **unconfirmed, struct err *err)
{
    Etcdserverpb__DeleteRangeResponse *res;
    int rc = session_call(session, &client_delete_range, &del->base, &res, err);

    if (rc == 0) {
        print_del(&session->printer, res);
    }
    if (rc == 0 && unconfirmed != NULL && del->range_end.len > 0) {
        warn_range(session, unconfirmed, res);
    }
    return rc;
}

/* Evaluates the conditions and the fence with a read in place of the delete. */
static int check_conditions(struct session *session, const struct conditions *conditions,
                            const char *key, Etcdserverpb__RangeRequest *range,
                            struct err *err)
{
    Etcdserverpb__RangeRequest count = *range;
    Etcdserverpb__TxnRequest txn;
    Etcdserverpb__TxnResponse *res;
    int rc;

    count.count_only = true;
    conditions_txn(conditions, range->key, op_of_get(&session->arena, &count),
                   &session->arena, &txn);
    rc = session_call(session, &client_txn, &txn.base, &res, err);
    if (rc == 0 && res->header != NULL) {
        range->revision = res->header->revision;
    }
    return rc != 0 || res->succeeded ? rc : conditions_explain(conditions, key, res, err);
}

/* The simple format has one key per line; the others are those of kvctl get. */
static int list_keys(struct session *session, const Etcdserverpb__RangeRequest *range,
                     struct err *err)
{
    struct printer *p = &session->printer;
    bool lines =
        p->format == PRINT_RAW || (p->format == PRINT_SIMPLE && range->keys_only);
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int64_t count = -1;
    int rc;

    pages_open(&pages, session_client(session), range);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        if (count < 0 && !lines) {
            print_range_begin(p, page->header);
        }
        count = page->count;
        for (size_t i = 0; lines && i < page->n_kvs; i++) {
            print_plain(p, page->kvs[i]->key);
            fputc('\n', p->out);
        }
        if (!lines) {
            print_range_kvs(p, page->kvs, page->n_kvs);
        }
    }
    pages_close(&pages);
    if (rc == 0) {
        if (!lines) {
            print_range_end(p, false, count);
        }
        fflush(p->out);
        fprintf(stderr, "would delete %" PRId64 " key%s\n", count, count == 1 ? "" : "s");
    }
    return rc;
}

static int del_dry_run(struct session *session, const struct conditions *conditions,
                       const char *key, const Etcdserverpb__DeleteRangeRequest *del,
                       struct err *err)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    int rc = 0;

    range.key = del->key;
    range.range_end = del->range_end;
    range.keys_only = !del->prev_kv;
    if (conditions_given(conditions) || conditions->fence != NULL) {
        rc = check_conditions(session, conditions, key, &range, err);
    }
    return rc == 0 ? list_keys(session, &range, err) : rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct del_options *options = values;
    struct conditions conditions = options->conditions;
    Etcdserverpb__DeleteRangeRequest del;
    int rc;

    if (del_request(options, slices_of_args(&session->arena, args, n_args), n_args,
                    &session->arena, &del, err) != 0 ||
        fence_parse(options->fence, &session->arena, &conditions.fence, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    if (conditions_given(&conditions) && del.range_end.len > 0) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--if-rev and --if-value apply only to a single key");
    }
    if (key_range_is_all(&(struct key_range){del.key, del.range_end}) && !options->yes &&
        !options->dry_run && !input_confirm("This deletes every key in the cluster.")) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "this deletes every key in the cluster; confirm with --yes");
    }
    rc = fence_check_server(session, conditions.fence, err);
    if (rc == 0 && options->dry_run) {
        rc = del_dry_run(session, &conditions, args[0], &del, err);
    } else if (rc == 0 && conditions_given(&conditions)) {
        rc = del_on_conditions(session, &conditions, args[0], &del, err);
    } else if (rc == 0) {
        del.fence = conditions.fence;
        rc = del_plain(session, &del, n_args == 2 && !options->range ? args : NULL, err);
    }
    return fence_exit_code(rc, err);
}

const struct command command_del = {
    .name = "del",
    .args = "KEY [RANGE_END]",
    .summary = "delete a key or a range of keys",
    .details = "Prints the number of deleted keys; zero is not an error. A range is\n"
               "deleted atomically, in one revision. Deleting every key in the cluster\n"
               "requires confirmation or --yes.\n\n"
               "Two arguments are a range that excludes RANGE_END, not two keys.\n"
               "Without --range, stderr shows the range and the undo command.\n\n"
               "--dry-run lists the keys and prints their number on stderr. It checks\n"
               "conditions and read permission, but not write permission.\n\n"
               "Examples:\n"
               "  kvctl del /app/mode\n"
               "  kvctl del --prefix /app/old/ --dry-run\n"
               "  kvctl del /app/mode --if-value slow\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct del_options),
    .args_min = 1,
    .args_max = 2,
    .run = run,
};
