#include "cli/setup/steps.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/comma_list.h"
#include "base/minmax.h"
#include "cli/lib/socket.h"
#include "cli/setup/admin.h"
#include "cli/setup/aside.h"
#include "cli/setup/commands.h"
#include "cli/setup/container_setup.h"
#include "cli/setup/drill.h"
#include "cli/setup/inspect.h"
#include "cli/setup/member_config.h"
#include "cli/setup/refusals.h"
#include "cli/setup/replacement.h"
#include "cli/setup/service.h"
#include "cli/setup/standing.h"
#include "node/offline/member_dir.h"

#define POLL_MS   200
#define QUORUM_MS 15000 /* that a repeated command waits for a cluster that is down */

/* On a clone, the member's host name can resolve to the clone itself, so that standing.h
 * cannot find the original. */
#define IF_CLONE                                                                         \
    " (a clone never becomes ready; run kvd join --force there, with an unused token "   \
    "and its own --name and --address)"

/* ---- deciding ---- */

static int consult_files(struct installation *in, struct err *err)
{
    if (inspect_machine(in, err) != 0) {
        return err->code;
    }
    in->action = plan_by_files(in->goal, in->here.found, in->here.match);
    return 0;
}

/* A dry run must not move the files, and cannot see the state that would result. */
static int move_in(struct installation *in, struct err *err)
{
    if (in->options.dry_run) {
        in->action = in->here.match == MATCH_SAME ? ACTION_RESUME : REFUSE_INTERRUPTED;
        return 0;
    }
    if (replacement_complete(in, err) != 0 || consult_files(in, err) != 0) {
        return err->code;
    }
    return in->action != ACTION_MOVE_IN
               ? 0
               : err_set(err, ERR_IO,
                         "cannot remove %s; move it away, and repeat this "
                         "command",
                         replacement_find(in));
}

/* An abandoned command has not reported what it set aside. Its report stays true only if
 * this command continues with its data. */
static void inherit_unreported(struct installation *in)
{
    const struct setup_record *first = &in->here.record;

    in->record.abandoned = comma_list_add(first->abandoned, first->aside, &in->arena);
    if (in->goal == GOAL_SURVIVOR && first->report[0] != '\0') {
        in->record.report = installation_printf(
            in, "This recovery continues an interrupted kvd init%s, which found:\n%s\n",
            first->source, first->report);
    }
}

/* After a purge, the old address says nothing about the route to another cluster. */
static bool starts_afresh(struct installation *in, const struct token *token)
{
    return token != NULL && member_config_state(in) == MEMBER_CONFIG_REPLACEABLE &&
           setup_joins_other_cluster(in, token);
}

/* A former member's name, address and ports are the defaults of its successor. */
static void begin_record(struct installation *in, const struct token *token)
{
    struct setup_options *o = &in->options;

    if (in->action == ACTION_REPLACE) {
        if (!starts_afresh(in, token)) {
            member_config_recall(in);
        }
        o->name = o->name != NULL ? o->name : in->here.record.name;
    }
    in->record = (struct setup_record){
        .goal = in->goal,
        .automatic = in->is_auto_init,
        .invitation = in->invitation,
        .source = in->source,
        .fingerprint = "",
        .aside = "",
        .abandoned = "",
        .report = "",
        .name = o->name != NULL ? o->name : installation_host_name(in)};
    if (in->here.has_record && !in->here.record.done) {
        inherit_unreported(in);
    }
}

/* Whether the files have changed since a supervisor chose this command. */
static bool is_outdated(const struct installation *in)
{
    if (in->action == ACTION_RESUME) {
        return in->is_auto_init && in->here.record.automatic == 0;
    }
    return (in->is_unattended || in->is_auto_init) && in->action != ACTION_BEGIN &&
           !plan_refuses(in->action);
}

/* A join's ACTION_REPLACE stays subject to the check of its token. */
static int decide(struct installation *in, const struct token *token, struct err *err)
{
    if (consult_files(in, err) != 0) {
        return err->code;
    }
    if (is_outdated(in)) {
        return err_set(err, ERR_EXISTS, "%s is no longer empty", in->root);
    }
    if (in->action == ACTION_MOVE_IN && move_in(in, err) != 0) {
        return err->code;
    }
    if (in->action == ACTION_BEGIN || in->action == ACTION_REPLACE) {
        begin_record(in, token);
    } else if (plan_refuses(in->action) && in->action != REFUSE_CHANGE) {
        return 0;
    } else {
        CHECK(in->here.has_record);
        in->record = in->here.record;
    }
    if (admin_open(in, err) != 0) {
        return err->code;
    }
    if (in->action == ACTION_CONFIRM || in->action == REFUSE_CHANGE) {
        standing_find(in, token, NULL);
        in->action =
            plan_by_standing(in->action == ACTION_CONFIRM ? INTENT_REPEAT : INTENT_CHANGE,
                             in->here.standing);
    }
    return 0;
}

