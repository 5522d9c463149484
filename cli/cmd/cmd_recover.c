/* kvctl recover: restores the keys of a prefix from the history or from a backup.
 *
 * The prefix is read page by page at one revision, and each page is checked or written
 * back (recover.h) before the next is read, so memory does not grow with the values.
 * recover_exact.c implements --exact. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "cli/cmd/recover_options.h"
#include "cli/command.h"
#include "cli/history/at_option.h"
#include "cli/history/recover.h"
#include "cli/history/restore_files.h"
#include "cli/input.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "node/os/apply_failure.h"

#define FIELD(name) offsetof(struct recover_options, name)

static const struct option_spec specs[] = {
    {"rev", 0, OPTION_NUMBER, FIELD(rev), "N", "recover the keys as of revision N"},
    {"at", 0, OPTION_TEXT, FIELD(at), "TIME", AT_OPTION_HELP},
    {"from", 0, OPTION_TEXT, FIELD(from), "FILE",
     "read this backup, a tree of backups, or a data directory that is not in use"},
    {"stop-before", 0, OPTION_TEXT, FIELD(stop_before), "ENTRY:POS", STOP_BEFORE_HELP},
    {"pipe", 0, OPTION_TEXT, FIELD(pipe), "COMMAND",
     "pipe the backup through this shell command, for example to decrypt it"},
    {"to-prefix", 0, OPTION_TEXT, FIELD(to_prefix), "PREFIX",
     "write the keys under this prefix instead"},
    {"overwrite", 0, OPTION_FLAG, FIELD(overwrite), NULL,
     "also replace keys that now have another value"},
    {"exact", 0, OPTION_FLAG, FIELD(exact), NULL,
     "also revert changed keys and delete newer ones"},
    {"start-rev", 0, OPTION_NUMBER, FIELD(start_rev), "N",
     "when resuming --exact: the starting revision of the first run"},
    {"dry-run", 0, OPTION_FLAG, FIELD(dry_run), NULL,
     "list the changes without applying them"},
    {"yes", 0, OPTION_FLAG, FIELD(yes), NULL,
     "do not ask for confirmation before changing all keys"},
    {"ignore-releases", 0, OPTION_FLAG, FIELD(ignore_releases), NULL,
     PREFLIGHT_IGNORE_HELP},
};

static const struct {
    const char *field;   /* in JSON */
    const char *action;  /* in the list of a dry run; NULL: not listed */
    const char *summary; /* after the count */
} outcomes[RECOVER_NOUTCOMES] = {
    [RECOVER_CREATED] = {"created", "create", "created"},
    [RECOVER_OVERWRITTEN] = {"overwritten", "overwrite", "overwritten"},
    [RECOVER_UNCHANGED] = {"unchanged", NULL, "already had that value"},
    [RECOVER_KEPT] = {"kept", "keep", "kept with another value; --overwrite replaces it"},
    [RECOVER_LEASE_ENDED] = {"leases_ended", "skip",
                             "skipped because the lease no longer exists"},
    [RECOVER_LOCK] = {"locks", "skip", "skipped as lock or election entries"},
    [RECOVER_RECORD] = {"records", "skip",
                        "skipped as records of locks or --once-per jobs"},
};

struct job {
    struct session *session;
    const struct recover_options *options;
    struct recover_source *source;
    const char *target; /* the prefix in the cluster */
    struct recover recover;
    uint64_t counts[RECOVER_NOUTCOMES];
    uint64_t total;
};

/* ---- output ---- */

static bool is_json(const struct session *session)
{
    return session->printer.format == PRINT_JSON ||
           session->printer.format == PRINT_JSON_BASE64;
}

static void on_key(void *owner, struct kvd_bytes key, enum recover_outcome outcome)
{
    struct job *job = owner;

    job->counts[outcome]++;
    job->total++;
    if (job->options->dry_run && outcomes[outcome].action != NULL &&
        !is_json(job->session)) {
        char *name = quote_unless_plain(slice_of(key.ptr, key.len));

        fprintf(job->session->printer.out, "%-9s %s\n", outcomes[outcome].action, name);
        free(name);
    }
}

