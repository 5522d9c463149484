/* kvctl reopen: ends the read-only state of a cutover's source. */
#include "cli/admin/read_only.h"
#include "cli/command.h"
#include "cli/input.h"

struct options {
    bool yes;
};

static const struct option_spec specs[] = {
    {"yes", 0, OPTION_FLAG, offsetof(struct options, yes), NULL,
     "do not ask for confirmation"},
};

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *res;
    int rc;

    (void)args;
    (void)n_args;
    if (!options->yes &&
        !input_confirm("This cluster and the one that replaced it will both accept "
                       "writes and grant the same locks.")) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "this cluster and the one that replaced it would both accept "
                            "writes; confirm with --yes");
    }
    request.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    request.memberid = ALARM_MEMBER_READ_ONLY;
    request.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
    rc = session_call(session, &client_alarm, &request.base, &res, err);
    if (rc == 0) {
        print_done(&session->printer, res->header, "%s",
                   res->n_alarms > 0 ? "the cluster is no longer read-only"
                                     : "the cluster is not read-only");
    }
    return exit_code_of(rc);
}

const struct command command_reopen = {
    .name = "reopen",
    .args = "",
    .summary = "let the read-only source of a cutover accept writes again",
    .details =
        "A cutover makes a kvd source read-only, so that only one cluster accepts\n"
        "writes. This command ends that state without regard to the target. Use it\n"
        "only if the target is gone, or if the two clusters serve different keys.\n"
        "To return to the source with the data, use kvctl mirror cutover --undo or\n"
        "mirror in the opposite direction. Requires the root role.\n\n"
        "Example:\n"
        "  kvctl reopen --yes\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .run = run,
};
