/* The member reports its progress several times per second, and new log entries are
 * archived (backup_archiver.c). When a backup is due or the archive has a gap, this
 * process requests a snapshot and forks a child to create the backup (backup_make.c), so
 * archiving continues meanwhile. When the member stops or dies, this process archives the
 * last entries and exits (backup_finish.h).
 *
 * The directory is DIR/NAME-CLUSTER-STORE, with a suffix after a rollback
 * (backup_series.h). Errors are reported, counted and retried. */
#include "node/backup/backup_process.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/disk_posix.h"
#include "base/log.h"
#include "base/log_targets.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/backup/backup_archiver.h"
#include "node/backup/backup_clock.h"
#include "node/backup/backup_link.h"
#include "node/backup/backup_make.h"
#include "node/backup/backup_place.h"
#include "node/backup/backup_prune.h"
#include "node/backup/backup_schedule.h"
#include "node/backup/backup_series.h"
#include "node/backup/backup_shutdown.h"
#include "node/backup/backup_space.h"
#include "node/backup/backup_sync.h"
#include "node/datadir/atomic_file.h"
#include "node/datadir/datadir.h"

#define STEP_MS     500   /* between two archive files */
#define UNTIL_MS    5000  /* between two updates of an idle archive's time */
#define BUSY_STEPS  5     /* steps to wait for an earlier process to exit */
#define SPREAD_MS   10000 /* spreads the backups of members started together */
#define CHECK_MS    30000 /* at most, between two checks for a due backup */
#define RETRY_MIN   1000
#define RETRY_MAX   600000
#define IO_PRIORITY (2 << 13 | 7) /* ioprio_set: the lowest best-effort level */

/* The child's result, in shared memory. */
struct outcome {
    int rc;
    struct err err;
    struct backup_record record;
};

struct process {
    struct backup_setup setup;
    struct disk *disk;
    char *folder;
    struct disk_file *lock;    /* on the directory; NULL if it is not open */
    struct archiver archiver;  /* opened with the directory */
    struct backup_order order; /* the latest */
    struct backup_report report;
    uint64_t base_index;  /* older snapshots do not lead to the current archive */
    uint64_t found_index; /* the last entry in the directory when it was opened */
    uint64_t timeline;    /* the newest one that was checked against the directory */
    uint32_t n_requests;
    int64_t step_ms; /* next step; monotonic, like the times below */
    int64_t until_ms;
    int64_t check_ms; /* next check for a due backup */
    int64_t retry_ms; /* earliest next backup; 0: draw a start delay */
    struct backup_sync sync;
    struct backup_space space;
    bool starved;         /* the archive has stopped for lack of space */
    struct err space_err; /* why a due backup cannot start; code 0: it can */
    struct err short_err; /* why --backup-prune cannot keep the reserve; code 0: it can */
    struct err abort_err; /* why the child was killed; code 0: it was not */
    struct err backup_err; /* why the last backup failed; code 0: it did not */
    pid_t child;           /* is creating a backup; 0 if none */
    struct outcome *outcome;
    bool archive_failed;    /* and was logged */
    struct err archive_err; /* the reason */
    int n_busy;             /* steps in which an earlier process held the lock */
    bool retained_full;     /* --backup-keep was applied because the disk is full */
    bool must_retain;       /* --backup-keep is yet to be applied */
    bool lacks_piped;       /* the newest backup, or its archive, is not piped */
    bool stopping;
};

