/* kvctl put: one key, plainly or on conditions. The value comes from the command line,
 * from stdin or from a file, byte for byte. A conditional put is a transaction; when a
 * condition does not hold, the exit code is 4 and the message says what is there instead.
 */
#include <inttypes.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/cmd/fence_option.h"
#include "cli/cmd/lease_grant.h"
#include "cli/command.h"
#include "cli/errors.h"
#include "cli/input.h"
#include "cli/requests.h"

#define FIELD(name) offsetof(struct put_options, name)

static const struct option_spec specs[] = {
    {"file", 0, OPTION_TEXT, FIELD(file), "FILE", "read the value from FILE"},
    {"lease", 0, OPTION_LEASE, FIELD(lease), "ID", "attach the key to this lease"},
    {"ttl", 0, OPTION_TEXT, FIELD(ttl), "TIME",
     "delete the key after this time, such as 30s or 2h, using a new lease"},
    {"prev-kv", 0, OPTION_FLAG, FIELD(prev_kv), NULL,
     "print the previous key-value pair"},
    {"ignore-value", 0, OPTION_FLAG, FIELD(ignore_value), NULL,
     "keep the key's current value"},
    {"ignore-lease", 0, OPTION_FLAG, FIELD(ignore_lease), NULL,
     "keep the key's current lease"},
    {"if-rev", 0, OPTION_NUMBER, FIELD(conditions.if_rev), "N",
     "write only if the key was last modified at revision N (0: does not exist)"},
    {"if-absent", 0, OPTION_FLAG, FIELD(conditions.if_absent), NULL,
     "write only if the key does not exist"},
    {"if-value", 0, OPTION_TEXT, FIELD(conditions.if_value), "VALUE",
     "write only if the key has this value"},
    {"fence", 0, OPTION_TEXT, FIELD(fence), "NAME:TOKEN",
     "write only while lock NAME is held with this fencing token"},
};

static const struct put_options defaults = {.conditions = CONDITIONS_NONE};

static int read_value(const struct put_options *options, const char **args, size_t n_args,
                      struct arena *arena, struct slice *value, struct err *err)
{
    int rc;

    if (options->file != NULL) {
        return input_read_file(options->file, LIMIT_INPUT_BYTES, arena, value, err);
    }
    if (n_args == 2 && strcmp(args[1], "-") != 0) {
        *value = slice_str(args[1]);
        return 0;
    }
    if (n_args == 1 && options->ignore_value) {
        *value = slice_of(NULL, 0);
        return 0;
    }
    rc = input_read(STDIN_FILENO, "stdin", LIMIT_INPUT_BYTES, arena, value, err);
    if (rc == 0 && value->len == 0) {
        fputs("warning: stdin is empty, so the value is too; if a command failed, kvctl "
              "log --values shows the previous one\n",
              stderr);
    }
    return rc;
}

static int put_on_conditions(struct session *session, const struct conditions *conditions,
                             const char *key, Etcdserverpb__PutRequest *put,
                             struct err *err)
{
    Etcdserverpb__ResponseOp *done;
    int rc = session_call_if(session, conditions, key, put->key,
                             op_of_put(&session->arena, put), &done, err);

    if (rc == 0) {
        print_put(&session->printer, done->response_put);
    }
    return rc;
}

static int put_plain(struct session *session, Etcdserverpb__PutRequest *put,
                     struct err *err)
{
    Etcdserverpb__PutResponse *res;
    int rc = session_call(session, &client_put, &put->base, &res, err);

    if (rc == 0) {
        print_put(&session->printer, res);
    }
    return rc;
}

static int parse_ttl(const struct put_options *options, int64_t *ttl_s, struct err *err)
{
    if (options->lease != 0 || options->ignore_lease) {
        return err_set(err, ERR_INVALID,
                       "--ttl cannot be combined with --lease or --ignore-lease");
    }
    if (lease_grant_parse_ttl(options->ttl, ttl_s, err) != 0) {
        return ERR_INVALID;
    }
    return *ttl_s > 0 ? 0 : err_set(err, ERR_INVALID, "--ttl must be greater than 0");
}

