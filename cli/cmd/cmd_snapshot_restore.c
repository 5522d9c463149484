/* kvctl snapshot restore: creates the data directory for a member of a new cluster. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/cluster_version.h"
#include "base/log.h"
#include "base/mem.h"
#include "cli/command.h"
#include "cli/history/moment.h"
#include "cli/history/restore_files.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "node/backup/backup_folders.h"
#include "node/os/apply_failure.h"

#define KEYS_SHOWN 100

struct options {
    struct restore_options restore;
    int64_t highest; /* revision in the backup directory; not an option */
    const char *pipe;
    int64_t to_revision;
    const char *to_time;
    const char *stop_before;
    struct apply_point stop; /* parsed from it */
    bool allow_gap;
    bool skip_hash_check;
    bool mark_compacted;
    const char *wal_dir;
    int64_t memory_map_size;
};

#define FIELD(name) offsetof(struct options, restore.name)

static const struct option_spec specs[] = {
    {"data-dir", 0, OPTION_TEXT, FIELD(data_dir), "DIR",
     "data directory to create; must be empty or not exist"},
    {"name", 0, OPTION_TEXT, FIELD(name), "NAME", "member name (default: default)"},
    {"initial-cluster", 0, OPTION_TEXT, FIELD(initial_cluster), "LIST",
     "all members as NAME=URL,... (default: only this member)"},
    {"initial-cluster-token", 0, OPTION_TEXT, FIELD(initial_cluster_token), "TEXT",
     "cluster token; distinguishes clusters restored from the same backup"},
    {"initial-advertise-peer-urls", 0, OPTION_TEXT, FIELD(initial_advertise_peer_urls),
     "URLS", "peer URLs of this member"},
    {"bump-revision", 0, OPTION_NUMBER, FIELD(bump), "N",
     "advance the revision by N instead of by the clock"},
    {"past", 0, OPTION_NUMBER, FIELD(past), "N",
     "highest revision or fencing token known to have been issued"},
    {"mark-compacted", 0, OPTION_FLAG, offsetof(struct options, mark_compacted), NULL,
     "mark the history as compacted; always done when the revision advances"},
    {"skip-hash-check", 0, OPTION_FLAG, offsetof(struct options, skip_hash_check), NULL,
     "accept an etcd snapshot whose SHA-256 is missing or wrong"},
    {"pipe", 0, OPTION_TEXT, offsetof(struct options, pipe), "COMMAND",
     "pipe each file through this shell command, for example to decrypt it"},
    {"to-revision", 0, OPTION_NUMBER, offsetof(struct options, to_revision), "N",
     "restore to revision N using the archived Raft log"},
    {"to-time", 0, OPTION_TEXT, offsetof(struct options, to_time), "TIME",
     "restore to this time: 2h (ago), 15:30 or \"2026-12-18 15:30\""},
    {"stop-before", 0, OPTION_TEXT, offsetof(struct options, stop_before), "ENTRY:POS",
     STOP_BEFORE_HELP},
    {"allow-gap", 0, OPTION_FLAG, offsetof(struct options, allow_gap), NULL,
     "accept an older state if archive files are missing or damaged"},
    {"wal-dir", 0, OPTION_TEXT, offsetof(struct options, wal_dir), "DIR",
     "ignored with a warning: the Raft log is in the data directory"},
    {"initial-memory-map-size", 0, OPTION_NUMBER,
     offsetof(struct options, memory_map_size), "BYTES",
     "ignored: kvd does not map its database into memory"},
};

#define NO_BUMP INT64_MIN

static const struct options defaults = {.restore = {.bump = NO_BUMP}};

static void report_member(const struct options *options,
                          const struct restore_result *result)
{
    fprintf(stderr, "Member %s, cluster size %zu. ", result->name, result->n_members);
    if (options->restore.bump == NO_BUMP) {
        fprintf(stderr, "The revision advances when the cluster starts.\n");
        if (result->revision >= REVISION_MICROSECONDS) {
            fprintf(stderr, "It will have 16 digits, because --past or a backup in this "
                            "directory has. Clients that write JSON numbers with 14 "
                            "digits cannot use it.\n");
        }
    } else {
        fprintf(stderr,
                "Revisions continue from %" PRId64 "\n"
                "Fencing tokens repeat if the original cluster, or an earlier restore, "
                "passed that revision. If unsure, restore every member without "
                "--bump-revision.\n",
                result->revision);
    }
}

