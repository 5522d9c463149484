/* kvctl member each: runs a command once per member without losing the quorum.
 *
 * Checks the command and the cluster, takes the lock, and visits the members
 * (cli/rolling/walk.h). It stores no progress: after a failure it prints the --skip
 * options that continue the run. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "cli/command.h"
#include "cli/rolling/placeholders.h"
#include "cli/rolling/walk.h"
#include "cli/run/hold.h"
#include "lock.pb-c.h"

#define LOCK_NAME  "kvctl/member-each"
#define LOCK_TTL_S 20
#define BUSY_TEXT  "another kvctl member each is running, or was just killed"
#define WORD_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

struct each_options {
    bool dry_run;
    bool allow_downtime;
    struct option_texts skip;
    int64_t timeout_ms;
    int64_t settle_ms;
};

#define FIELD(name) offsetof(struct each_options, name)

static const struct option_spec specs[] = {
    {"dry-run", 0, OPTION_FLAG, FIELD(dry_run), NULL,
     "check the cluster and print the commands without running them"},
    {"skip", 0, OPTION_TEXTS, FIELD(skip), "MEMBER",
     "omit this member, by name or ID; can be repeated"},
    {"timeout", 0, OPTION_DURATION, FIELD(timeout_ms), "TIME",
     "time for a member to catch up after its command; default 5m"},
    {"settle", 0, OPTION_DURATION, FIELD(settle_ms), "TIME",
     "time for a restart to begin after the command exits; default 5s"},
    {"allow-downtime", 0, OPTION_FLAG, FIELD(allow_downtime), NULL,
     "accept that a cluster of one or two voters loses its quorum"},
};

static const struct each_options defaults = {.timeout_ms = 300000, .settle_ms = 5000};

/* ---- checks before the first step ---- */

static int skip_member(struct walk *walk, const char *text, struct err *err)
{
    const struct survey *survey = &walk->survey;
    const struct surveyed *member = rounds_find(survey, 0, text);
    char *end;
    uint64_t id = strtoull(text, &end, 16);

    if (member == NULL && *end == '\0') {
        member = rounds_find(survey, id, "");
    }
    if (member == NULL) {
        return err_set(
            err, ERR_NOT_FOUND,
            "--skip %.100s does not identify one member; see kvctl member list", text);
    }
    if (rounds_is_pending(&walk->rounds, survey, member)) {
        rounds_add(&walk->rounds, survey, member, true);
    }
    return 0;
}

/* Finds what would stop the run halfway, whatever the members' health. */
static int check_members(struct walk *walk, struct err *err)
{
    struct survey *survey = &walk->survey;

    for (size_t i = 0; i < survey->n; i++) {
        const struct surveyed *member = &survey->members[i];
        const char **argv;

        if (!rounds_is_pending(&walk->rounds, survey, member) ||
            member->name[0] == '\0') {
            continue;
        }
        if (placeholders_fill(walk->session->child, member, &survey->arena, &argv, err) !=
            0) {
            return err->code;
        }
        if (!member->learner && rounds_count_voters(survey) <= 2 &&
            !walk->rounds.allow_downtime) {
            return rounds_check(&walk->rounds, survey, member, err);
        }
    }
    return 0;
}

/* The quorum check assumes that a command stops one member. Members can share a host. */
static void warn_if_ambiguous(const struct survey *survey, const char *const *command)
{
    const struct surveyed *end = survey->members + survey->n;

    for (const struct surveyed *a = survey->members; a < end; a++) {
        for (const struct surveyed *b = a + 1; b < end; b++) {
            if (!placeholders_distinguish(command, a, b)) {
                fprintf(stderr,
                        "Warning: the command is the same for %s and %s. If it stops "
                        "both, the quorum may be lost; {name} tells them apart.\n",
                        a->label, b->label);
                return;
            }
        }
    }
}

/* Another program may define the word, so it is no error. */
static void warn_if_mistyped(const char *const *command)
{
    for (size_t i = 1; command[i] != NULL; i++) {
        if (placeholders_resembles(command[i])) {
            fprintf(stderr,
                    "Warning: %s is passed as it is; only {host} and {name} are "
                    "replaced.\n",
                    command[i]);
        }
    }
}

static enum exit_code prepare(struct walk *walk, const struct each_options *options,
                              struct err *err)
{
    int rc = session_discover(walk->session, err);

    if (rc == 0) {
        rc = survey_take(&walk->survey, walk->session, err);
    }
    if (rc != 0) {
        return exit_code_of(rc);
    }
    if (walk->survey.foreign != NULL) {
        return command_fail(err, EXIT_ERROR,
                            "%s belongs to another cluster than the other endpoints; run "
                            "kvctl doctor",
                            walk->survey.foreign);
    }
    for (size_t i = 0; i < options->skip.n; i++) {
        if (skip_member(walk, options->skip.items[i], err) != 0) {
            return EXIT_ARGUMENTS;
        }
    }
    if (check_members(walk, err) != 0) {
        return EXIT_ERROR;
    }
    warn_if_mistyped(walk->session->child);
    warn_if_ambiguous(&walk->survey, walk->session->child);
    survey_remember(&walk->survey, walk->session);
    return EXIT_OK;
}

/* ---- the run ---- */

/* By name if that is unique and needs no quoting in a shell. */
static void print_visited(const struct walk *walk, const char *before, bool with_skipped)
{
    for (size_t i = 0; i < walk->rounds.n; i++) {
        const struct visit *visit = &walk->rounds.visits[i];
        const struct surveyed *member =
            rounds_find(&walk->survey, visit->id, visit->name);

        if (member == NULL || (visit->skipped && !with_skipped)) {
            continue;
        }
        if (member->name[0] != '-' &&
            member->name[strspn(member->name, WORD_CHARS)] == '\0' &&
            rounds_unique_name(&walk->survey, member)[0] != '\0') {
            fprintf(stderr, "%s%s", before, member->name);
        } else {
            fprintf(stderr, "%s%" PRIx64, before, member->id);
        }
    }
}

