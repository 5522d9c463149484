/* kvctl alarm list, activate and disarm, with etcdctl-compatible output. Members are
 * identified by name or ID. A manually raised alarm need not belong to a member. */
#include <inttypes.h>
#include <strings.h>

#include "cli/admin/member.h"
#include "cli/admin/read_only.h"
#include "cli/command.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"

#define ACTION(name) ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__##name

struct alarm_options {
    const char *member;
};

static const struct option_spec specs[] = {
    {"member", 0, OPTION_TEXT, offsetof(struct alarm_options, member), "NAME|ID",
     "member to raise the alarm for"},
};

static const char *const kinds[] = {"NONE", "NOSPACE", "CORRUPT"};

static const char *kind_name(Etcdserverpb__AlarmType type)
{
    return (size_t)type < ARRAY_LEN(kinds) ? kinds[type] : "UNKNOWN";
}

static int parse_kind(const char *text, Etcdserverpb__AlarmType *out, struct err *err)
{
    for (size_t i = 1; i < ARRAY_LEN(kinds); i++) {
        if (strcasecmp(kinds[i], text) == 0) {
            *out = (Etcdserverpb__AlarmType)i;
            return 0;
        }
    }
    return err_set(err, ERR_INVALID,
                   "\"%s\" is not an alarm type; expected NOSPACE or CORRUPT", text);
}

/* ---- output ---- */

/* Prints the details of a divergence, which only kvd reports. */
static void print_json_difference(struct json *j, const Etcdserverpb__AlarmMember *alarm)
{
    if (alarm->index == 0) {
        return;
    }
    json_name(j, "index");
    json_uint(j, alarm->index);
    json_name(j, "revisions");
    json_open_array(j);
    for (size_t i = 0; i < alarm->n_revisions; i++) {
        json_int(j, alarm->revisions[i]);
    }
    json_close_array(j);
}

static void print_difference(FILE *out, const Etcdserverpb__AlarmMember *alarm)
{
    if (alarm->index != 0) {
        fprintf(out, "index:%" PRIu64 " ", alarm->index);
    }
    for (size_t i = 0; i < alarm->n_revisions; i++) {
        fprintf(out, "revision:%" PRId64 " ", alarm->revisions[i]);
    }
}

static void print_json(struct json *j, const Etcdserverpb__AlarmResponse *res)
{
    if (res->n_alarms == 0) {
        return;
    }
    json_name(j, "alarms");
    json_open_array(j);
    for (size_t i = 0; i < res->n_alarms; i++) {
        json_open_object(j);
        json_id(j, "memberID", "member_hex", res->alarms[i]->memberid);
        json_name(j, "alarm");
        json_int(j, res->alarms[i]->alarm);
        print_json_difference(j, res->alarms[i]);
        json_close_object(j);
    }
    json_close_array(j);
}

static void table_alarms(struct printer *p, const Etcdserverpb__AlarmResponse *res)
{
    static const char *const headings[] = {"MEMBER", "ALARM", NULL};
    struct rows rows;

    rows_open(&rows, p, headings);
    for (size_t i = 0; i < res->n_alarms; i++) {
        rows_add_text(&rows, "%" PRIx64, res->alarms[i]->memberid);
        rows_add_text(&rows, "%s", kind_name(res->alarms[i]->alarm));
    }
    rows_close(&rows);
}

/* Matches etcdctl's output, including the trailing space. */
static void print_alarms(struct printer *p, const Etcdserverpb__AlarmResponse *res)
{
    if (print_json_open(p, res->header)) {
        print_json(&p->json, res);
        print_json_close(p);
        return;
    }
    if (p->format == PRINT_TABLE) {
        table_alarms(p, res);
        return;
    }
    for (size_t i = 0; i < res->n_alarms; i++) {
        fprintf(p->out, "memberID:%" PRIu64 " alarm:%s ", res->alarms[i]->memberid,
                kind_name(res->alarms[i]->alarm));
        print_difference(p->out, res->alarms[i]);
        fputc('\n', p->out);
    }
}

/* ---- commands ---- */

static int ask(struct session *session, const Etcdserverpb__AlarmRequest *request,
               const Etcdserverpb__AlarmResponse **res, struct err *err)
{
    return session_call(session, &client_alarm, &request->base, res, err);
}

