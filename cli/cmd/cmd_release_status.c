/* kvctl release status: the release that each host runs, and hosts that failed to apply
 * theirs. */
#include <stdlib.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/errors.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/release/hosts.h"
#include "cli/release/report.h"
#include "cli/release/switching.h"
#include "cli/release/verify.h"

struct status_options {
    int64_t wait_ms; /* 0: do not wait */
};

/* A release that hosts run or are assigned. */
struct used {
    struct slice id;
    size_t hosts;
    char *who;     /* "current, @canary" */
    bool verified; /* its files were checked */
    bool damaged;
};

struct uses {
    struct used *items;
    size_t n;
};

static struct used *use_of(struct uses *uses, struct slice id)
{
    for (size_t i = 0; i < uses->n; i++) {
        if (slice_eq(uses->items[i].id, id)) {
            return &uses->items[i];
        }
    }
    uses->items[uses->n] = (struct used){.id = id, .who = mem_strdup("")};
    return &uses->items[uses->n++];
}

/* Lists the assigned releases in pointer order, then the other running ones. */
static struct uses count_uses(const struct hosts *hosts)
{
    struct uses uses = {
        .items = mem_zero((hosts->pointers.n + hosts->n + 1) * sizeof(*uses.items))};

    for (size_t i = 0; i < hosts->pointers.n; i++) {
        const struct release_pointer *pointer = &hosts->pointers.items[i];

        if (pointer->name.id.len > 0) {
            report_append(&use_of(&uses, pointer->name.id)->who,
                          pointer->who.len > 0 ? "@" : "current", pointer->who);
        }
    }
    for (size_t i = 0; i < hosts->n; i++) {
        if (hosts->items[i].connected && hosts->items[i].release.len > 0) {
            use_of(&uses, hosts->items[i].release)->hosts++;
        }
    }
    return uses;
}

/* Verifies the assigned releases. Returns ERR_DAMAGED if one is damaged. */
static int verify_uses(struct session *session, const struct hosts *hosts,
                       struct uses *uses, struct err *err)
{
    int result = 0;

    for (size_t i = 0; i < uses->n && *uses->items[i].who != '\0'; i++) {
        struct used *used = &uses->items[i];
        struct err why;
        int rc = verify_id(session_client(session), &hosts->pointers, used->id,
                           &session->arena, &why);

        used->damaged = rc == ERR_DAMAGED;
        used->verified = rc == 0 || used->damaged;
        if (used->damaged) {
            report_append(&used->who, "damaged", slice_str(""));
            result = err_set(err, rc, "hosts cannot apply a live release: %s", why.text);
        } else if (switching_denied(rc, session_client(session))) {
            fprintf(stderr, "warning: the files were not verified: %s\n", why.text);
        } else if (rc != 0) {
            return err_set_cause(err, rc, why.cause, "verify the files: %s", why.text);
        }
    }
    return result;
}

static void free_uses(struct uses *uses)
{
    for (size_t i = 0; i < uses->n; i++) {
        free(uses->items[i].who);
    }
    free(uses->items);
}

/* Describes a host's problem, or returns NULL. */
static char *problem_of(const struct host_info *info)
{
    char age[HOSTS_AGE_MAX] = "an unknown time";
    enum host_verdict verdict = host_verdict(info);
    char *last, *text;

    if (info->connected) {
        return verdict != VERDICT_APPLIED ? host_problem_text(info) : NULL;
    }
    if (info->age_ms >= 0) {
        hosts_age_text(info->age_ms, age);
    }
    if (verdict == VERDICT_AWAY && info->failures == 0) {
        return mem_printf("unreachable for %s", age);
    }
    last = host_problem_text(info);
    text = mem_printf("%s for %s; last report: %s",
                      info->stopped ? "stopped" : "unreachable", age, last);
    free(last);
    return text;
}

/* Names the remedies for the two states that may never end on their own. */
static void print_remedies(const struct hosts *hosts, struct arena *arena)
{
    struct slice base = hosts->pointers.layout.base;
    struct slice prefix = slice_of(base.ptr, base.len - 1);
    const struct host_info *dead = NULL;
    bool halted = false;

    for (const struct host_info *info = hosts->items; info < hosts->items + hosts->n;
         info++) {
        dead = host_verdict(info) == VERDICT_AWAY_FAILED ? info : dead;
        halted |= host_verdict(info) == VERDICT_HALTED;
    }
    if (dead != NULL) {
        struct slice folder = slice_join(prefix, slice_str(HOSTS_FOLDER), arena);
        char *key = quote_unless_plain(slice_join(folder, slice_str(dead->name), arena));

        fprintf(stderr, "to retire a failed host, delete its report: kvctl del %s\n",
                key);
        free(key);
    }
    if (halted) {
        fputs("the rollout is halted until the failed host succeeds, or until the next "
              "kvctl release switch, which may name the same release; if that host "
              "itself is at fault, stop kvctl on it first\n",
              stderr);
    }
}

static void print_text(struct session *session, const struct hosts *hosts,
                       const struct uses *uses)
{
    static const char *const releases[] = {"RELEASE", "HOSTS", "ASSIGNED TO", NULL};
    static const char *const names[] = {"HOST", "STATE", NULL};
    struct rows rows;

    rows_open(&rows, &session->printer, releases);
    for (size_t i = 0; i < uses->n; i++) {
        const struct used *used = &uses->items[i];

        rows_add(&rows, used->id);
        report_add(&rows,
                   mem_printf("%zu host%s", used->hosts, used->hosts == 1 ? "" : "s"));
        rows_add(&rows, slice_str(used->who));
    }
    rows_close(&rows);
    rows_open(&rows, &session->printer, names);
    for (size_t i = 0; i < hosts->n; i++) {
        char *problem = problem_of(&hosts->items[i]);

        if (problem != NULL) {
            rows_add(&rows, slice_str(hosts->items[i].name));
            report_add(&rows, problem);
        }
    }
    rows_close(&rows);
}

