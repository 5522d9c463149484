#include "cli/history/restore_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/history/etcd_file.h"
#include "cli/history/restore_notes.h"
#include "cli/history/restore_sources.h"
#include "cli/print/quote.h"
#include "node/backup/backup_check.h"
#include "node/backup/backup_folders.h"
#include "node/backup/backup_pipe.h"
#include "node/offline/member_dir.h"
#include "node/os/apply_failure.h"

#define DAMAGED_MAX 32  /* files to skip before giving up */
#define OPEN_MAX    128 /* archive files; a member merges at most its last 64 */
#define NEEDS_BUMP  "--bump-revision must be at least 1, except for an etcd snapshot"
#define WRITE_OUT   (8 * MIB)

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
static int fetch(const char *path, const char *command, bool checks_first,
                 const char *target, struct backup_about *about, int *etcd,
                 struct err *err)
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
    if (checks_first && command == NULL && backup_check(from, path, about, err) != 0) {
        close(from);
        return err->code;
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

/* ---- planning ---- */

static int ask_for_pipe(const char *path, struct err *err)
{
    return err_set(err, ERR_INVALID,
                   "%s was written through kvd's --backup-pipe; specify the reverse "
                   "command, such as --pipe \"age -d -i key\"",
                   path);
}

/* A directory may hold piped and plain files. A file named by the user always gets the
 * given command. */
static int choose_pipe(const struct backup_plan *from, const char *given,
                       const char **command, struct err *err)
{
    bool piped = backup_name_is_piped(from->state);

    *command = piped || from->name.index == 0 ? given : NULL;
    return !piped || given != NULL ? 0 : ask_for_pipe(from->state, err);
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
        backup_folders_read(&folders, &n, path, goal->state == NULL, &(struct err){0}) !=
            0) {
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
        return err_set(
            err, ERR_INVALID,
            "%s is an etcd snapshot, which has no archived log; omit %s and %s", path,
            BACKUP_REVISION_OPTION(goal), BACKUP_TIME_OPTION(goal));
    }
    goal->state = slash != NULL ? slash + 1 : path;
    folder = slash != NULL ? mem_printf("%.*s", (int)(slash - path) + 1, path)
                           : mem_strdup(".");
    rc = plan_in_folder(out, folder, goal, err);
    free(folder);
    return rc;
}

/* ---- restoring ---- */

static int finish_etcd(const struct restore_files *how, const struct backup_plan *from,
                       struct restore *restore, int fd, struct err *err)
{
    const struct etcd_snapshot snapshot =
        etcd_file(fd, from->state, how->skip_hash_check);
    struct etcd_contents contents;
    struct restore_outcome outcome = {.plan = from, .etcd = &contents};
    int rc;

    if (from->name.index != 0) {
        return err_set(err, ERR_INVALID, "%s is not a kvd backup", from->state);
    }
    rc = restore_finish_etcd(restore, &snapshot, &contents, &outcome.result, err);
    if (rc == 0) {
        how->report(how->owner, &outcome);
    }
    return rc;
}

/* ---- disk space ---- */

struct guard {
    const struct restore_files *how;
    int64_t threshold; /* the free space below which a running member prunes; 0: none */
};

static int check_space(const struct guard *guard, uint64_t size, struct err *err)
{
    const char *dir = guard->how->restore.data_dir;
    struct statvfs disk;

    if (guard->threshold > 0 && statvfs(dir, &disk) == 0 &&
        (uint64_t)disk.f_bavail * disk.f_frsize < size + (uint64_t)guard->threshold) {
        return err_set(
            err, ERR_FULL,
            "%s shares its file system with the backups of a running member, "
            "which would delete them to keep %" PRId64
            " MiB free; restore to another disk, free space, or stop that member",
            dir, guard->threshold / (int64_t)MIB);
    }
    return guard->how->keeps_reserve
               ? member_dir_check_space(dir, "the restored database", size, err)
               : 0;
}

static int64_t own_threshold(const struct restore_files *how)
{
    return how->stays && how->backup_dir != NULL
               ? backup_locks_share_running(how->locks, how->backup_dir,
                                            how->restore.data_dir)
               : 0;
}