/* Lists the alarms of a type. The read-only state is not an alarm; it gets a notice. */
static int list_alarms(struct session *session, Etcdserverpb__AlarmType type,
                       Etcdserverpb__AlarmResponse *out, struct err *err)
{
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *res;
    int rc;

    request.memberid = ALARM_MEMBER_READ_ONLY;
    request.alarm = type;
    rc = ask(session, &request, &res, err);
    if (rc != 0) {
        return rc;
    }
    *out = *res;
    out->n_alarms = 0;
    for (size_t i = 0; i < res->n_alarms; i++) {
        if (alarm_is_read_only(res->alarms[i])) {
            fputs("This cluster is read-only after a cutover, and alarm disarm does not "
                  "change that. See kvctl reopen --help.\n",
                  stderr);
        } else {
            out->alarms[out->n_alarms++] = res->alarms[i];
        }
    }
    return 0;
}

static enum exit_code run_list(struct session *session, const void *values,
                               const char **args, size_t n_args, struct err *err)
{
    Etcdserverpb__AlarmResponse all;
    int rc = list_alarms(session, ETCDSERVERPB__ALARM_TYPE__NONE, &all, err);

    (void)values;
    (void)args;
    (void)n_args;
    if (rc == 0) {
        print_alarms(&session->printer, &all);
    }
    return exit_code_of(rc);
}

/* Sets *out to 0 without --member. */
static int find_member(struct session *session, const char *text, uint64_t *out,
                       struct err *err)
{
    Etcdserverpb__MemberListResponse *list;
    const Etcdserverpb__Member *member;
    int rc;

    *out = 0;
    if (text == NULL) {
        return 0;
    }
    if ((rc = member_list(session, true, &list, err)) != 0 ||
        (rc = member_find(list, text, &member, err)) != 0) {
        return rc;
    }
    *out = member->id;
    return 0;
}

static enum exit_code run_activate(struct session *session, const void *values,
                                   const char **args, size_t n_args, struct err *err)
{
    const struct alarm_options *options = values;
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *res;
    int rc;

    (void)n_args;
    request.action = ACTION(ACTIVATE);
    if (parse_kind(args[0], &request.alarm, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    rc = find_member(session, options->member, &request.memberid, err);
    if (rc == 0) {
        rc = ask(session, &request, &res, err);
    }
    if (rc == 0) {
        print_alarms(&session->printer, res);
    }
    return exit_code_of(rc);
}

/* Disarms each alarm separately, as etcdctl does, and prints those that were active. */
static enum exit_code run_disarm(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    Etcdserverpb__AlarmResponse ended = ETCDSERVERPB__ALARM_RESPONSE__INIT;
    Etcdserverpb__AlarmResponse all;
    int rc;

    (void)values;
    if (n_args > 0 && parse_kind(args[0], &request.alarm, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    rc = list_alarms(session, request.alarm, &all, err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    ended.header = all.header;
    ended.alarms =
        arena_alloc(&session->arena, (all.n_alarms + 1) * sizeof(ended.alarms[0]));
    for (size_t i = 0; i < all.n_alarms && rc == 0; i++) {
        const Etcdserverpb__AlarmResponse *res;

        request.action = ACTION(DEACTIVATE);
        request.memberid = all.alarms[i]->memberid;
        request.alarm = all.alarms[i]->alarm;
        rc = ask(session, &request, &res, err);
        if (rc == 0 && res->n_alarms > 0) {
            ended.alarms[ended.n_alarms++] = all.alarms[i];
        }
    }
    print_alarms(&session->printer, &ended);
    return exit_code_of(rc);
}

/* ---- command table ---- */

const struct command command_alarm_list = {
    .name = "alarm list",
    .args = "",
    .summary = "list active alarms",
    .details = "Lists alarms raised by members, which clear automatically when their\n"
               "cause is resolved, and alarms raised manually. Prints nothing if no\n"
               "alarm is active.\n\n"
               "Example:\n"
               "  kvctl alarm list\n",
    .run = run_list,
};

const struct command command_alarm_activate = {
    .name = "alarm activate",
    .args = "NOSPACE|CORRUPT",
    .summary = "raise an alarm manually to block writes",
    .details =
        "NOSPACE rejects requests that add data: puts, transactions containing a\n"
        "put, new leases and locks. Reads, deletes and compaction continue.\n"
        "CORRUPT rejects all changes to keys and leases. The alarm applies to all\n"
        "members until you run kvctl alarm disarm.\n\n"
        "Example:\n"
        "  kvctl alarm activate NOSPACE\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct alarm_options),
    .args_min = 1,
    .args_max = 1,
    .run = run_activate,
};

const struct command command_alarm_disarm = {
    .name = "alarm disarm",
    .args = "[NOSPACE|CORRUPT]",
    .summary = "clear all alarms, or those of one type",
    .details = "Prints the alarms that were cleared. A member raises its alarm again if\n"
               "the cause persists. The source of a cutover stays read-only; see kvctl\n"
               "reopen.\n\n"
               "Example:\n"
               "  kvctl alarm disarm\n",
    .args_max = 1,
    .run = run_disarm,
};
