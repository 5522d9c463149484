/* kvctl snapshot restore: creates the data directory for a member of a new cluster.
 *
 * Selects the files needed to reach the recovery target, copies the backup (through a
 * command, if one is given) and verifies its checksum. node/offline/restore.h does the
 * rest. An etcd snapshot is converted instead of copied. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/cluster_version.h"
#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "cli/cmd/etcd_file.h"
#include "cli/command.h"
#include "cli/history/moment.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "node/backup/backup_check.h"
#include "node/backup/backup_folders.h"
#include "node/backup/backup_pipe.h"
#include "node/backup/backup_plan.h"
#include "node/offline/restore.h"

#define DAMAGED_MAX 32 /* files to skip before giving up */
#define KEYS_SHOWN  100

struct options {
    struct restore_options restore;
    int64_t highest; /* revision in the backup directory; not an option */
    const char *pipe;
    int64_t to_revision;
    const char *to_time;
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

#define WRITE_OUT (8 * MIB)

static int copy(int from, int to, const char *path, struct err *err)
{
    uint8_t *bytes = mem_alloc(MIB);
    uint64_t written = 0;
    ssize_t n = 1;
    int rc = 0;

    while (rc == 0 && n != 0) {
        n = read(from, bytes, MIB);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            rc = err_set(err, ERR_IO, "read %s: %s", path, strerror(errno));
        }
        for (ssize_t done = 0, one; rc == 0 && done < n; done += one) {
            one = write(to, bytes + done, (size_t)(n - done));
            if (one < 0 && errno != EINTR) {
                rc = err_set(err, ERR_IO, "copy %s: %s", path, strerror(errno));
            }
            one = one < 0 ? 0 : one;
        }
        written += n > 0 ? (uint64_t)n : 0;
        if (written >= WRITE_OUT) { /* start writeback early */
            sync_file_range(to, 0, 0, SYNC_FILE_RANGE_WRITE);
            written = 0;
        }
    }
    free(bytes);
    return rc;
}

static int copy_through(const char *command, int from, int to, const char *path,
                        struct err *err)
{
    struct backup_pipe pipe;
    struct err why;
    sigset_t mask;
    int end;
    int rc;

    if (command == NULL) {
        return copy(from, to, path, err);
    }
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    rc = backup_pipe_open(&pipe, command, from, -1, &mask, &end, err);
    if (rc != 0) {
        return rc;
    }
    rc = copy(end, to, path, err);
    close(end);
    if (backup_pipe_close(&pipe, &why) != 0 && rc == 0) {
        *err = why;
        rc = why.code;
    }
    return rc;
}

/* The verification of a file, which runs concurrently with its copy. */
struct checking {
    int fd;
    const char *path;
    struct backup_about *about;
    struct err err;
    int rc;
};

static void *check(void *arg)
{
    struct checking *checking = arg;

    checking->rc =
        backup_check(checking->fd, checking->path, checking->about, &checking->err);
    return NULL;
}

/* The output of a command can be verified only after the copy. An etcd snapshot is
 * verified later. */
static int copy_and_check(const char *command, int from, int to, const char *path,
                          struct backup_about *about, struct err *err)
{
    struct checking checking = {
        .fd = command == NULL ? from : to, .path = path, .about = about};
    pthread_t thread;
    bool concurrent =
        command == NULL && pthread_create(&thread, NULL, check, &checking) == 0;
    int rc = copy_through(command, from, to, path, err);

    if (concurrent) {
        pthread_join(thread, NULL);
    } else if (rc == 0 && !etcd_snapshot_detect(to)) {
        check(&checking);
    }
    if (checking.rc != 0 && rc == 0) {
        *err = checking.err;
        rc = checking.rc;
    }
    return rc;
}

/* Copies a kvd backup to the target and checks it. For an etcd snapshot, sets *etcd to a
 * descriptor of it instead, which the caller closes. */
static int fetch(const char *path, const char *command, const char *target,
                 struct backup_about *about, int *etcd, struct err *err)
{
    int from = open(path, O_RDONLY | O_CLOEXEC);
    int to;
    int rc;