int restore_files_check_space(const struct restore_files *how, uint64_t size,
                              struct err *err)
{
    return check_space(&(struct guard){.how = how, .threshold = own_threshold(how)}, size,
                       err);
}

/* The members' directories are the neighbors of the one that holds the file. */
static int open_guard(struct guard *guard, const struct restore_files *how,
                      const struct backup_plan *from, struct err *err)
{
    char *path = mem_strdup(from->state);
    char *root = mem_printf("%s/..", dirname(path));
    int64_t threshold =
        backup_locks_share_running(how->locks, root, how->restore.data_dir);
    struct stat file;

    free(root);
    free(path);
    threshold = i64_max(threshold, own_threshold(how));
    *guard = (struct guard){.how = how, .threshold = how->stays ? threshold : 0};
    return stat(from->state, &file) == 0 ? check_space(guard, (uint64_t)file.st_size, err)
                                         : 0;
}

static int check_growth(void *owner, struct err *err)
{
    return check_space(owner, 0, err);
}

/* ---- the passes ---- */

/* One pass over the plan's files. *failed is the path of a file that proved unusable. */
static int apply_plan(const struct restore_files *how, const struct backup_plan *from,
                      struct backup_replay replay, struct err *err)
{
    struct restore_options options = how->restore;
    struct restore_outcome outcome = {.plan = from};
    struct restore *restore;
    struct guard guard;
    const char *command;
    int etcd = -1;
    int rc;

    options.joins = from->joins;
    if (choose_pipe(from, how->pipe, &command, err) != 0 ||
        restore_begin(&restore, &options, err) != 0) {
        return err->code;
    }
    rc = open_guard(&guard, how, from, err);
    if (rc == 0) {
        rc = fetch(from->state, command, how->checks_first, restore_path(restore),
                   &outcome.about, &etcd, err);
    }
    if (rc == 0 && command != NULL && etcd < 0) {
        rc = check_space(&guard, 0, err); /* the command's output can be larger */
    }
    if (etcd >= 0) {
        rc = finish_etcd(how, from, restore, etcd, err);
        close(etcd);
    } else if (rc == 0 && options.keeps_revision) {
        rc = err_set(err, ERR_INVALID, NEEDS_BUMP);
    } else if (rc == 0) {
        replay.cluster = outcome.about.cluster;
        replay.grown = check_growth;
        replay.owner = &guard;
        rc = restore_finish(restore, &outcome.about, &replay, &outcome.result, err);
        *replay.failed = rc == ERR_CORRUPT ? from->state
                         : rc == ERR_FULL  ? NULL
                                           : *replay.failed;
    } else if (rc == ERR_INVALID) {
        *replay.failed = from->state;
    }
    if (rc == 0 && etcd < 0 && !replay.trial) {
        how->report(how->owner, &outcome);
    }
    restore_close(restore);
    return rc;
}

/* A running member merges its last archive files, so those are opened now. */
static int *open_last_archives(const struct backup_plan *from)
{
    int *fds = mem_alloc((from->n_archives + 1) * sizeof(*fds));

    for (size_t i = 0; i < from->n_archives; i++) {
        fds[i] = from->n_archives - i <= OPEN_MAX
                     ? open(from->archives[i], O_RDONLY | O_CLOEXEC)
                     : -1;
    }
    return fds;
}

static int restore_plan(const struct restore_files *how, const struct backup_goal *goal,
                        const struct backup_plan *from, const char **failed,
                        struct err *err)
{
    int *fds = open_last_archives(from);
    sigset_t mask;
    struct backup_replay replay = {
        .fds = fds,
        .archives = from->archives,
        .n_archives = from->n_archives,
        .pipe = how->pipe,
        .mask = &mask,
        .goal = *goal,
        .span = from->span,
        .history = &from->history,
        .trial = (goal->revision != 0 || goal->at_ms != 0) && from->n_archives > 0,
        .failed = failed,
    };
    int rc;