static const char *or_null(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

static void fail(struct process *process, const char *what, const struct err *err)
{
    process->report.news.failures++;
    log_warn("backup-failed", what, LOG_TEXT("why", err->text),
             LOG_TEXT("folder", process->folder));
}

/* ---- the directory ---- */

static int claim_for_archive(void *owner, size_t bytes, struct err *err)
{
    struct process *process = owner;
    int rc = backup_space_claim(&process->space, (int64_t)bytes, BACKUP_CLAIM_OLDER, err);

    process->starved = rc != 0;
    return rc;
}

/* Resumes the archive at the last entry that the newest snapshot leads to. */
static void resume_archive(struct process *process, const struct backup_folder *folder)
{
    const struct archiver_options options = {
        .disk = process->disk,
        .data_dir = process->setup.data_dir,
        .folder = process->folder,
        .pipe = or_null(process->setup.pipe),
        .cluster = process->setup.cluster,
        .member = process->setup.member,
        .claim = claim_for_archive,
        .owner = process,
    };
    struct backup_reach reach = {.index = process->order.mark.index,
                                 .revision = process->order.mark.revision};
    struct err err;

    process->report.news.is_read = true;
    process->report.news.newest = (struct backup_record){0};
    process->base_index = reach.index;
    process->found_index = backup_folder_end(folder).index;
    if (folder->n_states > 0) {
        const struct backup_file *newest = &folder->states[folder->n_states - 1];

        process->base_index = newest->name.index;
        process->lacks_piped =
            options.pipe != NULL && backup_folder_needs_plain(folder, newest);
        reach = backup_folder_reach(folder, newest);
        if (backup_record_load(&process->report.news.newest, process->disk,
                               process->folder, newest->text, &err) != 0) {
            process->report.news.newest = (struct backup_record){
                .taken_ms = newest->name.at_ms,
                .index = newest->name.index,
                .revision = newest->name.revision,
            };
        }
    }
    archiver_open(&process->archiver, &options, reach.index, reach.revision);
    process->timeline = UINT64_MAX;
    process->archiver.stamp_ms = folder->until == reach.index ? folder->stamp_ms : 0;
}

static void warn_of_plain_files(const struct process *process,
                                const struct backup_folder *folder)
{
    size_t n = 0;

    for (size_t i = 0; i < folder->n_states; i++) {
        n += !folder->states[i].name.piped;
    }
    for (size_t i = 0; i < folder->n_archives; i++) {
        n += !folder->archives[i].name.piped;
    }
    if (n > 0 && process->setup.pipe[0] != '\0') {
        log_warn("backup-unfiltered",
                 "files from before --backup-pipe was set are not encrypted; off-site "
                 "copies omit them if --backup-sync uses KVD_BACKUP_FILES",
                 LOG_UINT("files", n), LOG_TEXT("folder", process->folder));
    }
}

static int open_folder(struct process *process, struct err *err)
{
    struct backup_folder folder;
    int rc = backup_place_open(&process->lock, &process->setup, process->folder, err);

    if (rc != 0) {
        return rc;
    }
    backup_space_publish(&process->space, true);
    rc = backup_folder_read(&folder, process->folder, err);
    if (rc == 0) {
        resume_archive(process, &folder);
        warn_of_plain_files(process, &folder);
    } else {
        process->disk->ops->close(process->lock);
        process->lock = NULL;
    }
    backup_folder_close(&folder);
    return rc;
}

static void close_folder(struct process *process)
{
    if (process->lock != NULL) {
        process->disk->ops->close(process->lock);
        process->lock = NULL;
    }
    archiver_close(&process->archiver);
    process->retry_ms = 0;
}

static void name_folder(struct process *process, const char *suffix)
{
    const struct backup_setup *setup = &process->setup;

    free(process->folder);
    process->folder = mem_printf("%s/%s-%016" PRIx64 "-%016" PRIx64 "%s", setup->dir,
                                 setup->name, setup->cluster, setup->store, suffix);
    process->sync.folder = process->space.folder = process->folder;
    process->sync.timeline = 0;
}

/* The data directory records the suffix. */
static void find_folder(struct process *process)
{
    char made[SMALLFILE_MAX] = "";
    struct err ignored;
    size_t len;

    name_folder(process, "");
    len = strlen(process->folder);
    if (atomic_file_read(process->disk, process->setup.data_dir, BACKUP_LOCATION, made,
                         &ignored) == 0 &&
        strncmp(made, process->folder, len) == 0 && made[len] == '.') {
        name_folder(process, made + len);
    }
}

/* The old directory keeps its name, so that off-site copies of the two stay separate. */
static int begin_series(struct process *process, struct err *err)
{
    char suffix[32];

    log_warn(
        "archive-set-aside",
        "this member's data does not continue its backups; keeping them and starting "
        "a new backup directory",
        LOG_TEXT("folder", process->folder),
        LOG_UINT("archived_index", process->archiver.archived),
        LOG_UINT("index", process->order.mark.index));
    snprintf(suffix, sizeof(suffix), ".%" PRId64, clock_ms(CLOCK_REALTIME));
    close_folder(process);
    name_folder(process, suffix);
    return open_folder(process, err);
}

/* ---- the archive ---- */

/* A rollback is detected at startup, or as a new timeline if this process was rolled back
 * with its VM. */
static int check_series(struct process *process, struct err *err)
{
    const struct timeline *last = timelines_last(&process->order.history.timelines);
    uint64_t timeline = last != NULL ? last->id : 0;
    bool is_new = timeline != process->timeline;
    struct backup_folder folder = {0};
    int rc = 0;

    if (is_new) {
        rc = backup_folder_read(&folder, process->folder, err);
        if (rc == 0 &&
            !backup_series_agrees(&folder, process->setup.data_dir, &process->order)) {
            rc = begin_series(process, err);
        }
        backup_folder_close(&folder);
    }
    if (rc != 0) {
        return rc;
    }
    process->timeline = timeline;
    rc = backup_series_record(process->folder, &process->order, err);
    if (is_new) {
        backup_prune_former_leftovers(&process->setup, process->folder);
    }
    return rc;
}

static void close_gap(struct process *process, const struct err *err)
{
    uint64_t index = process->order.mark.index;

    log_warn("archive-gap",
             "the Raft log no longer contains the next entry to archive; a new backup "
             "will start after the gap",
             LOG_TEXT("why", err->text),
             LOG_UINT("archived_index", process->archiver.archived),
             LOG_UINT("index", index));
    archiver_skip(&process->archiver, index);
    process->base_index = index;
    process->retry_ms = 0;
}

/* If the end of the archive was deleted, only a new backup leads to later entries. */
static void handle_cut(struct process *process)
{
    if (process->space.archive_cut && process->lock != NULL) {
        archiver_skip(&process->archiver, process->archiver.archived);
        process->base_index = process->archiver.archived;
        process->report.news.archived_ms = 0;
    }
    process->space.archive_cut = false;
}

/* Claims the space to start a backup or to resume the archive. */
static int claim_to_start(struct process *process, struct err *err)
{
    int rc = backup_space_claim_start(&process->space, err);

    handle_cut(process);
    return rc;
}

static int archive(struct process *process, struct err *err)
{
    const struct backup_order *order = &process->order;
    struct archiver *archiver = &process->archiver;
    int64_t now_ms = clock_ms(CLOCK_MONOTONIC);
    uint64_t before;
    int rc = 0;

    if (access(process->folder, F_OK) != 0 && errno == ENOENT) {
        close_folder(process);
    }
    if (process->lock == NULL) {
        rc = open_folder(process, err);
    }
    if (rc == 0) {
        rc = check_series(process, err);
    }
    /* After a long stop the archive has a gap, and is useless without a new backup. */
    if (rc == 0 && process->starved && process->child == 0 &&
        process->report.wants == 0) {
        rc = claim_to_start(process, err);
        process->starved = rc != 0;
    }
    if (rc != 0) {
        return rc;
    }
    before = archiver->archived;
    rc = archiver_take(archiver, &order->mark, err);
    if (rc == ERR_NOT_FOUND) {
        close_gap(process, err);
        return 0;
    }
    if (rc != 0 || order->mark.index < archiver->archived) {
        return rc; /* after a crash the member has yet to reapply its log */
    }
    process->report.news.archived_ms = order->complete_ms;
    if (now_ms >= process->until_ms || process->stopping ||
        archiver->archived != before) {
        process->until_ms = now_ms + UNTIL_MS;
        rc = backup_until_write(process->folder, order->complete_ms, archiver->archived,
                                archiver->stamp_ms, err);
    }
    return rc;
}

static void step(struct process *process)
{
    int64_t now_ms = clock_ms(CLOCK_MONOTONIC);
    struct err err;

    if (process->order.mark.index == 0 ||
        (now_ms < process->step_ms && !process->stopping)) {
        return;
    }
    process->step_ms = now_ms + STEP_MS;
    if (archive(process, &err) == 0) {
        if (process->archive_failed) {
            process->backup_err.code = 0; /* it had the same cause, or will recur */
            log_info("archive-resumed", "log archiving has resumed",
                     LOG_UINT("index", process->archiver.archived));
        }
        process->archive_failed = false;
        return;
    }
    process->step_ms = now_ms + 4 * STEP_MS;
    if (err.code == ERR_BUSY && process->n_busy++ < BUSY_STEPS) {
        return;
    }
    if (!process->archive_failed) {
        fail(process, "cannot archive the Raft log", &err);
        process->archive_failed = true;
    }
    process->archive_err = err;
}

/* ---- backups ---- */

/* Waits for any reader. */
static void retain(struct process *process)
{
    process->must_retain = process->must_retain && !backup_space_retain(&process->space);
}

/* Retention normally follows a good backup, which a full disk prevents. Only a lowered
 * --backup-keep leaves anything to remove, so one attempt per process is enough. */
static void retain_if_full(struct process *process)
{
    int64_t space;

    if (process->retained_full || process->report.news.failures == 0 ||
        process->lock == NULL || process->child != 0) {
        return;
    }
    space = process->disk->ops->space(process->disk, process->folder);
    if (process->outcome->rc == ERR_FULL ||
        (space >= 0 && (uint64_t)space <= process->report.news.newest.bytes)) {
        process->retained_full = process->must_retain = true;
    }
}

static int64_t retry_delay_ms(const struct process *process)
{
    int64_t delay_ms = process->setup.interval_ms / 10;

    return delay_ms < RETRY_MIN ? RETRY_MIN : delay_ms > RETRY_MAX ? RETRY_MAX : delay_ms;
}

static void record_outcome(struct process *process)
{
    const struct outcome *outcome = process->outcome;
    const struct backup_record *record = &outcome->record;

    process->backup_err = outcome->err;
    process->backup_err.code = outcome->rc;
    if (outcome->rc != 0) {
        process->retry_ms = clock_ms(CLOCK_MONOTONIC) + retry_delay_ms(process);
        fail(process, "cannot create a backup", &outcome->err);
        return;
    }
    process->report.news.made++;
    process->report.news.newest = *record;
    process->lacks_piped = false;

    log_info("backup-made", "created a backup and verified it with a test restore",
             LOG_INT("revision", record->revision), LOG_UINT("bytes", record->bytes),
             LOG_UINT("ms", record->took_ms), LOG_UINT("proof_ms", record->proof_took_ms),
             LOG_TEXT("folder", process->folder));
    process->must_retain = true;
    retain(process);
}

static char *alias_path(const struct process *process)
{
    return mem_printf("%s/" BACKUP_COPY, process->setup.data_dir);
}

static void reap(struct process *process)
{
    int status;

    if (process->child == 0 || waitpid(process->child, &status, WNOHANG) == 0) {
        return;
    }
    process->child = 0;
    if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) {
        char *alias = alias_path(process);

        unlink(alias);
        free(alias);
        backup_prune_leftovers(process->folder);
        if (process->abort_err.code == 0) {
            err_set(&process->abort_err, ERR_IO, "the backup process was terminated");
        }
        process->outcome->err = process->abort_err;
        process->outcome->rc = process->abort_err.code;
    }
    process->abort_err.code = 0;
    record_outcome(process);
}