static void json_host(struct json *j, const struct host_info *info)
{
    json_open_object(j);
    report_json_id(j, "name", slice_str(info->name));
    report_json_id(j, "release", info->release);
    report_json_id(j, "wanted", info->assigned);
    json_name(j, "state");
    json_text(j,
              slice_str(!info->connected                    ? "away"
                        : host_answer(info) == HOST_PENDING ? "pending"
                        : info->state == HOST_UNKNOWN       ? "unknown"
                                                      : host_state_names[info->state]));
    json_name(j, "why");
    json_text(j, info->why);
    json_name(j, "labels");
    json_open_array(j);
    for (size_t i = 0; i < info->host.n_labels; i++) {
        json_text(j, slice_str(info->host.labels[i]));
    }
    json_close_array(j);
    json_name(j, "heard_s_ago");
    if (info->age_ms >= 0) {
        json_int(j, info->age_ms / 1000);
    } else {
        json_none(j);
    }
    json_name(j, "verdict");
    json_text(j, slice_str(host_rule(info)->name));
    json_name(j, "failures");
    json_int(j, info->failures);
    json_close_object(j);
}

static void print_json(struct json *j, const struct hosts *hosts, const struct uses *uses)
{
    json_name(j, "releases");
    json_open_array(j);
    for (size_t i = 0; i < uses->n; i++) {
        json_open_object(j);
        report_json_id(j, "id", uses->items[i].id);
        json_name(j, "hosts");
        json_uint(j, uses->items[i].hosts);
        json_name(j, "current");
        json_bool(j, slice_eq(uses->items[i].id,
                              release_id_of(&hosts->pointers.layout,
                                            hosts->pointers.layout.pointer)));
        if (uses->items[i].verified) {
            json_name(j, "damaged");
            json_bool(j, uses->items[i].damaged);
        }
        json_close_object(j);
    }
    json_close_array(j);
    json_name(j, "hosts");
    json_open_array(j);
    for (size_t i = 0; i < hosts->n; i++) {
        json_host(j, &hosts->items[i]);
    }
    json_close_array(j);
    report_json_end(j);
}

/* After a wait, a reachable host may already be busy with a later change. */
static enum exit_code show(struct session *session, const char *prefix, bool waited,
                           struct err *err)
{
    enum exit_code code;
    struct hosts hosts;
    struct uses uses;
    struct json *j;
    int rc = hosts_read(&hosts, session_client(session), prefix, &session->arena, err);

    if (rc != 0) {
        return exit_code_of(rc);
    }
    uses = count_uses(&hosts);
    code = exit_code_of(verify_uses(session, &hosts, &uses, err));
    j = report_json(session, &hosts.pointers.layout);
    if (j != NULL) {
        print_json(j, &hosts, &uses);
    } else if (uses.n == 0) {
        fprintf(stderr, "nothing is released under %s\n", prefix);
    } else {
        print_text(session, &hosts, &uses);
        fflush(session->printer.out);
        print_remedies(&hosts, &session->arena);
    }
    for (size_t i = 0; i < hosts.n; i++) {
        const struct host_info *info = &hosts.items[i];

        if (waited ? info->pointer != NULL && host_rule(info)->after_wait == EFFECT_FAIL
                   : host_rule(info)->status == EFFECT_FAIL) {
            code = EXIT_HOST;
        }
    }
    free_uses(&uses);
    hosts_free(&hosts);
    return code;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct status_options *options = values;
    enum exit_code code = EXIT_OK;
    struct err ignored;

    (void)n_args;
    if (options->wait_ms > 0) {
        code = release_wait_all(session, args[0], clock_after(options->wait_ms), err);
    }
    if (code == EXIT_HOST) {
        show(session, args[0], true, &ignored);
    }
    return code == EXIT_OK ? show(session, args[0], options->wait_ms > 0, err) : code;
}

static const struct option_spec specs[] = {
    {"wait", 0, OPTION_DURATION, offsetof(struct status_options, wait_ms), "TIME",
     "first wait until the hosts have applied all changes so far"},
};

const struct command command_release_status = {
    .name = "release status",
    .args = "PREFIX",
    .summary = "show which hosts run which release",
    .details =
        "Prints one line for each release that is running or assigned, then one\n"
        "for each host that is not running its assigned release: its check\n"
        "rejected the release, its program failed, it was stopped, or it has not\n"
        "reported for a minute. Hosts report their status through kvctl reload.\n\n"
        "Exits with code 8 if a reachable host has not installed its release or\n"
        "the latest values of its templates, has local edits, shares its name with\n"
        "another host, or has a program that keeps failing. Otherwise the command\n"
        "exits with code 4 if files of an assigned release were changed or deleted.\n"
        "A slow --each command and a stopped or unreachable host are listed, but\n"
        "do not affect the exit code. To retire a host, delete the key\n"
        "PREFIX.hosts/NAME.\n\n"
        "Use --wait after changing keys that templates read. It writes the key\n"
        "PREFIX.hosts/.sync, and exits with code 8 at the timeout or at the first\n"
        "failure on a host, even one that has since become unreachable.\n\n"
        "Examples:\n"
        "  kvctl release status /app\n"
        "  kvctl release status /app --wait 2m\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct status_options),
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