static void report_keys(const struct restore_result *result)
{
    if (result->n_keys == 0) {
        return;
    }
    fprintf(stderr, "These users' keys are valid again if the members kept their trust "
                    "directories. Repeat any later kvctl cert revoke or user delete:\n");
    for (size_t i = 0; i < result->n_keys && i < KEYS_SHOWN; i++) {
        char *user = quote_unless_plain(slice_str(result->keys[i].user));
        char *host = quote_unless_plain(slice_str(result->keys[i].host));

        fprintf(stderr, "  %016" PRIx64 "  %s  %s\n", result->keys[i].id, user, host);
        free(user);
        free(host);
    }
    if (result->n_keys > KEYS_SHOWN) {
        fprintf(stderr, "  and %zu more; see kvctl cert list\n",
                result->n_keys - KEYS_SHOWN);
    }
}

static void report(struct session *session, const struct options *options,
                   const struct backup_about *about, const struct restore_result *result)
{
    char taken[MOMENT_TEXT_MAX];

    moment_text(about->taken_ms, taken);
    if (result->reached == about->revision) {
        fprintf(session->printer.out,
                "Restored revision %" PRId64 " of %s, %" PRIu64 " keys, into %s\n",
                about->revision, taken, about->keys, result->data_dir);
    } else {
        fprintf(session->printer.out,
                "Restored revision %" PRId64
                ", with the log archived since the backup of "
                "%s, into %s\n",
                result->reached, taken, result->data_dir);
    }
    report_member(options, result);
    report_keys(result);
}

/* --past, --bump-revision or a wrong clock can put a history ahead of the clock. This
 * depends on the time and on growing backups, so it must not change what is restored. */
static void warn_if_behind(const struct options *options, int64_t restored)
{
    int64_t now_ms = moment_now_ms();
    int64_t clock =
        restored >= REVISION_MICROSECONDS ? now_ms * 1000 : revision_clock(now_ms);

    if (options->highest > clock && options->highest > restored) {
        fprintf(stderr,
                "Warning: a backup in this directory is ahead of the clock, so fencing "
                "tokens can go back. Unless it belongs to another cluster, restore "
                "every member with --past %" PRId64 " instead.\n",
                options->highest);
    }
}

static void report_etcd(struct session *session, const struct options *options,
                        const struct restore_outcome *outcome)
{
    const struct kv_imported *state = &outcome->etcd->state;

    fprintf(session->printer.out,
            "Restored revision %" PRId64 " of an etcd snapshot, %" PRIu64
            " keys, into %s\n",
            state->revision, state->keys, outcome->result.data_dir);
    fprintf(stderr, "Leases: %zu. Users: %zu. Roles: %zu. Authentication is %s.\n",
            state->leases, state->users, state->roles,
            state->auth_enabled ? "enabled" : "disabled");
    report_member(options, &outcome->result);
}

struct reporter {
    struct session *session;
    const struct options *options;
};

static void on_restored(void *owner, const struct restore_outcome *outcome)
{
    const struct reporter *to = owner;
    const struct backup_plan *plan = outcome->plan;

    if (outcome->etcd != NULL) {
        report_etcd(to->session, to->options, outcome);
        return;
    }
    report(to->session, to->options, &outcome->about, &outcome->result);
    if (to->options->restore.bump == NO_BUMP && plan->joins == 0) {
        warn_if_behind(to->options, outcome->result.revision);
    }
    fputs(plan->notes != NULL ? plan->notes : "", stderr);
}

static int restore(struct session *session, const struct options *options,
                   const char *path, struct backup_goal *goal, struct err *err)
{
    struct reporter reporter = {.session = session, .options = options};
    struct backup_locks locks = {0};
    struct restore_files how = {.restore = options->restore,
                                .stays = true,
                                .locks = &locks,
                                .sources = stderr,
                                .pipe = options->pipe,
                                .stop = options->stop,
                                .allow_gap = options->allow_gap,
                                .skip_hash_check = options->skip_hash_check,
                                .report = on_restored,
                                .owner = &reporter};
    int rc;

    how.restore.keeps_revision = options->restore.bump == 0;
    if (options->restore.bump == NO_BUMP) {
        how.restore.bump = 0;
    }
    rc = restore_files_run(&how, path, goal, err);
    backup_locks_close(&locks);
    return rc;
}

/* The state to restore may be older than an advance to the Unix time in microseconds,
 * which only other backups show. The result must not depend on their exact revisions,
 * because it has to be the same for every member. */