/* Runs in the child. */
static _Noreturn void run_child(const struct process *process, const char *copy)
{
    const struct backup_make how = {
        .disk = process->disk,
        .folder = process->folder,
        .copy = copy,
        .pipe = or_null(process->setup.pipe),
        .pipe_back = or_null(process->setup.pipe_back),
        .about = process->order.about,
    };
    struct outcome *outcome = process->outcome;

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    /* Yields to the member, but cannot be starved by a busy processor or disk. */
    sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){0});
    syscall(SYS_ioprio_set, 1, 0, IO_PRIORITY);
    outcome->rc = backup_make(&how, &outcome->record, &outcome->err);
    unlink(copy);
    _exit(EXIT_SUCCESS);
}

/* The member's snapshot is ready. Links it under our own name, so that the member can
 * release it, and forks the child. */
static void start_child(struct process *process)
{
    char *source = mem_printf("%s/" DATADIR_COPY, process->setup.data_dir);
    char *alias = alias_path(process);
    uint64_t size = process->setup.pipe[0] == '\0' ? process->order.about.size : 0;
    struct outcome *outcome = process->outcome;

    process->report.wants = 0;
    *outcome = (struct outcome){0};
    unlink(alias);
    outcome->rc = check_series(process, &outcome->err);
    if (outcome->rc == 0) {
        outcome->rc = backup_space_claim(&process->space, (int64_t)size,
                                         BACKUP_CLAIM_OLDER, &outcome->err);
    }
    if (outcome->rc != 0) {
        record_outcome(process);
    } else if (link(source, alias) != 0) {
        outcome->rc = err_set(&outcome->err, ERR_IO, "link the copy to %s: %s", alias,
                              strerror(errno));
        record_outcome(process);
    } else {
        process->child = fork();
        if (process->child == 0) {
            run_child(process, alias);
        }
    }
    if (process->child < 0) {
        process->child = 0;
        outcome->rc = err_set(&outcome->err, ERR_IO, "fork: %s", strerror(errno));
        record_outcome(process);
    }
    free(source);
    free(alias);
}

