/* kvctl lock list, show and release: what an operator sees of locks and does to them. */
#include <inttypes.h>
#include <string.h>

#include "api/status.h"
#include "base/mem.h"
#include "cli/admin/lock_list.h"
#include "cli/command.h"
#include "cli/input.h"
#include "cli/need_kvd.h"
#include "cli/permissions.h"

struct admin_options {
    int64_t limit;
    int64_t token;
    const char *reason;
    bool yes;
    bool readable;
};

#define FIELD(name) offsetof(struct admin_options, name)

static ProtobufCBinaryData binary_of_text(const char *text)
{
    return api_bytes(slice_str(text));
}

/* session_call, with a sentence for servers that are not kvd. */
static int call(struct session *session, const struct client_method *method,
                const ProtobufCMessage *request, void *reply, struct err *err)
{
    int rc = session_call(session, method, request, reply, err);

    return rc == ERR_REFUSED ? need_kvd(session, "inspecting locks", err) : rc;
}

/* ---- list ---- */

static enum exit_code run_list(struct session *session, const void *values,
                               const char **args, size_t n_args, struct err *err)
{
    const struct admin_options *options = values;
    struct lock_query query = {.prefix = slice_str(n_args > 0 ? args[0] : ""),
                               .limit = options->limit};
    struct coverage readable = {0};
    Kvd__V1__LockListResponse res;
    int rc = 0;

    if (options->limit < 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--limit must be at least 1");
    }
    if (options->readable) {
        query.readable = &readable;
        rc = permissions_readable(session, session_client(session), &readable, err);
    }
    if (rc == 0) {
        rc = lock_list_read(session_client(session), &query, &session->arena, &res, err);
    }
    if (rc == ERR_REFUSED) {
        rc = need_kvd(session, "inspecting locks", err);
    }
    if (rc == 0) {
        print_locks(&session->printer, &res);
    } else if (!options->readable) {
        permissions_suggest_readable(err);
    }
    return exit_code_of(rc);
}

static const struct option_spec list_specs[] = {
    {"limit", 0, OPTION_NUMBER, FIELD(limit), "N", "list at most N locks"},
    {"readable", 0, OPTION_FLAG, FIELD(readable), NULL,
     "list only the locks under prefixes that you may read"},
};

const struct command command_lock_list = {
    .name = "lock list",
    .args = "[PREFIX]",
    .summary = "list active locks and elections",
    .details =
        "Prints one line for each lock whose name starts with PREFIX: its mode,\n"
        "the number of holders and waiters, and the first holder. Includes locks\n"
        "of etcd clients and election candidates. Use -w table for columns or -w\n"
        "json for all details.\n\n"
        "You need read permission on all of PREFIX, unless you pass --readable.\n\n"
        "Example:\n"
        "  kvctl lock list --readable\n",
    .specs = list_specs,
    .n_specs = ARRAY_LEN(list_specs),
    .options_size = sizeof(struct admin_options),
    .args_max = 1,
    .run = run_list,
};

/* ---- show ---- */

static int inspect(struct session *session, const char *name,
                   Kvd__V1__LockInspectResponse **res, struct err *err)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;

    request.name = binary_of_text(name);
    return call(session, &client_lock_inspect, &request.base, res, err);
}

static enum exit_code run_show(struct session *session, const void *values,
                               const char **args, size_t n_args, struct err *err)
{
    Kvd__V1__LockInspectResponse *res;
    int rc = inspect(session, args[0], &res, err);

    (void)values;
    (void)n_args;
    if (rc == 0) {
        print_lock_line(&session->printer, args[0], res);
    }
    return exit_code_of(rc);
}

const struct command command_lock_show = {
    .name = "lock show",
    .args = "NAME",
    .summary = "show the holders and waiters of a lock",
    .details = "Prints the holders, then the waiters in queue order, then the last\n"
               "forced release. Each entry shows the mode, the owner, host and process\n"
               "reported by the client, the entry's age, the fencing token, and the\n"
               "lease with its remaining TTL.\n",
    .options_size = sizeof(struct admin_options),
    .args_min = 1,
    .args_max = 1,
    .run = run_show,
};

/* ---- release ---- */

static enum exit_code confirm(struct session *session, const char *name, int64_t token,
                              struct err *err)
{
    struct printer to_stderr = {.out = stderr, .format = PRINT_SIMPLE};
    Kvd__V1__LockInspectResponse *res;
    int rc = inspect(session, name, &res, err);

    if (rc != 0) {
        return exit_code_of(rc);
    }
    print_lock_line(&to_stderr, name, res);
    fprintf(stderr, "This force-releases the hold with token %" PRId64 ".", token);
    if (!input_confirm(" Its owner may still be running.")) {
        fputc('\n', stderr);
        return command_fail(err, EXIT_ARGUMENTS,
                            "the lock's owner may still be running; confirm with --yes");
    }
    return EXIT_OK;
}

static enum exit_code run_release(struct session *session, const void *values,
                                  const char **args, size_t n_args, struct err *err)
{
    const struct admin_options *options = values;
    Kvd__V1__ForceReleaseRequest request = KVD__V1__FORCE_RELEASE_REQUEST__INIT;
    Kvd__V1__ForceReleaseResponse *res;
    int rc;

    (void)n_args;
    if (options->token <= 0) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "missing --token N; kvctl lock show %s lists the tokens",
                            args[0]);
    }
    if (options->reason == NULL || *options->reason == '\0') {
        return command_fail(err, EXIT_ARGUMENTS,
                            "missing --reason TEXT, which is recorded with the release");
    }
    if (!options->yes) {
        enum exit_code code = confirm(session, args[0], options->token, err);

        if (code != EXIT_OK) {
            return code;
        }
    }
    request.name = binary_of_text(args[0]);
    request.token = options->token;
    request.reason = (char *)options->reason;
    rc = call(session, &client_lock_force_release, &request.base, &res, err);
    if (rc == 0) {
        print_done(&session->printer, res->header, "released %s, token %" PRId64, args[0],
                   options->token);
    }
    if (rc == ERR_REFUSED &&
        client_status_code(session_client(session)) == GRPC_NOT_FOUND) {
        return EXIT_CONDITION;
    }
    return exit_code_of(rc);
}

static const struct option_spec release_specs[] = {
    {"token", 0, OPTION_NUMBER, FIELD(token), "N",
     "fencing token of the holder or waiter, as printed by lock show"},
    {"reason", 0, OPTION_TEXT, FIELD(reason), "TEXT",
     "reason to record with the release"},
    {"yes", 0, OPTION_FLAG, FIELD(yes), NULL, "do not ask for confirmation"},
};

const struct command command_lock_release = {
    .name = "lock release",
    .args = "NAME --token N --reason TEXT",
    .summary = "force-release a lock",
    .details = "Removes the holder or waiter with this token. The next waiter acquires\n"
               "the lock immediately, so first make sure that the holder has stopped.\n"
               "Its token becomes invalid, but only fencing (kvctl put --fence) blocks\n"
               "the writes of a holder that is still running. A holder that uses kvctl\n"
               "lock stops its command when it learns of the release. kvctl lock show\n"
               "reports the user, time and reason.\n\n"
               "Example:\n"
               "  kvctl lock release /locks/app/deploy --token 4711 --reason stuck\n",
    .specs = release_specs,
    .n_specs = ARRAY_LEN(release_specs),
    .options_size = sizeof(struct admin_options),
    .args_min = 1,
    .args_max = 1,
    .run = run_release,
};
