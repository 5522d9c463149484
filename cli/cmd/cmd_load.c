/* kvctl load: stores the pairs of a dump, an export or a settings file.
 *
 * The whole file is parsed, then compared with the cluster, and only then written
 * (recover.h). A malformed file or an unresolved conflict therefore changes nothing. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/cmd/fence_option.h"
#include "cli/cmd/load_prune.h"
#include "cli/command.h"
#include "cli/history/recover.h"
#include "cli/load/formats.h"
#include "cli/print/print_ops.h"
#include "cli/print/progress.h"
#include "cli/print/quote.h"
#include "cli/release/lock_lookup.h"

#define FIELD(name) offsetof(struct load_command, name)

static const struct option_spec specs[] = {
    {"format", 0, OPTION_TEXT, FIELD(file.format), "NAME",
     LOAD_FORMAT_NAMES " (default: detected)"},
    {"variables", 0, OPTION_TEXT, FIELD(file.variables), "MODE",
     "literal: store ${NAME} in a .env file as written; expand: substitute it"},
    {"profile", 0, OPTION_TEXT, FIELD(file.profile), "NAMES",
     "frozen: active Spring profiles, separated by commas, for a file with several "
     "documents"},
    {"prefix", 0, OPTION_TEXT, FIELD(file.prefix), "PREFIX",
     "store each key under PREFIX/; required except for dumps and exports"},
    {"strip-prefix", 0, OPTION_TEXT, FIELD(file.strip_prefix), "PREFIX",
     "first remove this prefix from each key"},
    {"overwrite", 0, OPTION_FLAG, FIELD(overwrite), NULL,
     "replace keys that have another value"},
    {"prune", 0, OPTION_FLAG, FIELD(prune), NULL,
     "make PREFIX/ equal to the file: overwrite keys, and delete those that it lacks"},
    {"skip-existing", 0, OPTION_FLAG, FIELD(skip_existing), NULL,
     "keep keys that have another value"},
    {"leased-keys", 0, OPTION_TEXT, FIELD(leased), "MODE",
     "skip: omit keys whose lease does not exist; permanent: store keys without leases"},
    {"dry-run", 0, OPTION_FLAG, FIELD(dry_run), NULL,
     "list the changes without applying them"},
    {"strict", 0, OPTION_FLAG, FIELD(strict), NULL,
     "write nothing if the file causes a warning, such as for an unknown profile"},
    {"ignore-releases", 0, OPTION_FLAG, FIELD(ignore_releases), NULL,
     PREFLIGHT_IGNORE_HELP},
    {"fence", 0, OPTION_TEXT, FIELD(fence), "NAME:TOKEN", FENCE_HELP},
};

static const struct {
    const char *field;   /* in JSON */
    const char *action;  /* in the list of a dry run; NULL: not listed */
    const char *summary; /* after the count */
} outcomes[RECOVER_NOUTCOMES] = {
    [RECOVER_CREATED] = {"created", "create", "created"},
    [RECOVER_OVERWRITTEN] = {"overwritten", "overwrite", "overwritten"},
    [RECOVER_UNCHANGED] = {"unchanged", NULL, "unchanged"},
    [RECOVER_KEPT] = {"kept", "differs", "with another value kept"},
    [RECOVER_LEASE_ENDED] = {"leases_ended", "no-lease", "without their lease skipped"},
    [RECOVER_LOCK] = {"locks", "skip-lock", "lock or election entries skipped"},
    [RECOVER_RECORD] = {"records", "skip", "records of locks or --once-per jobs skipped"},
};

struct job {
    struct session *session;
    const struct load_command *options;
    struct recover recover;
    struct recover_key *keys;
    size_t n;
    bool listing;
    struct progress progress;
    uint64_t done;
    uint64_t counts[RECOVER_NOUTCOMES];
    struct kvd_bytes first[RECOVER_NOUTCOMES];
};

static void on_key(void *owner, struct kvd_bytes key, enum recover_outcome outcome)
{
    struct job *job = owner;
    struct printer *p = &job->session->printer;

    if (job->counts[outcome]++ == 0) {
        job->first[outcome] = key;
    }
    job->done++;
    if (!job->listing) {
        progress_show(&job->progress, job->done);
    } else if (outcomes[outcome].action != NULL) {
        fprintf(p->out, "%-9s ", outcomes[outcome].action);
        print_plain(p, api_bytes(slice_of(key.ptr, key.len)));
        fputc('\n', p->out);
    }
}

static int feed(void *owner, struct err *err)
{
    struct job *job = owner;

    return recover_keys(&job->recover, job->keys, job->n, err);
}

static enum exit_code run_pass(struct job *job, bool write, struct err *err)
{
    struct recover *recover = &job->recover;
    enum exit_code code = session_kvd(job->session, &recover->client, err);

