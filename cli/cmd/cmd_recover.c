/* kvctl recover: restores the keys of a prefix from the history or from a backup.
 *
 * The prefix is read page by page at one revision, and each page is checked or written
 * back (recover.h) before the next is read, so memory does not grow with the values. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/log.h"
#include "base/minmax.h"
#include "cli/command.h"
#include "cli/history/at_option.h"
#include "cli/history/recover.h"
#include "cli/history/scratch_dir.h"
#include "cli/input.h"
#include "cli/lib/refusal.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "node/backup/backup_read.h"

#define PAGE_KEYS_FIRST 16
#define PAGE_KEYS_MAX   256 /* of the largest values, these still fit in one response */
#define PAGE_BYTES      (4 * MIB)

struct options {
    int64_t rev;
    const char *at;
    const char *from;
    const char *pipe;
    const char *to_prefix;
    bool overwrite;
    bool dry_run;
    bool yes;
    bool ignore_releases;
};

#define FIELD(name) offsetof(struct options, name)

static const struct option_spec specs[] = {
    {"rev", 0, OPTION_NUMBER, FIELD(rev), "N", "recover the keys as of revision N"},
    {"at", 0, OPTION_TEXT, FIELD(at), "TIME", AT_OPTION_HELP},
    {"from", 0, OPTION_TEXT, FIELD(from), "FILE",
     "read this backup, or a data directory that is not in use"},
    {"pipe", 0, OPTION_TEXT, FIELD(pipe), "COMMAND",
     "pipe the backup through this shell command, for example to decrypt it"},
    {"to-prefix", 0, OPTION_TEXT, FIELD(to_prefix), "PREFIX",
     "write the keys under this prefix instead"},
    {"overwrite", 0, OPTION_FLAG, FIELD(overwrite), NULL,
     "also replace keys that now have another value"},
    {"dry-run", 0, OPTION_FLAG, FIELD(dry_run), NULL,
     "list the changes without applying them"},
    {"yes", 0, OPTION_FLAG, FIELD(yes), NULL,
     "do not ask for confirmation before overwriting all keys"},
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
};

struct job {
    struct session *session;
    const struct options *options;
    struct slice prefix;
    struct backup_read *backup; /* NULL: the source is the cluster's history */
    int64_t revision;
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
        json_int(&p->json, job->revision);
        for (size_t i = 0; i < RECOVER_NOUTCOMES; i++) {
            json_name(&p->json, outcomes[i].field);
            json_uint(&p->json, job->counts[i]);
        }
        print_json_close(p);
        return;
    }
    fprintf(p->out, "%s %" PRIu64 " of %" PRIu64 " keys as of revision %" PRId64 "\n",
            job->options->dry_run ? "would recover" : "recovered", written, job->total,
            job->revision);
    for (size_t i = RECOVER_OVERWRITTEN; i < RECOVER_NOUTCOMES; i++) {
        if (job->counts[i] > 0) {
            fprintf(p->out, "%" PRIu64 " %s\n", job->counts[i], outcomes[i].summary);
        }
    }
}

/* ---- pages ---- */

static int read_page(struct job *job, const Etcdserverpb__RangeRequest *request,
                     struct arena *arena, Etcdserverpb__RangeResponse **out,
                     struct err *err)
{
    int rc;

    if (job->backup != NULL) {
        rc = backup_read_range(job->backup, request, arena, out, err);
        return rc == ERR_STALE ? KVD_COMPACTED : rc;
    }
    rc = client_call(session_client(job->session), &client_range, &request->base, arena,
                     out, err);
    if (rc != 0 && refusal_in(err->text) == REFUSAL_COMPACTED) {
        return err_set(err, KVD_COMPACTED,
                       "revision %" PRId64
                       " is compacted; recover from a backup with --from",
                       job->revision);
    }
    return rc;
}

/* Adds the size of the page to *bytes. */
static int write_page(struct job *job, const Etcdserverpb__RangeResponse *page,
                      struct arena *arena, size_t *bytes, struct err *err)
{
    struct recover_key *keys = arena_alloc(arena, (page->n_kvs + 1) * sizeof(*keys));
    const char *to_prefix = job->options->to_prefix;

    for (size_t i = 0; i < page->n_kvs; i++) {
        const Mvccpb__KeyValue *kv = page->kvs[i];
        struct slice key = slice_of(kv->key.data, kv->key.len);

        if (to_prefix != NULL) {
            key = slice_join(
                slice_str(to_prefix),
                slice_of(key.ptr + job->prefix.len, key.len - job->prefix.len), arena);
        }
        keys[i] =
            (struct recover_key){kvd_bytes_of(key.ptr, key.len),
                                 kvd_bytes_of(kv->value.data, kv->value.len), kv->lease};
        *bytes += kv->key.len + kv->value.len;
    }
    return recover_keys(&job->recover, keys, page->n_kvs, err);
}

