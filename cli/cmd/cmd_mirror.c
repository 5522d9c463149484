/* kvctl mirror and its subcommands: continuous replication from another cluster. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/mirror/check.h"
#include "cli/mirror/cutover.h"
#include "cli/mirror/mirror.h"
#include "cli/mirror/users.h"
#include "cli/print/quote.h"
#include "cli/release/search.h"
#include "cli/source_option.h"

struct options {
    struct source_options source;
    struct mirror_options mirror;
    bool undo;
    bool source_lost;
};

#define FIELD(name) offsetof(struct options, name)

/* Each command uses a slice of this table: cutover's options come first, then the shared
 * ones, then mirror's. */
static const struct option_spec specs[] = {
    {"no-locks", 0, OPTION_FLAG, FIELD(mirror.no_locks), NULL,
     "exit with code 4 while the source has a holder or waiter of a lock"},
    {"undo", 0, OPTION_FLAG, FIELD(undo), NULL,
     "undo the cutover: allow writes at the source and resume mirroring"},
    {"source-lost", 0, OPTION_FLAG, FIELD(source_lost), NULL,
     "cut over without the source, using the target's current data"},
    {"force", 0, OPTION_FLAG, FIELD(mirror.force), NULL,
     "with --source-lost: promote the target although the source responds"},
    {"allow-lower-revision", 0, OPTION_FLAG, FIELD(mirror.allow_lower_revision), NULL,
     "cut over even if new fencing tokens can be lower than the source's"},
    SOURCE_SPECS(struct options),
    {"prefix", 0, OPTION_TEXT, FIELD(mirror.prefix), "PREFIX",
     "mirror only keys with this prefix (default: all keys)"},
    {"to-prefix", 0, OPTION_TEXT, FIELD(mirror.to_prefix), "PREFIX",
     "replace --prefix with this prefix at the target"},
    {"metrics-file", 0, OPTION_TEXT, FIELD(mirror.metrics_file), "FILE",
     "write metrics for the Prometheus node exporter to FILE every 5s"},
    {"once", 0, OPTION_FLAG, FIELD(mirror.once), NULL, "copy the data once and exit"},
    {"replace", 0, OPTION_FLAG, FIELD(mirror.replace), NULL,
     "replace existing data at the target"},
    {"standby", 0, OPTION_FLAG, FIELD(mirror.standby), NULL,
     "make the target read-only for everyone but root, until the cutover"},
};

#define N_CUTOVER 5 /* first */
#define N_MIRROR  4 /* last */
#define N_SCOPE   2 /* before those of mirror */
#define N_SPECS   ARRAY_LEN(specs)

typedef enum exit_code (*work_cb)(struct mirror *m, const struct options *options,
                                  struct err *err);

static enum exit_code with_mirror(struct session *session, const struct options *options,
                                  work_cb work, struct err *err)
{
    struct session source;
    struct mirror m;
    enum exit_code code = EXIT_ARGUMENTS;

    if (!source_option_given(&options->source)) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "missing --from URL or --from-context (the source); the "
                            "target is --endpoints or --context");
    }
    if (source_option_open(&source, session, &options->source, err) == 0) {
        code = mirror_open(&m, &options->mirror, &source, session, err);
        code = code == EXIT_OK ? work(&m, options, err) : code;
        mirror_close(&m);
    }
    session_close(&source);
    return code;
}

/* ---- mirror ---- */

/* Release pointers hold full key names, and a mirror does not rewrite values. */
static int warn_of_releases(void *owner, const char *prefix, struct err *err)
{
    char *name = quote_unless_plain(slice_str(prefix));

    (void)owner;
    (void)err;
    fprintf(stderr,
            "warning: %s has configuration releases. The copy of its current key still "
            "names the source prefix, so hosts cannot use the copy; use kvctl release "
            "promote instead.\n",
            name);
    free(name);
    return 0;
}

static enum exit_code mirror(struct mirror *m, const struct options *options,
                             struct err *err)
{
    if (options->mirror.standby && (m->scope.from.len > 0 || m->scope.to.len > 0)) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--standby applies to the whole target cluster, so it cannot "
                            "be combined with --prefix or --to-prefix");
    }
    if (!slice_eq(m->scope.from, m->scope.to)) { /* mirror_run reports a failing source */
        search_prefixes(m->from.client, m->scope.from, warn_of_releases, NULL,
                        &(struct err){0});
    }
    return mirror_run(m, err);
}

static enum exit_code run_mirror(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    (void)args;
    (void)n_args;
    return with_mirror(session, values, mirror, err);
}

/* ---- status ---- */

static enum exit_code status(struct mirror *m, const struct options *options,
                             struct err *err)
{
    struct check check = {.out = stdout};
    int rc = mirror_refresh(m, err);

    (void)options;
    if (rc == 0) {
        rc = m->mark.state != MARK_NONE && m->cutover.stage != CUTOVER_DONE
                 ? check_exact(m, &check, err)
                 : check_run(m, 0, 0, &check, err);
    }
    if (rc != 0) {
        return exit_code_of(rc);
    }
    if (check.different > 0) {
        return command_fail(err, EXIT_CONDITION, "%" PRIu64 " differences",
                            check.different);
    }
    printf("equal: %" PRIu64 " keys, %" PRIu64 " leases, at revision %" PRId64
           " of the source\n",
           check.keys, check.leases,
           m->mark.state != MARK_NONE ? m->mark.revision : m->from.revision);
    return EXIT_OK;
}

static enum exit_code run_status(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    (void)args;
    (void)n_args;
    return with_mirror(session, values, status, err);
}

/* ---- cutover ---- */

