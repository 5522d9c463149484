/* --backup-sync: the command runs for new files, one at a time, and is retried on
 * failure. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "node/backup/backup_history.h"
#include "node/backup/backup_sync.h"

static char folder[] = "/tmp/kvd-sync-XXXXXX";

static void make_folder(void)
{
    cr_assert_not_null(mkdtemp(folder));
}

static void remove_folder(void)
{
    char command[64];

    snprintf(command, sizeof(command), "rm -r %s", folder);
    cr_assert_eq(system(command), 0);
}

TestSuite(backup_sync, .init = make_folder, .fini = remove_folder);

static struct archiver archiver;
static struct backup_sync_state state = {.scope = BACKUP_LIST_ALL};
static struct err err;

static int step(struct backup_sync *sync, uint64_t change, int64_t now_ms)
{
    sync->archiver = &archiver;
    state.made = change;
    return backup_sync_step(sync, &state, now_ms, &err);
}

/* Waits for the command to exit and returns its result. */
static int finish(struct backup_sync *sync, uint64_t change, int64_t now_ms)
{
    int rc = 0;

    while (sync->run.pid != 0 && rc == 0) {
        rc = step(sync, change, now_ms);
        usleep(1000);
    }
    return rc;
}

static int runs(void)
{
    char path[64];
    FILE *file;
    int n = 0;

    snprintf(path, sizeof(path), "%s/runs", folder);
    file = fopen(path, "r");
    for (int c; file != NULL && (c = fgetc(file)) != EOF;) {
        n += c == 'r';
    }
    if (file != NULL) {
        fclose(file);
    }
    return n;
}

Test(backup_sync, runs_once_per_change_at_a_limited_rate)
{
    struct backup_sync sync = {.command = "echo r >>\"$1/runs\"", .folder = folder};

    cr_assert_eq(step(&sync, 1, 0), 0);
    cr_assert_eq(finish(&sync, 1, 1), 0);
    cr_assert_eq(runs(), 1);
    cr_assert_eq(step(&sync, 1, 60000), 0);
    cr_assert_eq(sync.run.pid, 0, "nothing is new");
    cr_assert_eq(step(&sync, 2, 60000), 0);
    cr_assert_eq(finish(&sync, 3, 60001), 0);
    cr_assert_eq(step(&sync, 3, 60002), 0);
    cr_assert_eq(sync.run.pid, 0, "it just ran");
    cr_assert_eq(step(&sync, 3, 70000), 0);
    cr_assert_eq(finish(&sync, 3, 70001), 0);
    cr_assert_eq(runs(), 3);
}

Test(backup_sync, only_a_successful_copy_of_backups_is_dated)
{
    static const struct {
        const char *command;
        enum backup_list_scope scope;
        int64_t synced_ms;
    } steps[] = {
        {"false", BACKUP_LIST_ALL, 0},     {"true", BACKUP_LIST_ALL, 2000},
        {"false", BACKUP_LIST_ALL, 2000},  {"true", BACKUP_LIST_HISTORY, 2000},
        {"true", BACKUP_LIST_PIPED, 5000},
    };
    struct backup_sync sync = {.folder = folder};

    for (size_t i = 0; i < sizeof(steps) / sizeof(*steps); i++) {
        int64_t now_ms = (int64_t)i * 60000;

        sync.command = steps[i].command;
        state.scope = steps[i].scope;
        state.wall_ms = (int64_t)(i + 1) * 1000;
        cr_assert_eq(step(&sync, i, now_ms), 0);
        state.wall_ms++;
        finish(&sync, i, now_ms);
        cr_assert_eq(sync.synced_ms, steps[i].synced_ms, "step %zu", i);
    }
}

Test(backup_sync, an_overdue_command_is_reported_until_it_succeeds)
{
    const int64_t hour_ms = 3600000;
    struct backup_sync sync = {.command = "until [ -e \"$1/go\" ]; do sleep 0.01; done",
                               .folder = folder,
                               .interval_ms = 24 * hour_ms};
    char path[64];

    cr_assert_eq(step(&sync, 1, 0), 0);
    cr_expect_eq(step(&sync, 1, hour_ms - 1), 0);
    cr_expect_eq(step(&sync, 1, hour_ms), ERR_TIMEOUT);
    cr_expect_eq(step(&sync, 1, hour_ms + 1), 0);
    cr_expect_eq(sync.trouble.code, ERR_TIMEOUT);
    cr_expect_eq(step(&sync, 1, 2 * hour_ms), ERR_TIMEOUT);

    snprintf(path, sizeof(path), "%s/go", folder);
    cr_assert_eq(mkdir(path, 0700), 0);
    cr_assert_eq(finish(&sync, 1, 2 * hour_ms), 0);
    cr_assert_eq(sync.trouble.code, 0);
}

Test(backup_sync, a_failed_command_is_retried)
{
    struct backup_sync sync = {.command = "mkdir \"$1/once\" && exit 7",
                               .folder = folder};

    cr_assert_eq(step(&sync, 1, 0), 0);
    cr_assert_eq(finish(&sync, 1, 10), ERR_INVALID);
    cr_assert_eq(step(&sync, 1, 20000), 0);
    cr_assert_eq(sync.run.pid, 0, "not at once");
    cr_assert_eq(step(&sync, 1, 30010), 0);
    cr_assert_neq(sync.run.pid, 0);
    cr_assert_eq(finish(&sync, 1, 30011), ERR_INVALID);
}

