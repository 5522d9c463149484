/* kvctl cp and mv. A first pass over the source checks every key and writes nothing. Then
 * cp writes as load does (recover.h), and mv by its own rules (transfer_move.h). */
#include <inttypes.h>
#include <string.h>

#include "api/status.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/cmd/fence_option.h"
#include "cli/cmd/transfer_move.h"
#include "cli/command.h"
#include "cli/print/print_ops.h"

#define FIELD(name) offsetof(struct transfer_options, name)

static const struct option_spec specs[] = {
    {"overwrite", 0, OPTION_FLAG, FIELD(overwrite), NULL,
     "replace targets that have another value"},
    {"skip-leased", 0, OPTION_FLAG, FIELD(skip_leased), NULL,
     "skip source keys that have a lease, and the records of --once-per jobs"},
    {"dry-run", 0, OPTION_FLAG, FIELD(dry_run), NULL,
     "check and count the keys without changing anything"},
    {"fence", 0, OPTION_TEXT, FIELD(fence), "NAME:TOKEN", FENCE_HELP},
};

struct job {
    struct transfer transfer;
    struct recover recover;
    struct err refusal; /* of the first target that cannot be written */
};

static void on_target(void *owner, struct kvd_bytes key, enum recover_outcome outcome)
{
    struct job *job = owner;
    struct err *first = job->refusal.code == 0 ? &job->refusal : NULL;

    if (transfer_check_target(slice_of(key.ptr, key.len), outcome, first) == 0) {
        job->transfer.done++;
    }
}

static int on_batch(void *owner, const struct transfer_key *keys, size_t n,
                    struct err *err)
{
    struct job *job = owner;
    struct recover_key targets[LIMIT_TXN_OPS] = {0};
    int rc;

    for (size_t i = 0; i < n; i++) {
        targets[i].key = kvd_bytes_of(keys[i].target.ptr, keys[i].target.len);
        targets[i].value = kvd_bytes_of(keys[i].value.ptr, keys[i].value.len);
        if (job->transfer.moves) { /* mv gets here only in the first pass */
            preflight_add(&job->recover.check, GUARD_DELETE, keys[i].source,
                          keys[i].value.len, slice_of(NULL, 0));
        }
    }
    rc = recover_keys(&job->recover, targets, n, err);
    if (rc != 0 || job->refusal.code == 0) {
        return rc;
    }
    *err = job->refusal;
    return err->code;
}

static int feed(void *owner, struct err *err)
{
    struct job *job = owner;

    return transfer_scan(&job->transfer, on_batch, job, err);
}

static void start_pass(struct transfer *transfer, const char *what, uint64_t total)
{
    transfer->done = 0;
    progress_start(&transfer->progress, what, total);
    transfer->progress.unit = "keys";
}

static const char *why_empty(const struct transfer *transfer)
{
    if (transfer->skipped > 0) {
        return "matches only keys that --skip-leased skips";
    }
    return slice_ends_with(transfer->source, "/")
               ? "has no keys"
               : "does not exist; for a directory, end both names with a slash";
}

/* The release guard may suggest an option that these commands do not have. */
static void drop_option_hint(char *message)
{
    char *hint = strstr(message, ", or --ignore-releases");

    if (hint != NULL) {
        *hint = '\0';
    }
}

static int plan(struct job *job, struct err *err)
{
    struct transfer *transfer = &job->transfer;
    struct preflight *check = &job->recover.check;
    int rc = preflight_open(check, transfer->client, true, err);

    check->guard.keeps_releases = true;
    start_pass(transfer, "checking", 0);
    rc = rc == 0 ? recover_plan(&job->recover, err) : rc;
    if (rc != 0) {
        return rc;
    }
    if (transfer->done == 0) {
        return transfer_fail(err, ERR_NOT_FOUND, transfer->source, why_empty(transfer));
    }
    if (transfer->moves && check->largest_key.len > 0) {
        check->staged = false; /* each transaction frees the quota that it needs */
        check->envelope =
            transfer_move_envelope(transfer, check->largest_key, check->largest_value);
    }
    rc = preflight_check(check, err);
    drop_option_hint(err->text);
    return rc;
}

static bool is_outage(const struct transfer *transfer, int rc)
{
    return rc == ERR_NETWORK || rc == ERR_TIMEOUT || rc == ERR_UNKNOWN ||
           (rc == ERR_REFUSED &&
            client_status_code(transfer->client) == GRPC_UNAVAILABLE);
}

static enum exit_code run_job(struct job *job, struct err *err)
{
    struct transfer *transfer = &job->transfer;
    int rc = plan(job, err);
    uint64_t total = transfer->done;

    if (rc != 0) {
        err_prefix(err, rc, "nothing was written");
        return is_outage(transfer, rc) ? EXIT_CONNECTION : session_kvd_exit_code(rc);
    }
    if (transfer->options->dry_run) {
        return EXIT_OK;
    }
    start_pass(transfer, transfer->moves ? "moving" : "copying", total);
    rc = transfer->moves ? transfer_move(transfer, err)
                         : recover_write(&job->recover, err);
    if (rc == 0) {
        return EXIT_OK;
    }
    err_prefix(err, rc,
               "incomplete after %" PRIu64 " of %" PRIu64
               " key%s; the command can be repeated once the cause is fixed",
               transfer->done, total, total == 1 ? "" : "s");
    return is_outage(transfer, rc) ? EXIT_OUTCOME : session_kvd_exit_code(rc);
}