/* ---- acting ---- */

static int act(struct installation *in, const struct token *token, struct err *err)
{
    if (plan_refuses(in->action)) {
        return refusals_explain(in, err);
    }
    if (plan_keeps(in->action)) {
        return 0;
    }
    if (in->goal == GOAL_JOIN) {
        return setup_join(in, token, err);
    }
    if (in->action != ACTION_REPLACE) {
        if (in->container != NULL && container_setup_check(in, NULL, err) != 0) {
            return err->code;
        }
        return setup_init(in, err);
    }
    CHECK(plan_recovers(in->goal));
    if (setup_recover(in, err) != 0) {
        return err->code;
    }
    return in->options.dry_run ? 0 : setup_init(in, err);
}

/* The administrator's context of an earlier command may be gone or have expired. */
static int await_member(struct installation *in, int64_t timeout_ms, struct err *err)
{
    const char *log = in->packaged ? SERVICE_LOG : CONTAINER_LOG;
    int64_t deadline_ms = clock_after(timeout_ms);
    struct err why;

    while ((in->record.done ? standing_check_serving(in, &why)
                            : admin_check_ready(in, &why)) != 0) {
        bool is_late;
        enum service_state state;

        usleep(POLL_MS * 1000);
        is_late = clock_ms() >= deadline_ms;
        state = service_state(in);
        if (state == SERVICE_FAILED || (state == SERVICE_STOPPED && is_late)) {
            return err_set(err, ERR_IO,
                           "member %s is set up, but %s failed; see %s, and then repeat "
                           "this command",
                           in->record.name, in->packaged ? SERVICE_NAME : "kvd", log);
        }
        if (is_late) {
            return err_set(err, ERR_TIMEOUT,
                           "member %s was started, but is not ready yet; see %s, and "
                           "repeat this command to keep waiting%s: %s",
                           in->record.name, log, in->record.done ? IF_CLONE : "",
                           why.text);
        }
    }
    return 0;
}

/* Sets *repair to what a repeated command had to do. If no quorum answered before, such a
 * command only warns that none answers now. */
static int start_member(struct installation *in, const char **repair, struct err *err)
{
    bool is_repeated = in->record.done;
    bool lacks_quorum = is_repeated && in->here.standing == STANDING_UNKNOWN;
    int rc;

    if (is_repeated && !service_is_enabled(in)) {
        *repair = "its service was disabled, and has been enabled";
    }
    if (service_enable(in, err) != 0) {
        return err->code;
    }
    if (is_repeated && standing_check_serving(in, &(struct err){0}) == 0) {
        in->here.standing = STANDING_LISTED;
        return 0;
    }
    if (is_repeated && in->packaged && !replacement_is_running(in)) {
        *repair = "its service was not running, and has been enabled and started";
    }
    if (service_start(in, err) != 0) {
        return err->code;
    }
    rc = await_member(
        in, i64_min(in->options.timeout_ms, lacks_quorum ? QUORUM_MS : INT64_MAX), err);
    if (rc == 0) {
        in->here.standing = STANDING_LISTED;
    }
    return rc == ERR_TIMEOUT && lacks_quorum ? 0 : rc;
}

/* ---- the result ---- */

static void warn_of_dormancy(struct installation *in)
{
    bool is_running = replacement_is_running(in);

    if (in->container != NULL ||
        (is_running && (!in->packaged || service_is_enabled(in)))) {
        return;
    }
    fprintf(stderr,
            "warning: the member is %s, and stays so because a recovery may have "
            "replaced its cluster. If none has, run this on each such member: %s\n",
            is_running ? "not enabled" : "not running",
            in->packaged ? "systemctl enable --now kvd" : "kvd --config-file FILE");
}

static void print_repetition(struct installation *in, const char *repair)
{
    const struct setup_record *r = &in->record;
    bool is_new = in->here.trust != NULL && in->here.trust->founding != NULL;
    bool is_doubtful =
        in->action == ACTION_LEAVE || (in->here.standing == STANDING_UNKNOWN &&
                                       (installation_has_service(in) || !is_new));

    printf("Member %s %s in %s; %s.\n", r->name,
           is_doubtful || repair != NULL ? "has its configuration" : "is already set up",
           in->config_file, repair != NULL ? repair : "nothing was changed");
    if (in->goal == GOAL_JOIN && strcmp(in->invitation, r->invitation) != 0) {
        puts("It already belongs to the token's cluster, so the token was not used.");
    }
    if (is_doubtful) {
        fflush(stdout);
        fputs("warning: no quorum answers, so it is unknown whether the member still "
              "belongs to its cluster; see kvctl doctor\n",
              stderr);
    }
    if (in->action == ACTION_LEAVE) {
        warn_of_dormancy(in);
    }
}