/* Reports lost files. If they cut off the newest state, a new backup is due now. */
static bool check_files(struct process *process, const struct backup_folder *folder)
{
    struct backup_gap *gap = &process->report.news.gap;
    struct backup_gap found = {0};

    if (backup_folder_gap(folder, &found) && found.first != gap->first) {
        log_warn("archive-gap", "files are missing from the backup directory",
                 LOG_TEXT("folder", process->folder),
                 LOG_INT("first_revision", found.first),
                 LOG_INT("last_revision", found.last));
    }
    *gap = found;
    return folder->n_states == 0 ||
           backup_folder_reach(folder, &folder->states[folder->n_states - 1]).index <
               process->archiver.archived;
}

static bool is_due(struct process *process, int64_t now_ms)
{
    struct backup_folder folder;
    struct err err;
    const struct backup_record *newest = &process->report.news.newest;
    bool due = newest->taken_ms == 0 || newest->index < process->base_index ||
               process->lacks_piped || process->space_err.code != 0 ||
               backup_space_wants_backup(&process->space);

    if (due || now_ms < process->check_ms) {
        return due;
    }
    process->check_ms =
        now_ms + (int64_t)u64_min(process->setup.interval_ms / 20, CHECK_MS);
    if (backup_folder_read(&folder, process->folder, &err) == 0) {
        if (check_files(process, &folder)) {
            process->base_index = process->archiver.archived;
            due = true;
        }
        due |= backup_is_due(&folder, process->setup.store, process->setup.interval_ms,
                             clock_ms(CLOCK_REALTIME));
    }
    backup_folder_close(&folder);
    return due;
}