/* Returns whether a run starts at that time, and waits for it. */
static bool runs_at(struct backup_sync *sync, int64_t now_ms)
{
    bool started;

    cr_assert_eq(step(sync, 1, now_ms), 0);
    started = sync->run.pid != 0;
    cr_assert_eq(finish(sync, 1, now_ms), 0);
    return started;
}

Test(backup_sync, renewals_are_copied_three_times_an_hour_and_changes_at_once)
{
    const int64_t hour_ms = 3600000;
    struct backup_sync sync = {.command = "true", .folder = folder};
    int n = 0;

    for (int64_t now_ms = 0; now_ms < hour_ms; now_ms += 1000) {
        archiver.archived++;
        n += runs_at(&sync, now_ms);
    }
    cr_assert_eq(n, 3);

    cr_assert(runs_at(&sync, hour_ms));
    archiver.changed = archiver.archived + 1;
    archiver.archived++;
    cr_assert(runs_at(&sync, hour_ms + 10000));
    cr_assert_not(runs_at(&sync, 2 * hour_ms));
}

/* ---- the list ---- */

#define PLAIN_DB  "20261223T100000.000Z-r10-i20.db"
#define PLAIN_LOG "20261223T100001.000Z-r11-i21-21.log"
#define PIPED_DB  "20261223T100002.000Z-r11-i21.db.piped"
#define PIPED_LOG "20261223T100003.000Z-r12-i22-22.log.piped"
#define RECORD    "[ $# = 1 ] && echo $(cat \"$KVD_BACKUP_FILES\") >>\"$1/lists\""

static void in_folder(const char *command)
{
    char line[1000];

    snprintf(line, sizeof(line), "cd %s && %s", folder, command);
    cr_assert_eq(system(line), 0, "%s", command);
}

/* Compares the lists since the last call, one per line. */
static void expect_lists(const char *expected)
{
    char path[64];
    char text[1000] = "";
    FILE *file;

    snprintf(path, sizeof(path), "%s/lists", folder);
    file = fopen(path, "r");
    cr_assert_not_null(file);
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    fclose(file);
    unlink(path);
    cr_assert_str_eq(text, expected);
}

static void begin_timeline(uint64_t id)
{
    static struct backup_history history = {.timelines = {.origin = 1}};

    history.timelines.items[history.timelines.n++] = (struct timeline){.id = id};
    cr_assert_eq(backup_history_write(&history, folder, &err), 0);
}

static void copy_change(struct backup_sync *sync, int64_t now_ms)
{
    archiver.changed = ++archiver.archived;
    cr_assert(runs_at(sync, now_ms));
}

Test(backup_sync, the_list_has_only_finished_files_within_its_scope)
{
    struct backup_sync sync = {.command = RECORD, .folder = folder};

    in_folder("touch until owner LOCK READERS test-copy history.tmp " PLAIN_DB
              " " PLAIN_LOG " " PIPED_DB " " PIPED_LOG " " PIPED_DB ".proof " PIPED_LOG
              ".part");

    copy_change(&sync, 0);
    expect_lists("test-copy " PLAIN_DB " " PIPED_DB " " PLAIN_LOG " " PIPED_LOG "\n");
    state.scope = BACKUP_LIST_PIPED;
    copy_change(&sync, 10000);
    expect_lists("test-copy " PIPED_DB " " PIPED_LOG "\n");
    state.scope = BACKUP_LIST_HISTORY;
    copy_change(&sync, 20000);
    expect_lists("test-copy\n");
    cr_assert_null(getenv("KVD_BACKUP_FILES"));
}

Test(backup_sync, a_new_timeline_is_copied_before_any_file_that_follows_it)
{
    struct backup_sync sync = {.command = RECORD " && [ ! -e \"$1/fail\" ]",
                               .folder = folder};

    in_folder("touch " PLAIN_DB);
    begin_timeline(1);
    copy_change(&sync, 0);
    expect_lists("history\nhistory " PLAIN_DB "\n");
    copy_change(&sync, 10000);
    expect_lists("history " PLAIN_DB "\n");

    begin_timeline(2);
    in_folder("touch fail");
    cr_assert_eq(step(&sync, 2, 20000), 0);
    cr_assert_eq(finish(&sync, 2, 20000), ERR_INVALID);
    in_folder("rm fail");
    cr_assert(runs_at(&sync, 50000));
    expect_lists("history\nhistory\nhistory " PLAIN_DB "\n");
}

static int memfd_error;

/* Replaces the C library's function in this program. */
int memfd_create(const char *name, unsigned int flags)
{
    if (memfd_error != 0) {
        errno = memfd_error;
        return -1;
    }
    return (int)syscall(SYS_memfd_create, name, flags);
}

Test(backup_sync, the_list_does_not_need_memfd_create)
{
    struct backup_sync sync = {.command = RECORD, .folder = folder};

    in_folder("touch " PLAIN_DB);
    memfd_error = EPERM;
    copy_change(&sync, 0);
    expect_lists(PLAIN_DB "\n");
}

Test(backup_sync, without_a_list_only_the_commands_that_use_it_fail)
{
    struct backup_sync released = {.command = "echo r >>\"$1/runs\"", .folder = folder};
    struct backup_sync direct = {.command = RECORD, .folder = folder};
    struct backup_sync script = {.command = "sh \"$1/script\"", .folder = folder};

    in_folder("echo 'cat \"$KVD_BACKUP_FILES\"' >script");
    memfd_error = ENOMEM;
    copy_change(&released, 0);
    cr_assert_eq(runs(), 1);
    cr_assert_eq(step(&direct, 1, 0), ERR_IO);
    cr_assert_eq(step(&script, 1, 0), 0);
    cr_assert_eq(finish(&script, 1, 0), ERR_INVALID);
}