    job->done = 0;
    memset(job->counts, 0, sizeof(job->counts));
    progress_start(&job->progress, write ? "storing" : "comparing", job->n);
    job->progress.unit = "keys";
    if (code == EXIT_OK) {
        code = session_kvd_exit_code(write ? recover_write(recover, err)
                                           : recover_plan(recover, err));
    }
    progress_stop(&job->progress);
    return code;
}

/* Every key must be stored, unless an option allows leaving it out. */
static enum exit_code check_complete(const struct job *job, struct err *err)
{
    bool differs = job->counts[RECOVER_KEPT] > 0 && !job->options->skip_existing;
    enum recover_outcome outcome = differs ? RECOVER_KEPT : RECOVER_LEASE_ENDED;
    uint64_t n = job->counts[outcome];
    char *key;

    if (!differs && (n == 0 || job->options->leased != NULL)) {
        return EXIT_OK;
    }
    key = plain_text(slice_of(job->first[outcome].ptr, job->first[outcome].len), 100);
    command_fail(err, EXIT_CONDITION, "%" PRIu64 " %s %s (%s%s); use %s", n,
                 n == 1 ? "key has" : "keys have",
                 differs ? "another value in the cluster"
                         : "a lease that does not exist in the cluster",
                 key, n == 1 ? "" : ", ...",
                 differs ? "--overwrite or --skip-existing"
                         : "--leased-keys skip or --leased-keys permanent");
    free(key);
    return EXIT_CONDITION;
}

static void print_summary(const struct job *job)
{
    struct printer *p = &job->session->printer;
    const char *separator = ":";

    if (print_json_open(p, NULL)) {
        json_name(&p->json, "dry_run");
        json_bool(&p->json, job->options->dry_run);
        for (size_t i = 0; i < RECOVER_NOUTCOMES; i++) {
            json_name(&p->json, outcomes[i].field);
            json_uint(&p->json, job->counts[i]);
        }
        print_json_close(p);
        return;
    }
    fprintf(p->out, "%s %" PRIu64 " of %zu key%s",
            job->options->dry_run ? "would write" : "wrote",
            job->counts[RECOVER_CREATED] + job->counts[RECOVER_OVERWRITTEN], job->n,
            job->n == 1 ? "" : "s");
    for (size_t i = 0; i < RECOVER_NOUTCOMES; i++) {
        if (job->counts[i] > 0) {
            fprintf(p->out, "%s %" PRIu64 " %s", separator, job->counts[i],
                    outcomes[i].summary);
            separator = ",";
        }
    }
    fputc('\n', p->out);
}

static enum exit_code store(struct job *job, struct err *err)
{
    enum print_format format = job->session->printer.format;
    struct preflight *check = &job->recover.check;
    enum exit_code code;

    job->listing =
        job->options->dry_run && format != PRINT_JSON && format != PRINT_JSON_BASE64;
    code = exit_code_of(preflight_open(check, session_client(job->session), true, err));
    check->ignore_releases = job->options->ignore_releases;
    code = code == EXIT_OK ? run_pass(job, false, err) : code;
    code = code == EXIT_OK ? exit_code_of(preflight_check(check, err)) : code;
    if (code == EXIT_OK && job->options->dry_run) {
        print_summary(job);
        return check_complete(job, err);
    }
    code = code == EXIT_OK ? check_complete(job, err) : code;
    if (code != EXIT_OK) {
        err_prefix(err, err->code, "nothing was written");
        return code;
    }
    code = run_pass(job, true, err);
    if (code != EXIT_OK) {
        err_prefix(err, err->code,
                   "incomplete after %" PRIu64
                   " of %zu keys; the command can be repeated once the cause is fixed",
                   job->done, job->n);
        return code;
    }
    print_summary(job);
    return check_complete(job, err);
}

static struct recover_key key_of(const struct load_pair *pair)
{
    return (struct recover_key){kvd_bytes_of(pair->key.ptr, pair->key.len),
                                kvd_bytes_of(pair->value.ptr, pair->value.len),
                                pair->lease};
}

static void drop_leases(struct load_pairs *pairs)
{
    for (size_t i = 0; i < pairs->n; i++) {
        if (!lock_state_resembles_entry(pairs->items[i].key, pairs->items[i].lease)) {
            pairs->items[i].lease = 0;
        }
    }
}

/* Nested dumps have no leases, by which the entries of locks are recognized. */
static int find_lock_leases(struct session *session, struct load_pairs *pairs,
                            struct err *err)
{
    struct lock_lookup lookup = {.client = session_client(session)};
    struct lock_skips look_alikes = {0};
    int rc = 0;

    for (size_t i = 0; i < pairs->n; i++) {
        lock_lookup_add(&lookup, pairs->items[i].key);
    }
    for (size_t i = 0; rc == 0 && i < pairs->n; i++) {
        struct load_pair *pair = &pairs->items[i];

        rc = lock_lookup_exported(&lookup, pair->key, pair->value, &pair->lease,
                                  &look_alikes, err);
    }
    lock_lookup_warn(&look_alikes);
    lock_lookup_close(&lookup);
    return rc;
}