    CHECK(from->state != NULL);
    backup_plan_lock(from, how->locks);
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    rc = replay.trial ? apply_plan(how, from, replay, err) : 0;
    replay.trial = false;
    rc = rc == 0 ? apply_plan(how, from, replay, err) : rc;
    for (size_t i = 0; i < from->n_archives; i++) {
        if (fds[i] >= 0) {
            close(fds[i]);
        }
    }
    free(fds);
    return rc;
}

static int restore_data(const struct restore_files *how, struct restore_choice *choice,
                        const struct backup_goal *goal, struct err *err)
{
    const char *dir = choice->data_dir;
    const struct backup_plan none = {0};
    struct restore_outcome outcome = {.plan = &none, .data_dir = dir};
    struct restore *restore;
    struct data_copy copy;
    int rc;

    if (how->restore.keeps_revision) {
        return err_set(err, ERR_INVALID, NEEDS_BUMP);
    }
    if (restore_begin(&restore, &how->restore, err) != 0) {
        return err->code;
    }
    rc = restore_sources_load(how, dir, choice->is_printed ? NULL : choice, restore,
                              &copy, err);
    if (rc == 0 && goal->revision != 0 && goal->revision != copy.about.revision) {
        rc = err_set(err, ERR_INVALID,
                     "the data directory %s holds only its last state, revision %" PRId64
                     "; omit %s, or specify backups",
                     dir, copy.about.revision, BACKUP_REVISION_OPTION(goal));
    }
    if (rc == 0) {
        outcome.about = copy.about;
        rc = restore_finish(restore, &copy.about, NULL, &outcome.result, err);
    }
    if (rc == 0) {
        how->report(how->owner, &outcome);
    }
    restore_close(restore);
    return rc;
}

/* A running member can merge a file before it is opened. */
static bool is_gone(const char *path)
{
    struct stat file;

    return lstat(path, &file) != 0 && errno == ENOENT;
}

/* `damage` is the file's error, and `why` that of the plan without the file. */
static void advise(const struct restore_choice *choice, const char *file,
                   const struct err *damage, const struct err *why)
{
    if (damage->cause == BACKUP_CAUSE_PIPE) {
        char *line = mem_printf("No other files lead to the target. Check the --pipe "
                                "command and its key. If both are right, %s is damaged: "
                                "replace it with an intact copy.\n",
                                file);

        quote_write_lines(stderr, slice_str(line));
        free(line);
    } else if (damage->cause == BACKUP_CAUSE_GAP) {
        fputs("No other files lead to the target. The damage lies after it, so "
              "--allow-gap restores the target without checking its state hash.\n",
              stderr);
    } else if (why->cause == BACKUP_CAUSE_GAP || choice->spare_dir != NULL) {
        fputs("No other files lead to the target. --allow-gap accepts the last state "
              "that the intact files reach.\n",
              stderr);
    } else {
        char *line = mem_printf("No other files lead to the target. Without the damaged "
                                "file, %s.\n",
                                why->text);

        quote_write_lines(stderr, slice_str(line));
        free(line);
    }
}

/* May choose a data directory instead, which the caller then restores. */
static int restore_backups(const struct restore_files *how, const char *path,
                           struct backup_goal *goal, struct restore_choice *choice,
                           struct err *err)
{
    char *damaged[DAMAGED_MAX];
    struct backup_plan from;
    int rc = plan(path, goal, &from, err);

    goal->damaged = damaged;
    while (rc == 0 && choice->data_dir == NULL) {
        const char *failed = NULL;
        struct err why = {0};
        bool lacks_pipe;
        bool is_planned;

        rc = restore_plan(how, goal, &from, &failed, err);
        if (failed == NULL || from.name.index == 0 || goal->n_damaged == DAMAGED_MAX) {
            break;
        }
        lacks_pipe = how->pipe == NULL && backup_name_is_piped(failed);
        if (lacks_pipe) {
            rc = ask_for_pipe(failed, err);
        }
        damaged[goal->n_damaged++] = mem_strdup(failed);
        backup_plan_close(&from);
        is_planned = plan(path, goal, &from, &why) == 0;
        if (restore_sources_fall_back(choice, from.reach.index, goal->allow_gap) ||
            is_planned) {
            if (!is_gone(damaged[goal->n_damaged - 1])) {
                fprintf(stderr, "Warning: %s. Trying other files.\n", err->text);
            }
            rc = 0;
        } else if (!lacks_pipe) {
            advise(choice, damaged[goal->n_damaged - 1], err, &why);
        }
    }
    backup_plan_close(&from);
    while (goal->n_damaged > 0) {
        free(damaged[--goal->n_damaged]);
    }
    goal->damaged = NULL;
    return rc;
}