static int attach_new_lease(struct session *session, int64_t ttl_s,
                            Etcdserverpb__PutRequest *put, struct err *err)
{
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__LeaseGrantResponse *res;
    int rc;

    request.ttl = ttl_s;
    rc = lease_grant_send(session, &request, &res, err);
    if (rc != 0) { /* whatever became of the lease, the key is certainly unchanged */
        return err_prefix(err, rc == ERR_UNKNOWN ? ERR_TIMEOUT : rc,
                          "the key was not written; grant a lease for --ttl");
    }
    if (res->ttl > ttl_s) {
        fprintf(stderr, "the TTL was raised to the server's minimum of %" PRId64 "s\n",
                res->ttl);
    }
    put->lease = res->id;
    return 0;
}

/* If this fails too, the unused lease expires. */
static void revoke_unused(struct session *session, int64_t lease)
{
    Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Etcdserverpb__LeaseRevokeResponse *res;

    request.id = lease;
    session_call(session, &client_lease_revoke, &request.base, &res, &(struct err){0});
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct put_options *options = values;
    struct conditions conditions = options->conditions;
    Etcdserverpb__PutRequest put;
    struct slice value;
    int64_t ttl_s = 0;
    int rc;

    if (options->ttl != NULL && parse_ttl(options, &ttl_s, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    if (options->file != NULL && n_args == 2) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "the value is given twice, as an argument and by --file");
    }
    rc = read_value(options, args, n_args, &session->arena, &value, err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    if (put_request(options, slice_str(args[0]), value, &put, err) != 0 ||
        fence_parse(options->fence, &session->arena, &conditions.fence, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    rc = fence_check_server(session, conditions.fence, err);
    if (rc == 0 && ttl_s > 0) {
        rc = attach_new_lease(session, ttl_s, &put, err);
    }
    if (rc == 0 && conditions_given(&conditions)) {
        rc = put_on_conditions(session, &conditions, args[0], &put, err);
    } else if (rc == 0) {
        put.fence = conditions.fence;
        rc = put_plain(session, &put, err);
    }
    if (ttl_s > 0 && put.lease != 0 && (rc == ERR_UNMET || rc == ERR_REFUSED)) {
        revoke_unused(session, put.lease);
    }
    return fence_exit_code(rc, err);
}

const struct command command_put = {
    .name = "put",
    .args = "KEY [VALUE]",
    .summary = "store a value under a key",
    .details =
        "If VALUE is omitted or is -, the value is read from stdin. Put -- before\n"
        "a key or value that starts with a dash.\n\n"
        "An empty stdin stores an empty value, with a warning. To keep the value if\n"
        "a command fails, write its output to a file first.\n\n"
        "--if-rev, --if-absent and --if-value make the write an atomic\n"
        "compare-and-swap. If any condition fails, nothing is written and the\n"
        "exit code is 4.\n\n"
        "With --fence, the key is written only while the lock is held with that\n"
        "token; otherwise the exit code is 7. This blocks writes from a process\n"
        "that has lost its lock without noticing.\n\n"
        "Examples:\n"
        "  kvctl put /app/mode fast\n"
        "  kvctl put /app/maintenance on --ttl 30m\n"
        "  kvctl put /app/offset -- -5\n"
        "  kvctl put /app/logo.png --file logo.png\n"
        "  generate >list && kvctl put /app/list --file list\n"
        "  kvctl put /app/mode slow --if-rev 42\n"
        "  kvctl lock /locks/app/deploy -- \\\n"
        "      sh -c 'kvctl put /app/live v7 --fence \"$KVD_FENCE\"'\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct put_options),
    .args_min = 1,
    .args_max = 2,
    .run = run,
};