static void print_summary(const struct job *job)
{
    struct printer *p = &job->session->printer;
    uint64_t written = job->counts[RECOVER_CREATED] + job->counts[RECOVER_OVERWRITTEN];

    if (print_json_open(p, NULL)) {
        json_name(&p->json, "dry_run");
        json_bool(&p->json, job->options->dry_run);
        json_name(&p->json, "source_revision");
        json_int(&p->json, job->source->revision);
        for (size_t i = 0; i < RECOVER_NOUTCOMES; i++) {
            json_name(&p->json, outcomes[i].field);
            json_uint(&p->json, job->counts[i]);
        }
        print_json_close(p);
        return;
    }
    fprintf(p->out, "%s %" PRIu64 " of %" PRIu64 " keys as of revision %" PRId64 "\n",
            job->options->dry_run ? "would recover" : "recovered", written, job->total,
            job->source->revision);
    for (size_t i = RECOVER_OVERWRITTEN; i < RECOVER_NOUTCOMES; i++) {
        if (job->counts[i] > 0) {
            fprintf(p->out, "%" PRIu64 " %s\n", job->counts[i], outcomes[i].summary);
        }
    }
}

/* ---- pages ---- */

static int write_page(struct job *job, const Etcdserverpb__RangeResponse *page,
                      struct arena *arena, struct err *err)
{
    struct recover_key *keys = arena_alloc(arena, (page->n_kvs + 1) * sizeof(*keys));
    const char *to_prefix = job->options->to_prefix;
    size_t skip = job->source->prefix.len;

    for (size_t i = 0; i < page->n_kvs; i++) {
        const Mvccpb__KeyValue *kv = page->kvs[i];
        struct slice key = slice_of(kv->key.data, kv->key.len);

        if (to_prefix != NULL) {
            key = slice_join(slice_str(to_prefix),
                             slice_of(key.ptr + skip, key.len - skip), arena);
        }
        keys[i] =
            (struct recover_key){kvd_bytes_of(key.ptr, key.len),
                                 kvd_bytes_of(kv->value.data, kv->value.len), kv->lease};
    }
    return recover_keys(&job->recover, keys, page->n_kvs, err);
}

static int copy_pages(void *owner, struct err *err)
{
    struct job *job = owner;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Etcdserverpb__RangeResponse *page;
    struct key_cursor cursor;
    int rc;

    recover_source_cursor(job->source,
                          key_range_of_prefix(job->source->prefix, &job->session->arena),
                          PAGE_BYTES, &cursor);
    do {
        rc = key_cursor_next_page(&cursor, &page, err);
        if (page != NULL) {
            arena_reset(&arena);
            rc = write_page(job, page, &arena, err);
        }
    } while (rc == 0 && page != NULL);
    key_cursor_close(&cursor);
    arena_close(&arena);
    return rc;
}

/* ---- the command ---- */

/* Checks all keys, then writes them. job->total counts the keys that are dealt with. */
static int restore(struct job *job, struct err *err)
{
    struct recover *recover = &job->recover;
    int rc = preflight_open(&recover->check, session_client(job->session), false, err);

    recover->check.ignore_releases = job->options->ignore_releases;
    rc = rc == 0 ? recover_plan(recover, err) : rc;
    rc = rc == 0 ? preflight_check(&recover->check, err) : rc;
    if (!job->options->dry_run) {
        job->total = 0;
        memset(job->counts, 0, sizeof(job->counts));
        rc = rc == 0 ? recover_write(recover, err) : rc;
    }
    preflight_close(&recover->check);
    return rc;
}

static const char *usage_error(const struct recover_options *options)
{
    if (options->rev < 0) {
        return "--rev must be positive";
    }
    if (options->start_rev < 0 || (options->start_rev > 0 && !options->exact)) {
        return "--start-rev must be positive, and requires --exact";
    }
    if (options->from == NULL && options->rev == 0 && options->at == NULL) {
        return "specify the state to recover: --at TIME, --rev N or --from FILE";
    }
    if (options->from != NULL && options->at != NULL &&
        !recover_source_is_tree(options->from)) {
        return "--at cannot be used with --from unless that is a directory of backups; "
               "use --rev";
    }
    return options->from == NULL && options->pipe != NULL ? "--pipe requires --from"
                                                          : NULL;
}

/* An empty prefix is often a shell variable that was not set. On a terminal, --exact asks
 * after it has shown the plan. */