static void print_summary(struct printer *p, const struct transfer *transfer)
{
    const char *done = transfer->moves ? "moved" : "copied";
    const char *planned = transfer->moves ? "would move" : "would copy";

    if (print_json_open(p, NULL)) {
        json_name(&p->json, "dry_run");
        json_bool(&p->json, transfer->options->dry_run);
        json_name(&p->json, done);
        json_uint(&p->json, transfer->done);
        json_name(&p->json, "skipped");
        json_uint(&p->json, transfer->skipped);
        print_json_close(p);
        return;
    }
    fprintf(p->out, "%s %" PRIu64 " key%s", transfer->options->dry_run ? planned : done,
            transfer->done, transfer->done == 1 ? "" : "s");
    if (transfer->skipped > 0) {
        fprintf(p->out, ", %" PRIu64 " skipped", transfer->skipped);
    }
    fputc('\n', p->out);
}

static const char *usage_error(struct slice source, struct slice target)
{
    struct slice reserved = slice_str("_kvd/");
    bool directory = slice_ends_with(source, "/");

    if (directory != slice_ends_with(target, "/")) {
        return "end both names with a slash for a directory, or neither for a key";
    }
    if (slice_eq(source, target)) {
        return "the source and the target are the same";
    }
    if (directory &&
        (slice_starts_with(source, target) || slice_starts_with(target, source))) {
        return "one directory contains the other; use a third directory in between";
    }
    if (slice_starts_with(source, reserved) || slice_starts_with(target, reserved)) {
        return "the keys under _kvd/ are reserved for kvd";
    }
    return NULL;
}

static enum exit_code run(struct session *session, const struct transfer_options *options,
                          const char **args, bool moves, struct err *err)
{
    struct job job = {.transfer = {.options = options,
                                   .source = slice_str(args[0]),
                                   .target = slice_str(args[1]),
                                   .moves = moves},
                      .recover = {.overwrite = options->overwrite,
                                  .strict = true,
                                  .feed = feed,
                                  .report = on_target,
                                  .owner = &job}};
    const char *problem = usage_error(job.transfer.source, job.transfer.target);
    enum exit_code code;

    if (problem != NULL) {
        return command_fail(err, EXIT_ARGUMENTS, "%s", problem);
    }
    code = fence_begin(session, options->fence, err);
    code = code == EXIT_OK ? session_kvd(session, &job.recover.client, err) : code;
    if (code != EXIT_OK) {
        return code;
    }
    job.transfer.client = session_client(session);
    code = fence_end(session, run_job(&job, err), err);
    if (code == EXIT_OK) {
        print_summary(&session->printer, &job.transfer);
    }
    preflight_close(&job.recover.check);
    return code;
}

static enum exit_code run_cp(struct session *session, const void *values,
                             const char **args, size_t n_args, struct err *err)
{
    return run(session, values, args, false, err);
}

static enum exit_code run_mv(struct session *session, const void *values,
                             const char **args, size_t n_args, struct err *err)
{
    return run(session, values, args, true, err);
}

#define RULES_HELP                                                                       \
    "Two names with final slashes are directories, and two without are keys.\n\n"        \
    "All keys are checked first. Nothing is written, and the exit code is 4,\n"          \
    "if the source is empty, a target has another value, a source or target\n"           \
    "has a lease or may be the record of a --once-per job, or a release would\n"         \
    "be damaged. --dry-run does not check write permission.\n\n"

const struct command command_cp = {
    .name = "cp",
    .args = "SOURCE TARGET",
    .summary = "copy a key or a directory of keys",
    .details = RULES_HELP
    "The source is read at one revision. Up to 128 keys and 1.5 MiB are\n"
    "written atomically. If a larger copy is interrupted, repeat the command.\n"
    "To copy a release, use kvctl release promote.\n\n"
    "Examples:\n"
    "  kvctl cp /app/port /app/port.old\n"
    "  kvctl cp /app/prod/ /app/test/ --overwrite --skip-leased\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct transfer_options),
    .args_min = 2,
    .args_max = 2,
    .run = run_cp,
};

const struct command command_mv = {
    .name = "mv",
    .args = "SOURCE TARGET",
    .summary = "rename a key or a directory of keys",
    .details = RULES_HELP
    "Up to 64 keys and 1.5 MiB are moved atomically. If a larger move is\n"
    "interrupted, repeat the command. A concurrent write to the source is\n"
    "never lost: it is moved too, or it stays and the exit code is 4.\n\n"
    "Examples:\n"
    "  kvctl mv /app/host /app/db/host\n"
    "  kvctl mv /app/old/ /app/new/ --dry-run\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct transfer_options),
    .args_min = 2,
    .args_max = 2,
    .run = run_mv,
};