static enum exit_code store_pairs(struct session *session,
                                  const struct load_command *options,
                                  const struct load_pairs *pairs, struct err *err)
{
    struct job job = {.session = session,
                      .options = options,
                      .recover = {.overwrite = options->overwrite,
                                  .feed = feed,
                                  .report = on_key,
                                  .owner = &job},
                      .keys = mem_alloc((pairs->n + 1) * sizeof(*job.keys)),
                      .n = pairs->n};
    enum exit_code code;

    for (size_t i = 0; i < pairs->n; i++) {
        job.keys[i] = key_of(&pairs->items[i]);
    }
    code = store(&job, err);
    fflush(session->printer.out);
    preflight_close(&job.recover.check);
    free(job.keys);
    return code;
}

static const char *usage_error(const struct load_command *options)
{
    const char *prefix = options->file.prefix;

    if (options->leased != NULL && strcmp(options->leased, "skip") != 0 &&
        strcmp(options->leased, "permanent") != 0) {
        return "--leased-keys: expected skip or permanent";
    }
    if (options->prune && (prefix == NULL || prefix[strspn(prefix, "/")] == '\0')) {
        return "--prune needs a --prefix other than /";
    }
    if (options->prune && options->skip_existing) {
        return "--prune and --skip-existing are mutually exclusive";
    }
    return options->overwrite && options->skip_existing
               ? "--overwrite and --skip-existing are mutually exclusive"
               : NULL;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct load_command *options = values;
    const char *problem = usage_error(options);
    struct load_options file = options->file;
    struct load_pairs pairs;
    enum exit_code code;

    if (problem != NULL) {
        return command_fail(err, EXIT_ARGUMENTS, "%s", problem);
    }
    file.warn_losses = true;
    code = load_read(&pairs, args[0], &file, err);
    if (code == EXIT_OK && options->strict && pairs.has_warned) {
        code = command_fail(err, EXIT_INPUT,
                            "a warning is an error with --strict; nothing was written");
    }
    if (code == EXIT_OK && options->leased != NULL &&
        strcmp(options->leased, "permanent") == 0) {
        drop_leases(&pairs);
    }
    code = code == EXIT_OK ? fence_begin(session, options->fence, err) : code;
    if (code == EXIT_OK && pairs.format >= LOAD_ENV) {
        code = exit_code_of(find_lock_leases(session, &pairs, err));
    }
    if (code == EXIT_OK && options->prune) {
        code = load_prune(session, options, &pairs, err);
    } else if (code == EXIT_OK) {
        code = exit_code_of(load_warn_leftovers(session, options, &pairs, err));
        if (code == EXIT_OK) {
            code = store_pairs(session, options, &pairs, err);
        }
    }
    load_pairs_close(&pairs);
    return fence_end(session, code, err);
}

const struct command command_load = {
    .name = "load",
    .args = "FILE",
    .summary =
        "store keys from a dump or export, or a .env, properties, YAML or JSON file",
    .details =
        "Reads the output of kvctl dump, kvctl get -w json, etcdctl get -w json or\n"
        "consul kv export, a .env or Java properties file, or nested YAML or JSON,\n"
        "in which db: {port: 5432} is the key db/port. If FILE is -, it reads\n"
        "stdin. JSON may have comments. The documents of a YAML or properties file\n"
        "are merged as in Spring Boot. The rules for its profiles are frozen: they\n"
        "keep working, but are no longer developed.\n\n"
        "Only --prune deletes keys that are not in the file. It never changes a key\n"
        "that has a lease, such as a lock.\n\n"
        "The whole file is checked first. Nothing is written if it is malformed\n"
        "or fails --strict (exit code 3), or if a key has another value or needs a\n"
        "lease that does not exist (exit code 4). Lock and election entries are\n"
        "always skipped. The record of a --once-per job is not set back if the\n"
        "history shows that a job wrote it.\n\n"
        "Nothing is written either if a value is too large, a quota has no room, or\n"
        "the keys would damage a release. Keys beside the releases of a prefix are\n"
        "stored with a warning, because its hosts ignore them. To copy a release\n"
        "to another prefix, use kvctl release promote.\n\n"
        "Up to 128 keys and 1.5 MiB are written atomically. A larger file takes\n"
        "several transactions; if the command is interrupted, repeat it. --dry-run\n"
        "does not check write permission.\n\n"
        "Examples:\n"
        "  kvctl load .env --prefix /app --dry-run\n"
        "  kvctl load application.yml --prefix /app --prune --strict\n"
        "  consul kv export app/ | kvctl load - --prefix /\n"
        "  kvctl load flags.json --strip-prefix /flags/eu/ --prefix /flags/us\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct load_command),
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