static bool is_confirmed(const struct recover_options *options, const char *prefix)
{
    const char *target = options->to_prefix != NULL ? options->to_prefix : prefix;

    if (target[0] != '\0' || options->dry_run || options->yes) {
        return true;
    }
    if (options->exact) {
        return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
    }
    return !options->overwrite ||
           input_confirm("This can overwrite every key in the cluster.");
}

static enum exit_code recover_missing(const struct recover_options *options,
                                      const char *prefix, struct recover_source *source,
                                      struct kvd_client *client, struct err *err)
{
    struct job job = {
        .session = source->session,
        .options = options,
        .source = source,
        .target = options->to_prefix != NULL ? options->to_prefix : prefix,
        .recover = {.client = client,
                    .overwrite = options->overwrite,
                    .feed = copy_pages,
                    .report = on_key,
                    .owner = &job},
    };
    int rc = restore(&job, err);

    if (rc == 0 && job.total == 0) {
        return command_fail(err, EXIT_CONDITION,
                            "no key has this prefix at revision %" PRId64
                            "; choose a state before the deletion (see kvctl log)",
                            source->revision);
    }
    if (rc == 0) {
        print_summary(&job);
    } else if (job.total > 0 && !options->dry_run) {
        err_prefix(err, rc,
                   "incomplete after %" PRIu64 " keys; repeat the command to resume",
                   job.total);
    }
    return session_kvd_exit_code(rc);
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct recover_options *options = values;
    struct recover_source source = {
        .session = session, .prefix = slice_str(args[0]), .revision = options->rev};
    struct kvd_client *client;
    enum exit_code code;

    (void)n_args;
    /* --rev selects a revision within the state that is read. */
    if (restore_files_parse_stop(options->stop_before, options->from, options->at != NULL,
                                 &source.stop, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    if (usage_error(options) != NULL) {
        return command_fail(err, EXIT_ARGUMENTS, "%s", usage_error(options));
    }
    if (!is_confirmed(options, args[0])) {
        return command_fail(
            err, EXIT_ARGUMENTS,
            "an empty prefix can %s every key in the cluster; confirm with --yes",
            options->exact ? "overwrite or delete" : "overwrite");
    }
    code = session_kvd(session, &client, err);
    if (code == EXIT_OK) {
        code =
            recover_source_open(&source, options->at, options->from, options->pipe, err);
    }
    if (code == EXIT_OK && options->exact) {
        recover_source_find_time(&source);
    }
    if (code == EXIT_OK) {
        code = options->exact ? recover_exact(options, args[0], &source, client, err)
                              : recover_missing(options, args[0], &source, client, err);
    }
    recover_source_close(&source);
    return code;
}

const struct command command_recover = {
    .name = "recover",
    .args = "PREFIX",
    .summary = "restore keys from the history or from a backup",
    .details =
        "Recreates the keys that had PREFIX at --at or --rev, or in the backup\n"
        "--from. It deletes no key, and keeps keys that now have another value\n"
        "unless you pass --overwrite. Keys whose lease no longer exists and entries\n"
        "of locks are skipped and counted. If the source has no such key, kvctl\n"
        "exits with code 4. End a folder's prefix with a slash: /app/web also\n"
        "matches /app/web-dev/.\n\n"
        "The record of a --once-per job is not set back if the history shows that\n"
        "a job wrote it.\n\n"
        "--at includes the writes of that second, so give a time before the first\n"
        "bad write.\n\n"
        "With --exact, the prefix becomes equal to that state, even an empty one.\n"
        "Locks, keys that have or had a lease, and kvd's own records are skipped.\n"
        "kvctl first prints the plan and the commands that revert and resume it. If\n"
        "other clients keep changing the keys, it exits with code 4.\n\n"
        "If the history is compacted, a member restores the state from its backups,\n"
        "which requires the root role. If none can, kvctl exits with code 6. Data\n"
        "from a backup is kept temporarily in $TMPDIR (default: /var/tmp).\n\n"
        "Nothing is written if the keys would exceed a quota or damage a release.\n"
        "The keys are written in several transactions; after an interruption,\n"
        "repeat the command with the same revision to resume.\n\n"
        "Examples:\n"
        "  kvctl recover /app/ --at 10m --dry-run\n"
        "  kvctl recover /app/ --at 14:05 --exact\n"
        "  kvctl recover /app/ --from /backup/kvd.db\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct recover_options),
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
