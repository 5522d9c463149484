/* kvctl reopen: ends the read-only state of a cutover's source, or of a standby. */
#include "api/standby.h"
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

/* Lists first, because other servers would take the request for an ordinary alarm's. */
static int end_standby(struct session *session, bool *ended, struct err *err)
{
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *res;
    int rc;

    request.memberid = ALARM_MEMBER_STANDBY;
    rc = session_call(session, &client_alarm, &request.base, &res, err);
    *ended =
        rc == 0 && res->n_alarms > 0 && res->alarms[0]->memberid == ALARM_MEMBER_STANDBY;
    request.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    return *ended ? session_call(session, &client_alarm, &request.base, &res, err) : rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *res;
    bool was_standby;
    int rc;

    (void)args;
    (void)n_args;
    if (!options->yes &&
        !input_confirm("This cluster and the primary cluster will both accept "
                       "writes and grant the same locks.")) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "this cluster and the primary cluster would both accept "
                            "writes; confirm with --yes");
    }
    request.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    request.memberid = ALARM_MEMBER_READ_ONLY;
    request.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
    rc = session_call(session, &client_alarm, &request.base, &res, err);
    rc = rc == 0 ? end_standby(session, &was_standby, err) : rc;
    if (rc == 0) {
        print_done(&session->printer, res->header, "%s",
                   res->n_alarms > 0 || was_standby ? "the cluster is no longer read-only"
                                                    : "the cluster is not read-only");
    }
    return exit_code_of(rc);
}

const struct command command_reopen = {
    .name = "reopen",
    .args = "",
    .summary = "let a standby or the source of a cutover accept writes again",
    .details =
        "A cutover makes a kvd source read-only, so that only one cluster accepts\n"
        "writes. This command ends that state without regard to the target. Use it\n"
        "only if the target is stopped, or if the clusters serve different keys.\n"
        "To return to the source with the data, use kvctl mirror cutover --undo or\n"
        "mirror in the opposite direction. Requires the root role.\n\n"
        "On a standby (kvctl mirror --standby), stop the mirror first. Use this\n"
        "command only to retire the standby or to use a restored copy of it; to\n"
        "fail over, use kvctl mirror cutover, which also advances fencing tokens.\n\n"
        "Example:\n"
        "  kvctl reopen --yes\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .run = run,
};