static void print_plan(struct installation *in)
{
    const struct setup_record *r = &in->record;

    if (r->done && in->packaged && in->action != ACTION_LEAVE) {
        printf("Would keep member %s, and enable and start its service if necessary.\n",
               r->name);
    } else if (r->done) {
        print_repetition(in, NULL);
    } else if (in->action == ACTION_RESUME || in->action == ACTION_CONFIRM) {
        printf("%sWould complete the interrupted setup of member %s.\n", r->report,
               r->name);
    } else {
        printf("%sWould %sset up member %s for %s.\n", r->report,
               in->action == ACTION_REPLACE
                   ? "set aside the files of any former member, and "
                   : "",
               r->name, member_config_client_url(in));
    }
    member_config_explain(in);
    puts("This was a dry run; nothing was changed.");
}

static int print_result(struct installation *in, const char *repair, struct err *err)
{
    const struct setup_record *r = &in->record;

    if (r->done) {
        print_repetition(in, repair);
    } else {
        fputs(r->report, stdout);
        aside_explain(in);
        printf("Member %s is %s %s.\n", r->name,
               installation_has_service(in) ? "running at" : "set up for",
               member_config_client_url(in));
    }
    if (!installation_has_service(in)) {
        /* A container's variables are the options of its own member. */
        printf(
            "\nTo start it:\n\n  %s --config-file %s\n",
            container_is_configured()
                ? installation_printf(in, "env -i %s", installation_quote(in, in->server))
                : "kvd",
            installation_quote(in, in->config_file));
    }
    admin_explain(in);
    member_config_explain(in);
    if (in->goal == GOAL_JOIN) {
        setup_join_explain(in);
    } else if (setup_init_explain(in, err) != 0) {
        return err->code;
    }
    if (!r->done) {
        fflush(stdout);
        member_config_warn_of_backups(in);
        if (in->goal != GOAL_JOIN) { /* on stderr, because scripts read stdout */
            member_config_explain_history(in);
            fputs("\nTo check the running cluster, use kvctl status.\n", stderr);
        }
    }
    if (fflush(stdout) != 0 || ferror(stdout) != 0) {
        return err_set(err, ERR_IO, "cannot print the result: %s; repeat this command",
                       strerror(errno));
    }
    return 0;
}

static int finish_drill(struct installation *in, struct err *err)
{
    in->record.done = true;
    if (!in->options.dry_run && installation_save(in, err) != 0) {
        return err->code;
    }
    drill_explain(in);
    if (fflush(stdout) != 0 || ferror(stdout) != 0) {
        return err_set(err, ERR_IO, "cannot print the result: %s", strerror(errno));
    }
    return 0;
}

static int finish(struct installation *in, struct err *err)
{
    const char *repair = NULL;

    CHECK(!plan_refuses(in->action));
    CHECK(!in->record.done || plan_keeps(in->action));
    if (in->options.test) {
        return finish_drill(in, err);
    }
    if (in->options.dry_run) {
        print_plan(in);
        return 0;
    }
    if (installation_has_service(in) && !in->is_unattended &&
        in->action != ACTION_LEAVE && start_member(in, &repair, err) != 0) {
        return err->code;
    }
    if (!in->is_unattended && print_result(in, repair, err) != 0) {
        return err->code;
    }
    if (in->record.done) {
        return 0;
    }
    in->record.done = true;
    return installation_save(in, err);
}

int steps_run(struct installation *in, const struct token *token, struct err *err)
{
    CHECK((token != NULL) == (in->goal == GOAL_JOIN));
    in->invitation = token != NULL ? setup_invitation_id(in, token) : "";
    in->name_is_given = in->options.name != NULL;
    if (installation_open(in, err) != 0) {
        return err->code;
    }
    if (decide(in, token, err) != 0) {
        return err->code;
    }
    if (act(in, token, err) != 0 || finish(in, err) != 0) {
        return err->code;
    }
    return in->container != NULL && in->goal != GOAL_JOIN && !in->options.dry_run &&
                   in->action != ACTION_LEAVE
               ? container_setup_await(in, err)
               : 0;
}
