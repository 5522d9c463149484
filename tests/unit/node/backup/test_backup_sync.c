/* --backup-sync: the command runs for new files, one at a time, and is retried on
 * failure. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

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

/* Waits for the command to exit and returns its result. */
static int finish(struct backup_sync *sync, uint64_t change, int64_t now_ms)
{
    struct err err;
    int rc = 0;

    while (sync->run.pid != 0 && rc == 0) {
        rc = backup_sync_step(sync, change, now_ms, &err);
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
    struct err err;

    cr_assert_eq(backup_sync_step(&sync, 1, 0, &err), 0);
    cr_assert_eq(finish(&sync, 1, 1), 0);
    cr_assert_eq(runs(), 1);
    cr_assert_eq(backup_sync_step(&sync, 1, 60000, &err), 0);
    cr_assert_eq(sync.run.pid, 0, "nothing is new");
    cr_assert_eq(backup_sync_step(&sync, 2, 60000, &err), 0);
    cr_assert_eq(finish(&sync, 3, 60001), 0);
    cr_assert_eq(backup_sync_step(&sync, 3, 60002, &err), 0);
    cr_assert_eq(sync.run.pid, 0, "it just ran");
    cr_assert_eq(backup_sync_step(&sync, 3, 70000, &err), 0);
    cr_assert_eq(finish(&sync, 3, 70001), 0);
    cr_assert_eq(runs(), 3);
}

Test(backup_sync, an_overdue_command_is_reported_until_it_succeeds)
{
    const int64_t hour_ms = 3600000;
    struct backup_sync sync = {.command = "until [ -e \"$1/go\" ]; do sleep 0.01; done",
                               .folder = folder,
                               .interval_ms = 24 * hour_ms};
    struct err err;
    char path[64];

    cr_assert_eq(backup_sync_step(&sync, 1, 0, &err), 0);
    cr_expect_eq(backup_sync_step(&sync, 1, hour_ms - 1, &err), 0);
    cr_expect_eq(backup_sync_step(&sync, 1, hour_ms, &err), ERR_TIMEOUT);
    cr_expect_eq(backup_sync_step(&sync, 1, hour_ms + 1, &err), 0);
    cr_expect_eq(sync.trouble.code, ERR_TIMEOUT);
    cr_expect_eq(backup_sync_step(&sync, 1, 2 * hour_ms, &err), ERR_TIMEOUT);

    snprintf(path, sizeof(path), "%s/go", folder);
    cr_assert_eq(mkdir(path, 0700), 0);
    cr_assert_eq(finish(&sync, 1, 2 * hour_ms), 0);
    cr_assert_eq(sync.trouble.code, 0);
}

Test(backup_sync, a_failed_command_is_retried)
{
    struct backup_sync sync = {.command = "mkdir \"$1/once\" && exit 7",
                               .folder = folder};
    struct err err;

    cr_assert_eq(backup_sync_step(&sync, 1, 0, &err), 0);
    cr_assert_eq(finish(&sync, 1, 10), ERR_INVALID);
    cr_assert_eq(backup_sync_step(&sync, 1, 20000, &err), 0);
    cr_assert_eq(sync.run.pid, 0, "not at once");
    cr_assert_eq(backup_sync_step(&sync, 1, 30010, &err), 0);
    cr_assert_neq(sync.run.pid, 0);
    cr_assert_eq(finish(&sync, 1, 30011), ERR_INVALID);
}
