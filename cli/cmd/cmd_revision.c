/* kvctl revision advance: protects fencing tokens after a rollback of all members. */
#include <inttypes.h>

#include "cli/command.h"
#include "cli/input.h"
#include "cli/need_kvd.h"
#include "history.pb-c.h"

struct options {
    int64_t past;
    bool yes;
};

static const struct option_spec specs[] = {
    {"past", 0, OPTION_NUMBER, offsetof(struct options, past), "N",
     "highest revision or fencing token known to have been issued"},
    {"yes", 0, OPTION_FLAG, offsetof(struct options, yes), NULL,
     "do not ask for confirmation"},
};

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    Kvd__V1__AdvanceRevisionRequest request = KVD__V1__ADVANCE_REVISION_REQUEST__INIT;
    const Kvd__V1__AdvanceRevisionResponse *res;
    int rc;

    (void)args;
    (void)n_args;
    if (!options->yes &&
        !input_confirm("This compacts the whole key history and ends all watches.")) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "advancing the revision compacts the whole key history; "
                            "confirm with --yes");
    }
    request.revision = options->past;
    request.lost_history = true;
    request.compact = true;
    rc = session_call(session, &client_advance_revision, &request.base, &res, err);
    if (rc == 0) {
        print_done(&session->printer, res->header, "advanced to revision %" PRId64,
                   res->header->revision);
    }
    return exit_code_of(rc == ERR_REFUSED ? need_kvd(session, "revision advance", err)
                                          : rc);
}

const struct command command_revision_advance = {
    .name = "revision advance",
    .args = "",
    .summary = "advance the revision after all members were rolled back",
    .details =
        "Run this command before clients connect to a cluster whose members were\n"
        "all restored from VM snapshots or file copies. It advances the revision\n"
        "by the clock, so that no revision or fencing token is issued twice. It\n"
        "also compacts the key history, so that watchers read the current keys\n"
        "again. Restores, --force-new-cluster and cutovers advance the revision\n"
        "automatically.\n\n"
        "The new revision has at most 14 digits. It has 16 before cluster version\n"
        "7, or if the current revision or --past has 16. Pass --past if the cluster\n"
        "was rolled back to before its revisions had 16 digits.\n\n"
        "Example:\n"
        "  kvctl revision advance --yes\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .run = run,
};