/* A backup that waits for space is logged once, and starts soon after it fits. */
static void request_backup(struct process *process, int64_t now_ms)
{
    bool waited = process->space_err.code != 0;

    if (claim_to_start(process, &process->space_err) == 0) {
        process->space_err.code = 0;
        process->report.wants = ++process->n_requests;
        return;
    }
    process->retry_ms = now_ms + RETRY_MIN;
    if (!waited) {
        fail(process, "cannot create a backup", &process->space_err);
    }
}

static void schedule_backup(struct process *process)
{
    int64_t now_ms = clock_ms(CLOCK_MONOTONIC);
    uint64_t spread_ms = u64_min(process->setup.interval_ms / 10, SPREAD_MS);

    reap(process);
    if (process->child != 0 || process->lock == NULL || process->stopping) {
        return;
    }
    if (process->report.wants != 0) {
        if (process->order.copied == process->report.wants) {
            start_child(process);
        }
        return;
    }
    /* After a crash, a backup of the old state could end before the archive begins. */
    if (process->order.mark.index < process->found_index || now_ms < process->retry_ms ||
        !is_due(process, now_ms)) {
        return;
    }
    if (process->retry_ms == 0) { /* spread members that started together */
        process->retry_ms = now_ms + (int64_t)(process->setup.store % (spread_ms + 1));
        return;
    }
    request_backup(process, now_ms);
}

/* Gives space back when the member lacks it: first the older backups, then the backup in
 * progress, and last the end of the archive. */
static void release_space(struct process *process)
{
    bool busy = process->child != 0 || process->report.wants != 0;
    struct err err;
    int rc = backup_space_release(&process->space,
                                  busy ? BACKUP_CLAIM_OLDER : BACKUP_CLAIM_ARCHIVE, &err);

    if (process->lock != NULL) {
        backup_space_publish(&process->space, false);
    }
    process->starved |= process->space.archive_cut;
    handle_cut(process);
    if (rc != 0 && process->child != 0) {
        process->abort_err = err;
        kill(process->child, SIGKILL);
    } else if (rc != 0) {
        process->report.wants = 0;
    }
    if (rc != 0 && process->setup.prune) {
        if (process->short_err.code == 0) {
            fail(process, "backups pause for lack of space", &err);
        }
        process->short_err = err;
    } else {
        process->short_err.code = 0;
    }
}

/* ---- off-site copies ---- */

/* The archive is useless without a full backup, and so is its filtered part without a
 * filtered one. */
static void sync_off_site(struct process *process)
{
    const struct backup_sync_state state = {
        .made = process->report.news.made,
        .scope = process->lacks_piped             ? BACKUP_LIST_HISTORY
                 : process->setup.pipe[0] != '\0' ? BACKUP_LIST_PIPED
                                                  : BACKUP_LIST_ALL,
        .wall_ms = clock_ms(CLOCK_REALTIME),
    };
    struct err err;

    if (process->lock != NULL && process->report.news.newest.taken_ms != 0 &&
        backup_sync_step(&process->sync, &state, clock_ms(CLOCK_MONOTONIC), &err) != 0) {
        process->report.news.failures++;
        log_warn("backup-failed", "cannot copy backups with --backup-sync",
                 LOG_TEXT("why", err.text), LOG_TEXT("folder", process->folder));
    }
    process->report.news.synced_ms = process->sync.synced_ms;
}