static int settle_past(struct options *options, const char *path, struct err *err)
{
    struct restore_options *restore = &options->restore;

    if (restore->past < 0) {
        return err_set(err, ERR_INVALID, "--past must not be negative");
    }
    if (restore->bump != NO_BUMP) {
        return restore->past == 0
                   ? 0
                   : err_set(err, ERR_INVALID,
                             "specify either --past or --bump-revision, not both");
    }
    options->highest = backup_folders_highest_revision(path);
    if (restore->past < REVISION_MICROSECONDS &&
        options->highest >= REVISION_MICROSECONDS) {
        restore->past = REVISION_MICROSECONDS;
    }
    return 0;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    struct options adjusted = *(const struct options *)values;
    struct options *options = &adjusted;
    struct backup_goal goal = {
        .revision = options->to_revision,
        .member = options->restore.name != NULL ? options->restore.name : "default",
        .allow_gap = options->allow_gap,
    };

    (void)n_args;
    if (options->restore.data_dir == NULL) {
        return command_fail(
            err, EXIT_ARGUMENTS,
            "missing --data-dir; example: kvctl snapshot restore FILE --data-dir DIR");
    }
    if (options->to_revision < 0 ||
        (options->to_revision != 0 && options->to_time != NULL)) {
        return command_fail(
            err, EXIT_ARGUMENTS,
            "specify either --to-revision (at least 1) or --to-time, not both");
    }
    if (restore_files_parse_stop(options->stop_before, args[0],
                                 options->to_revision != 0 || options->to_time != NULL,
                                 &options->stop, err) != 0) {
        return EXIT_ARGUMENTS;
    }
    if (options->restore.bump < 0 && options->restore.bump != NO_BUMP) {
        return command_fail(err, EXIT_INPUT, "--bump-revision must be at least 1");
    }
    if (options->restore.bump == 0 && options->mark_compacted) {
        return command_fail(err, EXIT_INPUT,
                            "--bump-revision must be at least 1 with --mark-compacted");
    }
    if (settle_past(options, args[0], err) != 0) {
        return EXIT_INPUT;
    }
    if (options->wal_dir != NULL && options->wal_dir[0] != '\0') {
        fprintf(stderr, "Warning: --wal-dir is ignored: kvd keeps its Raft log in the "
                        "data directory.\n");
    }
    if (options->to_time != NULL &&
        moment_parse(options->to_time, moment_now_ms(), &goal.at_ms, err) != 0) {
        return exit_code_of(err_prefix(err, err->code, "--to-time"));
    }
    log_setup(LOG_ERROR, LOG_CONSOLE); /* replayed entries log what happened long ago */
    return exit_code_of(restore(session, options, args[0], &goal, err));
}

const struct command command_snapshot_restore = {
    .name = "snapshot restore",
    .args = "FILE|BACKUP_DIR --data-dir DIR",
    .summary = "restore a backup into a new data directory",
    .details =
        "This command is for the manual setup. To restore a cluster from kvd init,\n"
        "run kvd init --from instead.\n\n"
        "First stop the old members, or disconnect them from all clients. A\n"
        "cluster whose disks hang accepts no writes, but still renews locks.\n\n"
        "Run the command once for each member of the new cluster, with the same\n"
        "FILE, --initial-cluster and cluster token, then start the members\n"
        "normally. It restores keys, leases (with their full TTL), locks and\n"
        "users. The revision advances at the first start, so that fencing tokens\n"
        "issued after the backup are not reused. Existing auth tokens become\n"
        "invalid, and watches report that they missed events.\n\n"
        "If the lost cluster had revisions of 16 digits and the backup is older,\n"
        "pass one of them as --past, the same for every member. That is not needed\n"
        "if the backup directory also holds a backup with such a revision.\n\n"
        "BACKUP_DIR is searched at any depth for members' backups and for data\n"
        "directories that are not in use, and can be one of those itself. kvctl\n"
        "restores the latest state of the newest history or, for point-in-time\n"
        "recovery, the state at --to-revision or --to-time. It verifies the\n"
        "result, and uses other members' files in place of missing or damaged\n"
        "ones. If none lead to that state, it fails. Point-in-time recovery closes\n"
        "the leases that hold or await a lock: their tokens fail fences, and their\n"
        "locks pass on after one TTL.\n\n"
        "FILE can also be a snapshot of etcd 3.4 to 3.7. If no client used etcd\n"
        "after the snapshot, --bump-revision 0 keeps its revision and history.\n"
        "kvd's own backups are always verified, even with --skip-hash-check.\n\n"
        "Examples:\n"
        "  kvctl snapshot restore /backup/kvd.db --data-dir /var/lib/kvd\n"
        "  kvctl snapshot restore /backup --to-time \"2026-12-18 14:05\" --data-dir "
        "/srv/m1\n"
        "  kvctl snapshot restore kvd.db.age --pipe \"age -d -i key\" --data-dir /srv/m1 "
        "\\\n"
        "      --name m1 --initial-advertise-peer-urls http://10.0.0.1:2380 \\\n"
        "      --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380\n",
    .output = OUTPUT_TEXT,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct options),
    .args_min = 1,
    .args_max = 1,
    .offline = true,
    .run = run,
};