struct annotator {
    const struct restore_files *how;
    const struct restore_choice *choice;
};

/* Adds the notes on data directories, closed leases and revoked keys to those of the
 * plan. */
static void annotate(void *owner, const struct restore_outcome *outcome)
{
    const struct annotator *with = owner;
    struct backup_plan noted = *outcome->plan;
    struct restore_outcome whole = *outcome;
    char *ended = restore_notes_make(&outcome->result, stderr);

    noted.notes =
        mem_printf("%s%s%s", noted.notes != NULL ? noted.notes : "",
                   with->choice->notes != NULL ? with->choice->notes : "", ended);
    free(ended);
    whole.plan = &noted;
    with->how->report(with->how->owner, &whole);
    free(noted.notes);
}

/* The directory of a member's backup file, or else the path. The caller frees it. */
static char *find_archives(const char *path)
{
    const char *slash = strrchr(path, '/');
    struct backup_name name;

    if (slash == NULL) {
        return mem_strdup(backup_name_read(&name, path) ? "." : path);
    }
    return backup_name_read(&name, slash + 1)
               ? mem_printf("%.*s", (int)(slash - path), path)
               : mem_strdup(path);
}

int restore_files_parse_stop(const char *text, const char *path, bool has_target,
                             struct apply_point *out, struct err *err)
{
    if (text != NULL && has_target) {
        return err_set(err, ERR_INVALID,
                       "--stop-before cannot be combined with a revision or a time");
    }
    if (text != NULL && path == NULL) {
        return err_set(err, ERR_INVALID, "--stop-before needs --from");
    }
    return apply_failure_parse(text, out, err);
}

int restore_files_run(const struct restore_files *how, const char *path,
                      struct backup_goal *goal, struct err *err)
{
    struct backup_plan backups = {0};
    struct restore_choice choice = {0};
    struct annotator annotator = {.how = how, .choice = &choice};
    struct restore_files noting = *how;
    char *archives = find_archives(path);
    const char *later_backups[] = {archives, how->backup_dir};
    struct stat file;
    int rc = 0;

    noting.restore.closes_holders =
        !how->is_scratch && (goal->revision != 0 || goal->at_ms != 0);
    if (how->drops_revoked_keys) {
        noting.restore.later_backups = later_backups;
        noting.restore.n_later_backups = how->backup_dir != NULL ? 2 : 1;
        noting.restore.pipe = how->pipe;
    }
    noting.report = annotate;
    noting.owner = &annotator;
    if (how->backup_dir != NULL) {
        backup_locks_share_running(how->locks, how->backup_dir, how->backup_dir);
    }
    if (how->stop.entry != 0) {
        choice.data_dir = mem_strdup(path);
    } else if (stat(path, &file) == 0 && S_ISDIR(file.st_mode)) {
        bool is_planned = plan(path, goal, &backups, err) == 0;

        if (is_planned) {
            backup_plan_lock(&backups, how->locks);
        }
        rc = restore_sources_choose(how, path, goal, is_planned ? &backups : NULL,
                                    &choice, err);
        backup_plan_close(&backups);
    }
    if (rc == 0 && choice.data_dir == NULL) {
        rc = restore_backups(&noting, path, goal, &choice, err);
    }
    if (rc == 0 && choice.data_dir != NULL) {
        rc = restore_data(&noting, &choice, goal, err);
    }
    if (rc != 0 && choice.notes != NULL) {
        fputs(choice.notes, stderr);
    }
    free(archives);
    free(choice.notes);
    free(choice.data_dir);
    free(choice.spare_dir);
    return rc;
}