/* ---- the member ---- */

static void receive_orders(struct process *process, int wait_ms)
{
    struct pollfd link = {.fd = BACKUP_LINK, .events = POLLIN};
    struct backup_order order;
    ssize_t n;

    poll(&link, 1, wait_ms);
    while ((n = recv(BACKUP_LINK, &order, sizeof(order), MSG_DONTWAIT)) ==
           sizeof(order)) {
        process->order = order;
        process->stopping |= order.last;
    }
    process->stopping |= n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR);
}

/* The errors that are refreshed most often come first, because an amount of missing space
 * changes with the database. */
static const char *find_trouble(const struct process *process)
{
    if (process->space_err.code != 0) {
        return process->space_err.text;
    }
    if (process->archive_failed) {
        return process->archive_err.text;
    }
    if (process->short_err.code != 0) {
        return process->short_err.text;
    }
    if (process->backup_err.code != 0) {
        return process->backup_err.text;
    }
    return process->sync.trouble.text[0] != '\0' ? process->sync.trouble.text
                                                 : backup_space_trouble(&process->space);
}

/* Sent on every iteration, because a report that the member has not read yet is stale. */
static void send_report(const struct process *process)
{
    struct backup_report report = process->report;

    report.news.pruned = process->space.pruned;
    if (report.news.newest.taken_ms != 0 &&
        report.news.newest.index >= process->base_index) {
        report.restorable = u64_max(report.news.newest.index, process->archiver.archived);
    }
    snprintf(report.news.trouble, ERR_TEXT_MAX, "%s", find_trouble(process));
    send(BACKUP_LINK, &report, sizeof(report), MSG_DONTWAIT | MSG_NOSIGNAL);
}

bool backup_process_is(int argc, char **argv)
{
    return argc > 0 && strcmp(argv[0], BACKUP_PROCESS) == 0;
}

int backup_process_run(void)
{
    struct process *process = mem_zero(sizeof(*process));
    struct backup_setup *setup = &process->setup;
    struct backup_summary *news = &process->report.news;

    if (recv(BACKUP_LINK, setup, sizeof(*setup), 0) != sizeof(*setup)) {
        fprintf(stderr, BACKUP_PROCESS
                ": internal command that kvd starts automatically; see --backup-dir\n");
        free(process);
        return EXIT_FAILURE;
    }
    prctl(PR_SET_NAME, BACKUP_PROCESS);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTERM, SIG_IGN); /* outlive the member, to archive its last entries */
    signal(SIGINT, SIG_IGN);
    signal(SIGHUP, SIG_IGN); /* a reload may be sent to the whole service */
    backup_shutdown_prepare();
    log_setup(setup->log_level, setup->log_format);
    (void)log_targets_open_in_child(setup->log_outputs, NULL); /* or else stderr */
    process->disk = disk_posix();
    news->on = true;
    process->space =
        (struct backup_space){.setup = setup, .reserve = &process->order.reserve};
    find_folder(process);
    process->sync = (struct backup_sync){.command = or_null(setup->sync),
                                         .folder = process->folder,
                                         .archiver = &process->archiver,
                                         .interval_ms = (int64_t)setup->interval_ms};
    process->outcome = mmap(NULL, sizeof(*process->outcome), PROT_READ | PROT_WRITE,
                            MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(process->outcome != MAP_FAILED);
    while (!process->stopping) {
        receive_orders(process, process->report.wants != 0 ? 100 : STEP_MS / 2);
        if (process->stopping) {
            backup_shutdown_begin();
        }
        process->space.now_ms = clock_ms(CLOCK_MONOTONIC);
        step(process);
        release_space(process);
        schedule_backup(process);
        retain_if_full(process);
        retain(process);
        backup_coverage_refresh(news, process->folder, setup->pipe_back);
        send_report(process);
        sync_off_site(process); /* last: a stopping member waits for that report */
    }
    if (process->child != 0) { /* it may take hours, and so may its pipe commands */
        kill(process->child, SIGKILL);
        waitpid(process->child, NULL, 0);
        backup_shutdown_now();
    }
    close_folder(process);
    munmap(process->outcome, sizeof(*process->outcome));
    free(process->folder);
    free(process);
    return EXIT_SUCCESS;
}