    if (from < 0) {
        return err_set(err, ERR_INVALID, "%s: %s", path, strerror(errno));
    }
    if (command == NULL && etcd_snapshot_detect(from)) {
        *etcd = from;
        return 0;
    }
    to = open(target, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    rc = to >= 0 ? copy_and_check(command, from, to, path, about, err)
                 : err_set(err, ERR_IO, "create %s: %s", target, strerror(errno));
    if (rc == 0 && etcd_snapshot_detect(to)) {
        *etcd = to;
    } else if (to >= 0) {
        close(to);
    }
    close(from);
    return rc;
}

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
        } else if (options->restore.past == 0) {
            fprintf(stderr, "If the lost cluster had revisions of 16 digits, restore "
                            "every member with --past and such a revision instead.\n");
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

static int finish_etcd(struct session *session, const struct options *options,
                       struct restore *restore, int fd, const char *path, struct err *err)
{
    const struct etcd_snapshot snapshot = etcd_file(fd, path, options->skip_hash_check);
    struct etcd_contents contents;
    const struct kv_imported *state = &contents.state;
    struct restore_result result;
    int rc = restore_finish_etcd(restore, &snapshot, &contents, &result, err);

    if (rc != 0) {
        return rc;
    }
    fprintf(session->printer.out,
            "Restored revision %" PRId64 " of an etcd snapshot, %" PRIu64
            " keys, into %s\n",
            state->revision, state->keys, result.data_dir);
    fprintf(stderr, "Leases: %zu. Users: %zu. Roles: %zu. Authentication is %s.\n",
            state->leases, state->users, state->roles,
            state->auth_enabled ? "enabled" : "disabled");
    report_member(options, &result);
    return 0;
}

/* ---- planning ---- */

/* A directory may hold piped and plain files. A file named by the user always gets the
 * given command. */
static int choose_pipe(const struct backup_plan *from, const char *given,
                       const char **command, struct err *err)
{
    bool piped = backup_name_is_piped(from->state);

    *command = piped || from->name.index == 0 ? given : NULL;
    return !piped || given != NULL
               ? 0
               : err_set(err, ERR_INVALID,
                         "%s was written through kvd's --backup-pipe; specify the "
                         "reverse command, such as --pipe \"age -d -i key\"",
                         from->state);
}

/* kvctl prints the time of a backup in whole seconds, which is just before the backup.
 * If no older state is available, that time means the backup itself. */
static int plan_in_folder(struct backup_plan *out, const char *path,
                          struct backup_goal *goal, struct err *err)
{
    int64_t first_ms = goal->at_ms + 1000;
    struct backup_folder *folders;
    size_t n;
    int rc = backup_plan_make(out, path, goal, err);

    if (rc != ERR_NOT_FOUND || goal->at_ms == 0 || goal->at_ms % 1000 != 0 ||
        backup_folders_read(&folders, &n, path, &(struct err){0}) != 0) {
        return rc;
    }
    for (size_t i = 0; i < n; i++) {
        for (size_t k = 0; k < folders[i].n_states; k++) {
            int64_t at_ms = folders[i].states[k].name.at_ms;

            first_ms = at_ms > goal->at_ms && at_ms < first_ms ? at_ms : first_ms;
        }
    }
    backup_folders_close(folders, n);
    if (first_ms == goal->at_ms + 1000) {
        return rc;
    }
    backup_plan_close(out);
    goal->at_ms = first_ms;
    return backup_plan_make(out, path, goal, err);
}

static bool is_etcd_snapshot(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    bool found = fd >= 0 && etcd_snapshot_detect(fd);

    if (fd >= 0) {
        close(fd);
    }
    return found;
}

/* A single file is restored as it is. With a recovery target, the later archives in its
 * directory are replayed too. */
static int plan(const char *path, struct backup_goal *goal, struct backup_plan *out,
                struct err *err)
{
    struct stat file;
    const char *slash = strrchr(path, '/');
    char *folder;
    int rc;

    *out = (struct backup_plan){0};
    if (stat(path, &file) != 0) {
        return err_set(err, ERR_INVALID, "%s: %s", path, strerror(errno));
    }
    if (S_ISDIR(file.st_mode)) {
        return plan_in_folder(out, path, goal, err);
    }
    if (goal->revision == 0 && goal->at_ms == 0) {
        out->state = mem_strdup(path);
        return 0;
    }
    if (is_etcd_snapshot(path)) {
        return err_set(err, ERR_INVALID,
                       "%s is an etcd snapshot, which has no archived log; omit "
                       "--to-revision and --to-time",
                       path);
    }
    goal->state = slash != NULL ? slash + 1 : path;
    folder = slash != NULL ? mem_printf("%.*s", (int)(slash - path) + 1, path)
                           : mem_strdup(".");
    rc = plan_in_folder(out, folder, goal, err);
    free(folder);
    return rc;
}

/* One pass over the plan's files. *failed is the path of a file that proved unusable. */
static int apply_plan(struct session *session, const struct options *options,
                      const struct backup_plan *from, struct backup_replay replay,
                      struct err *err)
{
    struct restore_options how = options->restore;
    struct restore_result result;
    struct backup_about about;
    struct restore *restore;
    const char *command;
    int etcd = -1;
    int rc = choose_pipe(from, options->pipe, &command, err);

    how.keeps_revision = how.bump == 0;
    how.bump = how.bump == NO_BUMP ? 0 : how.bump;
    how.joins = from->joins;
    rc = rc == 0 ? restore_begin(&restore, &how, err) : rc;
    if (rc != 0) {
        return rc;
    }
    rc = fetch(from->state, command, restore_path(restore), &about, &etcd, err);
    if (etcd >= 0) {
        rc = from->name.index == 0
                 ? finish_etcd(session, options, restore, etcd, from->state, err)
                 : err_set(err, ERR_INVALID, "%s is not a kvd backup", from->state);
        close(etcd);
    } else if (rc == 0 && how.keeps_revision) {
        rc = err_set(err, ERR_INVALID,
                     "--bump-revision must be at least 1, except for an etcd snapshot");
    } else if (rc == 0) {
        replay.cluster = about.cluster;
        rc = restore_finish(restore, &about, &replay, &result, err);
        *replay.failed = rc == ERR_CORRUPT ? from->state : *replay.failed;
    } else if (rc == ERR_INVALID) {
        *replay.failed = from->state;
    }
    if (rc == 0 && etcd < 0 && !replay.trial) {
        report(session, options, &about, &result);
        if (options->restore.bump == NO_BUMP && from->joins == 0) {
            warn_if_behind(options, result.revision);
        }
        fputs(from->notes != NULL ? from->notes : "", stderr);
    }
    restore_close(restore);
    return rc;
}

static int restore_plan(struct session *session, const struct options *options,
                        const struct backup_goal *goal, const struct backup_plan *from,
                        const char **failed, struct err *err)
{
    sigset_t mask;
    struct backup_replay replay = {
        .archives = from->archives,
        .n_archives = from->n_archives,
        .pipe = options->pipe,
        .mask = &mask,
        .goal = *goal,
        .span = from->span,
        .history = &from->history,
        .trial = (goal->revision != 0 || goal->at_ms != 0) && from->n_archives > 0,
        .failed = failed,
    };
    int rc;

    CHECK(from->state != NULL);
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    rc = replay.trial ? apply_plan(session, options, from, replay, err) : 0;
    replay.trial = false;
    return rc == 0 ? apply_plan(session, options, from, replay, err) : rc;
}

/* Plans again without each file that proves unusable. If no plan is left, the error is
 * about the last such file. */
static int restore_any(struct session *session, const struct options *options,
                       const char *path, struct backup_goal *goal, struct err *err)
{
    char *damaged[DAMAGED_MAX];
    struct backup_plan from;
    int rc = plan(path, goal, &from, err);

    goal->damaged = damaged;
    while (rc == 0) {
        const char *failed = NULL;
        struct err ignored;

        rc = restore_plan(session, options, goal, &from, &failed, err);
        if (failed == NULL || from.name.index == 0 || goal->n_damaged == DAMAGED_MAX) {
            break;
        }
        damaged[goal->n_damaged++] = mem_strdup(failed);
        backup_plan_close(&from);
        if (plan(path, goal, &from, &ignored) == 0) {
            fprintf(stderr, "Warning: %s. Trying other files.\n", err->text);
            rc = 0;
        } else if (!options->allow_gap) {
            fprintf(stderr, "No other files lead to the target. --allow-gap accepts the "
                            "last state before the damaged file.\n");
        }
    }
    backup_plan_close(&from);
    while (goal->n_damaged > 0) {
        free(damaged[--goal->n_damaged]);
    }
    goal->damaged = NULL;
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
    return exit_code_of(restore_any(session, options, args[0], &goal, err));
}

const struct command command_snapshot_restore = {
    .name = "snapshot restore",
    .args = "FILE|BACKUP_DIR --data-dir DIR",
    .summary = "restore a backup into a new data directory",
    .details =
        "Run the command once for each member of the new cluster, with the same\n"
        "FILE, --initial-cluster and cluster token, then start the members\n"
        "normally. It restores keys, leases (with their full TTL), locks and\n"
        "users. The revision advances at the first start, so that fencing tokens\n"
        "issued after the backup are not reused. Existing auth tokens become\n"
        "invalid, and watches report that they missed events.\n\n"
        "If the lost cluster had revisions of 16 digits and the backup is older,\n"
        "pass one of them as --past, the same for every member. That is not needed\n"
        "if the backup directory also holds a backup with such a revision.\n\n"
        "BACKUP_DIR is kvd's --backup-dir or a member's subdirectory in it. kvctl\n"
        "restores the latest state of the newest history or, for point-in-time\n"
        "recovery, the state at --to-revision or --to-time. It verifies the\n"
        "result, and uses other members' files in place of missing or damaged\n"
        "ones. If none lead to that state, it fails.\n\n"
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