static int copy_pages(void *owner, struct err *err)
{
    struct job *job = owner;
    struct key_range range = key_range_of_prefix(job->prefix, &job->session->arena);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct arena cursor = {.max = LIMIT_CLIENT_ARENA};
    bool more = true;
    int rc = 0;

    request.key = range.key;
    request.range_end = range.range_end;
    request.revision = job->revision;
    request.limit = PAGE_KEYS_FIRST;
    while (rc == 0 && more) {
        Etcdserverpb__RangeResponse *page = NULL;
        size_t bytes = 0;

        arena_reset(&arena);
        rc = read_page(job, &request, &arena, &page, err);
        rc = rc == 0 ? write_page(job, page, &arena, &bytes, err) : rc;
        more = rc == 0 && page->more;
        if (more && page->n_kvs == 0) {
            rc = err_set(err, ERR_CORRUPT, "the source returned an empty page of keys");
        } else if (more) {
            ProtobufCBinaryData last = page->kvs[page->n_kvs - 1]->key;

            arena_reset(&cursor);
            request.key =
                api_bytes(slice_join(api_slice(last), slice_of("", 1), &cursor));
            request.limit = (int64_t)u64_min(PAGE_KEYS_MAX, 1 + PAGE_BYTES * page->n_kvs /
                                                                    u64_max(bytes, 1));
        }
    }
    arena_close(&cursor);
    arena_close(&arena);
    return rc;
}

/* ---- the command ---- */

static int open_backup(struct job *job, struct err *err)
{
    const char *directory;
    int rc = scratch_dir_open(&directory, err);

    log_setup(LOG_WARN, LOG_CONSOLE);
    if (rc == 0) {
        rc = backup_read_open(&job->backup, job->options->from, job->options->pipe,
                              directory, err);
    }
    if (rc == 0 && job->revision == 0) {
        job->revision = backup_read_revision(job->backup);
    }
    return rc;
}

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

static const char *usage_error(const struct options *options)
{
    if (options->rev < 0) {
        return "--rev must be positive";
    }
    if (options->from == NULL && options->rev == 0 && options->at == NULL) {
        return "specify the state to recover: --at TIME, --rev N or --from FILE";
    }
    if (options->from != NULL && options->at != NULL) {
        return "--at cannot be used with --from; use --rev, or kvctl snapshot restore "
               "--to-time and pass the restored directory to --from";
    }
    return options->from == NULL && options->pipe != NULL ? "--pipe requires --from"
                                                          : NULL;
}

/* An empty prefix is often a shell variable that was not set. */
static bool is_confirmed(const struct options *options, const char *prefix)
{
    const char *target = options->to_prefix != NULL ? options->to_prefix : prefix;

    return target[0] != '\0' || !options->overwrite || options->dry_run || options->yes ||
           input_confirm("This can overwrite every key in the cluster.");
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    struct job job = {
        .session = session,
        .options = options,
        .prefix = slice_str(args[0]),
        .revision = options->rev,
        .recover = {.overwrite = options->overwrite,
                    .feed = copy_pages,
                    .report = on_key,
                    .owner = &job},
    };
    enum exit_code code;
    int rc;

    (void)n_args;
    if (usage_error(options) != NULL) {
        return command_fail(err, EXIT_ARGUMENTS, "%s", usage_error(options));
    }
    if (!is_confirmed(options, args[0])) {
        return command_fail(
            err, EXIT_ARGUMENTS,
            "an empty prefix can overwrite every key in the cluster; confirm with --yes");
    }
    code = session_kvd(session, &job.recover.client, err);
    code = code == EXIT_OK ? at_option_resolve(session, options->at, &job.revision, err)
                           : code;
    if (code != EXIT_OK) {
        return code;
    }
    rc = options->from != NULL ? open_backup(&job, err) : 0;
    rc = rc == 0 ? restore(&job, err) : rc;
    backup_read_close(job.backup);
    scratch_dir_close();
    if (rc == 0 && job.total == 0) {
        return command_fail(err, EXIT_CONDITION,
                            "no key has this prefix at revision %" PRId64
                            "; choose a state before the deletion (see kvctl log)",
                            job.revision);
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

const struct command command_recover = {
    .name = "recover",
    .args = "PREFIX",
    .summary = "restore deleted keys from the history or from a backup",
    .details =
        "Recreates the keys that had PREFIX at --at or --rev, or in the backup\n"
        "--from. It never deletes a key, and keeps keys that now have another\n"
        "value unless you pass --overwrite. Keys whose lease no longer exists and\n"
        "entries of locks are skipped and counted. If the source has no such key,\n"
        "kvctl exits with code 4, and if it has compacted that state, with code 6.\n\n"
        "Nothing is written if the keys would exceed a quota or damage a release.\n"
        "The keys are written in several transactions; after an interruption,\n"
        "repeat the command to resume. A backup is verified and read in a\n"
        "temporary copy in $TMPDIR (default: /var/tmp).\n\n"
        "Examples:\n"
        "  kvctl recover /app/ --at 10m --dry-run\n"
        "  kvctl recover /app/ --from /backup/kvd.db\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