static size_t count_done(const struct rounds *rounds)
{
    size_t n = 0;

    for (size_t i = 0; i < rounds->n; i++) {
        n += !rounds->visits[i].skipped;
    }
    return n;
}

static void explain_stop(const struct walk *walk, struct err *err)
{
    exit_explain(err->text);
    *err = (struct err){0};
    fputs(count_done(&walk->rounds) > 0 ? "Done:" : "Done: no member", stderr);
    print_visited(walk, " ", false);
    if (walk->current != NULL) {
        fprintf(stderr, ". Unfinished: %s", walk->current);
    }
    if (walk->current == NULL && rounds_next(&walk->rounds, &walk->survey) == NULL) {
        fputs(".\nNo member is left to visit. Check the cluster with kvctl doctor.\n",
              stderr);
        return;
    }
    fputs(".\nTo continue, fix the cause and repeat the command", stderr);
    if (walk->rounds.n > 0) {
        fputs(" with", stderr);
        print_visited(walk, " --skip ", true);
    }
    fputs(walk->rounds.n > 0 ? "\n" : ".\n", stderr);
}

/* Without a quorum the lease cannot be renewed, so it must outlast the downtime. */
static int64_t lock_ttl_s(const struct walk *walk)
{
    if (rounds_count_voters(&walk->survey) > 2) {
        return LOCK_TTL_S;
    }
    return (walk->timeout_ms / 1000 + LOCK_TTL_S) * 6 / 5;
}

static enum exit_code run_locked(struct walk *walk, struct err *err)
{
    const struct held_lock_options wanted = {
        .name = LOCK_NAME, .value = "", .mode = KVD_EXCLUSIVE, .ttl_s = lock_ttl_s(walk)};
    int signal_number;
    enum exit_code code = held_lock_take(walk->session, walk->signals, &wanted,
                                         &walk->lock, &signal_number, err);

    if (code == EXIT_NOT_ACQUIRED) {
        err_prefix(err, ERR_BUSY, BUSY_TEXT);
    }
    if (code != EXIT_OK) {
        return code;
    }
    code = hold_end(walk->lock, walk->signals, walk_run(walk, err), err);
    if (code != EXIT_OK) {
        explain_stop(walk, err);
        return code;
    }
    fprintf(stderr, "Done: %zu of %zu members.\n", count_done(&walk->rounds),
            walk->rounds.n);
    return EXIT_OK;
}

static enum exit_code preview(struct walk *walk, struct err *err)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;
    Kvd__V1__LockInspectResponse *lock;
    int rc;

    request.name = api_bytes(slice_str(LOCK_NAME));
    rc = session_call(walk->session, &client_lock_inspect, &request.base, &lock, err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    if (lock->n_line > 0) {
        return command_fail(err, EXIT_NOT_ACQUIRED,
                            BUSY_TEXT "; see kvctl lock show " LOCK_NAME);
    }
    return walk_preview(walk, err);
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct each_options *options = values;
    struct signals signals;
    struct walk walk = {
        .session = session,
        .signals = &signals,
        .timeout_ms = options->timeout_ms,
        .settle_ms = options->settle_ms,
        .rounds = {.arena = &session->arena, .allow_downtime = options->allow_downtime},
    };
    enum exit_code code;

    if (session->child == NULL || n_args > 0) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "put the command after --, as in kvctl member each -- ssh "
                            "{host} systemctl restart kvd");
    }
    if (options->timeout_ms <= 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--timeout must be greater than 0");
    }
    if (placeholders_check(session->child, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    code = prepare(&walk, options, err); /* leaves no thread that could take a signal */
    if (code == EXIT_OK && options->dry_run) {
        code = preview(&walk, err);
    } else if (code == EXIT_OK && signals_open(&signals, err) != 0) {
        code = EXIT_ERROR;
    } else if (code == EXIT_OK) {
        code = run_locked(&walk, err);
        signals_close(&signals);
    }
    survey_close(&walk.survey);
    return code;
}

const struct command command_member_each = {
    .name = "member each",
    .args = "-- COMMAND ARGS...",
    .summary = "run a command for each member in turn, keeping the quorum",
    .details =
        "Runs the command on this machine once per member, without a shell. The\n"
        "arguments {host} and {name} become the host of the member's client URL\n"
        "and its name. Unhealthy members come first, then learners and followers,\n"
        "and last the leader, after a transfer of leadership.\n\n"
        "Before each command, kvctl checks that the other healthy voters form a\n"
        "quorum. Afterwards it waits until the member serves and has caught up.\n"
        "If the member has not restarted, kvctl first waits for --settle: raise it\n"
        "for a command that only schedules the restart.\n\n"
        "kvctl stops at the first failure, with the command's exit code or 1, and\n"
        "prints how to continue. It holds the lock " LOCK_NAME ", so a\n"
        "second run exits with code 121. If the lock is lost or kvctl is killed,\n"
        "the command is stopped, as by kvctl lock; what ssh has started on another\n"
        "machine may continue. Requires the root role.\n\n"
        "Examples:\n"
        "  kvctl member each -- ssh -l root {host} systemctl restart kvd\n"
        "  kvctl member each --settle 5m -- ssh -l root {host} shutdown -r +1\n",
    .output = OUTPUT_TEXT,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct each_options),
    .args_max = SIZE_MAX,
    .takes_child = true,
    .run = run,
};