static enum exit_code cutover(struct mirror *m, const struct options *options,
                              struct err *err)
{
    if (options->undo && options->source_lost) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--undo and --source-lost are mutually exclusive");
    }
    /* --undo ignores the option, since operators add --undo to the original command. */
    if (options->mirror.no_locks && options->source_lost) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--no-locks must read the source, so it cannot be combined "
                            "with --source-lost");
    }
    return options->undo          ? cutover_undo(m, err)
           : options->source_lost ? cutover_without_source(m, err)
                                  : cutover_run(m, err);
}

static enum exit_code run_cutover(struct session *session, const void *values,
                                  const char **args, size_t n_args, struct err *err)
{
    (void)args;
    (void)n_args;
    return with_mirror(session, values, cutover, err);
}

/* ---- users ---- */

static enum exit_code users(struct mirror *m, const struct options *options,
                            struct err *err)
{
    (void)options;
    return users_copy(m, err);
}

static enum exit_code run_users(struct session *session, const void *values,
                                const char **args, size_t n_args, struct err *err)
{
    (void)args;
    (void)n_args;
    return with_mirror(session, values, users, err);
}

const struct command command_mirror_users = {
    .name = "mirror users",
    .args = "--from LIST",
    .summary = "copy users and roles from another cluster",
    .details =
        "Copies each role with its permissions and each user with its roles.\n"
        "Existing users and roles are kept and receive any missing grants.\n"
        "Nothing is removed: a warning names each user, role and grant that only\n"
        "the target has.\n"
        "Passwords cannot be read from the source, so new users get a random\n"
        "password; set one with kvctl user passwd. The user root is not copied.\n\n"
        "Example:\n"
        "  kvctl mirror users --from http://etcd1:2379 --from-user root\n",
    .output = OUTPUT_TEXT,
    .specs = specs + N_CUTOVER,
    .n_specs = N_SPECS - N_CUTOVER - N_SCOPE - N_MIRROR,
    .options_size = sizeof(struct options),
    .run = run_users,
};

const struct command command_mirror = {
    .name = "mirror",
    .args = "--from LIST",
    .summary = "replicate another cluster into this one",
    .details =
        "Copies all keys and leases from a running source cluster to the cluster\n"
        "at --endpoints, then replicates every change until it is stopped. After\n"
        "a restart it resumes from its last position. Source and target can each\n"
        "be kvd or etcd.\n\n"
        "A target that contains other data is rejected unless --replace is given.\n"
        "The command fails if either cluster is unreachable at startup; after\n"
        "later failures it retries. Copy users and roles with kvctl mirror users.\n\n"
        "If the source was rebuilt, restored or rolled back, the mirror exits with\n"
        "code 4 and leaves the target unchanged. --replace overrides this once,\n"
        "at startup; do not put it in a service definition.\n\n"
        "With --standby, the target rejects writes, locks and leases of all users\n"
        "without the root role, also while no mirror runs. kvctl mirror cutover or\n"
        "kvctl reopen ends that. The target must be kvd with cluster version 10 and\n"
        "authentication, and the mirror needs the root role there.\n\n"
        "Examples:\n"
        "  kvctl mirror --from http://etcd1:2379,http://etcd2:2379\n"
        "  kvctl mirror --from https://a:2379 --from-cacert a.crt --endpoints b:2379\n"
        "  kvctl mirror --from-context site-a --context site-b --standby\n"
        "  kvctl mirror --from http://a:2379 --prefix /app/ --once\n",
    .output = OUTPUT_TEXT,
    .specs = specs + N_CUTOVER,
    .n_specs = N_SPECS - N_CUTOVER,
    .options_size = sizeof(struct options),
    .run = run_mirror,
};

const struct command command_mirror_status = {
    .name = "mirror status",
    .args = "--from LIST",
    .summary = "compare the source of a mirror with its target",
    .details =
        "Compares all keys, values and leases at one revision of the source,\n"
        "which may continue to accept writes. Prints the first differences. Exits\n"
        "with code 0 if the clusters match and 4 if they differ. Use the same\n"
        "source and prefix options as for kvctl mirror.\n\n"
        "Example:\n"
        "  kvctl mirror status --from http://etcd1:2379\n",
    .output = OUTPUT_TEXT,
    .specs = specs + N_CUTOVER,
    .n_specs = N_SPECS - N_CUTOVER - N_MIRROR,
    .options_size = sizeof(struct options),
    .run = run_status,
};

const struct command command_mirror_cutover = {
    .name = "mirror cutover",
    .args = "--from LIST",
    .summary = "switch over from a mirror's source to its target",
    .details =
        "Run this command while kvctl mirror is running, with the same source and\n"
        "prefix options. It blocks puts at the source, waits until the target has\n"
        "caught up, compares the clusters and reports when clients can switch to\n"
        "the target. An interrupted cutover can be repeated or undone.\n\n"
        "The cutover blocks writes to the whole source cluster, even with\n"
        "--prefix. A kvd source becomes read-only. An etcd source still accepts\n"
        "deletes, which reach the target while the mirror runs. The target's\n"
        "revision is advanced, so that fencing tokens keep increasing.\n\n"
        "Use --no-locks for every planned cutover. Without it, held locks depend\n"
        "on the running mirror, and can have two holders if it stops.\n\n"
        "Before --source-lost, stop the source's members or disconnect them from\n"
        "all clients. A source whose disks hang still renews locks.\n\n"
        "Examples:\n"
        "  kvctl mirror cutover --no-locks --from http://etcd1:2379\n"
        "  kvctl mirror cutover --from http://etcd1:2379 --undo\n",
    .output = OUTPUT_TEXT,
    .specs = specs,
    .n_specs = N_SPECS - N_MIRROR,
    .options_size = sizeof(struct options),
    .run = run_cutover,
};
