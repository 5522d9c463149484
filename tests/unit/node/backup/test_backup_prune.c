#include "node/backup/backup_prune.h"

#include "base/disk_posix.h"
#include "base/log.h"
#include "node/backup/backup_coverage.h"
#include "node/backup/backup_plan.h"
#include "node/backup/backup_space.h"
#include "tests/unit/node/backup/folders.h"

#define DAY_MS  INT64_C(86400000)
#define FORMER  "m1-00000000000000aa-0000000000000001"
#define CURRENT "m1-00000000000000aa-0000000000000002"
#define PLENTY  INT64_C(1000000000)

static struct backup_setup setup;
static char current[256];
static uint64_t origin = 1;

/* The backup of day N has index 10 N, and its archive leads to the next one. */
static void add_days(const char *name, int first, int last)
{
    for (int day = first; day <= last; day++) {
        for (int is_archive = 0; is_archive <= 1; is_archive++) {
            const uint64_t index = 10 * (uint64_t)(day + is_archive);
            const struct backup_name file = {.kind = is_archive ? BACKUP_ARCHIVE
                                                                : BACKUP_STATE,
                                             .at_ms = (day + is_archive) * DAY_MS,
                                             .revision = (int64_t)index,
                                             .first = is_archive ? index - 9 : 0,
                                             .index = index};
            char text[BACKUP_NAME_MAX];
            char path[200];

            backup_name_write(&file, text);
            (void)snprintf(path, sizeof(path), "%s/%s", name, text);
            file_make(path, "x");
        }
    }
}

/* A second timeline begins at index `fork`, unless that is 0. */
static void set_history(const char *name, uint64_t fork)
{
    static struct backup_history history;

    history.timelines.origin = origin;
    history.timelines.n = fork != 0 ? 2 : 1;
    history.timelines.items[0] = (struct timeline){.id = 1, .index = 1};
    history.timelines.items[1] = (struct timeline){.id = 2, .index = fork};
    cr_assert_eq(backup_history_write(&history, in_folder(name), &err), 0);
}

static void set_up(void)
{
    folder_make();
    (void)snprintf(setup.dir, sizeof(setup.dir), "%s", folder);
    (void)snprintf(setup.data_dir, sizeof(setup.data_dir), "%s", in_folder("data"));
    (void)snprintf(setup.name, sizeof(setup.name), "m1");
    (void)snprintf(current, sizeof(current), "%s", in_folder(CURRENT));
    cr_assert_eq(mkdir(setup.data_dir, 0700), 0);
    cr_assert_eq(mkdir(in_folder(FORMER), 0700), 0);
    cr_assert_eq(mkdir(current, 0700), 0);
    add_days(FORMER, 1, 3);
    add_days(CURRENT, 4, 5);
    set_history(FORMER, 0);
    set_history(CURRENT, 41);
    backup_owned_mark(&setup, in_folder(FORMER), DAY_MS);
    backup_owned_mark(&setup, current, 4 * DAY_MS);
}

TestSuite(backup_prune, .init = set_up, .fini = folder_remove);

static size_t count_backups(const char *name)
{
    struct backup_folder files;
    size_t n =
        backup_folder_read(&files, in_folder(name), &err) == 0 ? files.n_states : 0;

    backup_folder_close(&files);
    return n;
}

static void expect_backups(size_t in_former, size_t in_current)
{
    cr_assert_eq(count_backups(FORMER), in_former);
    cr_assert_eq(count_backups(CURRENT), in_current);
}

static void prune(int64_t bytes)
{
    struct backup_owned owned;
    uint64_t count = 0;

    cr_assert(backup_owned_open(&owned, &setup, current));
    backup_prune_oldest(&owned, bytes, &count);
    backup_owned_close(&owned);
}

static void expire(size_t keep)
{
    struct backup_owned owned;

    cr_assert(backup_owned_open(&owned, &setup, current));
    backup_prune_expired(&owned, keep, DAY_MS);
    backup_owned_close(&owned);
}

static void count_deletions(void *owner, const char *line)
{
    *(int *)owner += strstr(line, "former-backups-deleted") && strstr(line, FORMER);
}

Test(backup_prune, a_former_members_backups_are_pruned_first)
{
    int n_logged = 0;

    log_setup(LOG_INFO, LOG_JSON);
    log_redirect(count_deletions, &n_logged);
    prune(1);
    expect_backups(2, 2);
    prune(PLENTY);
    log_redirect(NULL, NULL);
    cr_assert_eq(n_logged, 1);
    expect_backups(0, 1);
    cr_assert_neq(access(in_folder(FORMER), F_OK), 0);
}

Test(backup_prune, an_interrupted_pruning_resumes_with_the_archive_that_no_backup_needs)
{
    struct backup_folder files;
    struct backup_coverage coverage;
    char oldest[200];

    cr_assert_eq(backup_folder_read(&files, in_folder(FORMER), &err), 0);
    (void)snprintf(oldest, sizeof(oldest), FORMER "/%s", files.states[0].text);
    backup_folder_close(&files);
    cr_assert_eq(unlink(in_folder(oldest)), 0);

    prune(1);

    expect_backups(2, 2);
    backup_coverage_read(&coverage, current, false, 7 * DAY_MS);
    cr_assert_eq(coverage.n, 1);
    cr_assert_eq(coverage.periods[0].from_ms, 2 * DAY_MS);
    cr_assert_eq(coverage.periods[0].to_ms, 6 * DAY_MS);
}

Test(backup_prune, retention_counts_all_of_the_machines_directories)
{
    expire(5);
    expect_backups(3, 2);
    expire(3);
    expect_backups(1, 2);
    expire(2);
    expect_backups(0, 2);
}

Test(backup_prune, the_last_state_of_an_abandoned_history_stays)
{
    const struct backup_goal latest = {0};
    struct backup_plan plan;

    set_history(CURRENT, 35);
    expire(1);
    prune(PLENTY);

    expect_backups(1, 1);
    cr_assert_eq(backup_plan_make(&plan, in_folder(FORMER), &latest, &err), 0);
    cr_assert_eq(plan.reach.index, 40);
    backup_plan_close(&plan);
}

Test(backup_prune, a_former_directory_stays_until_a_new_backup_has_its_writes)
{
    set_history(CURRENT, 0);
    cr_assert_eq(backup_until_write(in_folder(FORMER), 4 * DAY_MS, 60, 0, &err), 0);
    prune(PLENTY);
    expect_backups(1, 1);
}

static void expect_former_untouched(size_t n)
{
    expire(1);
    prune(PLENTY);
    expect_backups(n, 1);
}

Test(backup_prune, an_idle_clone_that_ran_after_the_current_directory_began_is_kept)
{
    cr_assert_eq(backup_until_write(in_folder(FORMER), 4 * DAY_MS + 1, 40, 0, &err), 0);
    expect_former_untouched(3);
}

Test(backup_prune, a_clone_with_a_later_backup_is_kept)
{
    file_make(FORMER "/19700105T000001.000Z-r40-i40.db", "x");
    expect_former_untouched(4);
}

Test(backup_prune, an_unrelated_or_unknown_history_is_kept)
{
    origin = 2;
    set_history(FORMER, 0);
    expect_former_untouched(3);
    cr_assert_eq(unlink(in_folder(FORMER "/" BACKUP_HISTORY)), 0);
    expect_former_untouched(3);
}

static int64_t disk_free;

static struct backup_prunable prunable(void)
{
    struct backup_owned owned;
    struct backup_prunable bytes;

    (void)backup_owned_open(&owned, &setup, current);
    bytes = backup_prunable(&owned);
    backup_owned_close(&owned);
    return bytes;
}

static int64_t small_disk_space(struct disk *disk, const char *path)
{
    (void)disk;
    (void)path;
    return disk_free;
}

/* Until the next call, the disk reports that much free space. */
static void leave_free(int64_t bytes)
{
    static struct disk_ops ops;

    ops = *disk_posix()->ops;
    ops.space = small_disk_space;
    disk_posix()->ops = &ops;
    disk_free = bytes;
    setup.prune = true;
}

static void check_release(int64_t growth_bytes)
{
    const struct backup_reserve reserve = {.free_bytes = PLENTY + growth_bytes,
                                           .growth_bytes = growth_bytes};
    struct backup_space space = {.setup = &setup, .reserve = &reserve, .folder = current};
    const struct backup_prunable can = prunable();

    leave_free(PLENTY - can.older - can.archive - 1);
    cr_assert_eq(backup_space_release(&space, BACKUP_CLAIM_ARCHIVE, &err), ERR_FULL);
    leave_free(PLENTY - can.older - can.archive);
    cr_assert_eq(backup_space_release(&space, BACKUP_CLAIM_OLDER, &err), ERR_FULL);
    expect_backups(3, 2);
    cr_assert_eq(prunable().archive, can.archive);

    cr_assert_eq(backup_space_release(&space, BACKUP_CLAIM_ARCHIVE, &err),
                 growth_bytes > 0 ? ERR_FULL : 0);
    expect_backups(0, 1);
    cr_assert(space.archive_cut);
    cr_assert_eq(prunable().archive, 0);
}

Test(backup_prune, the_archive_is_deleted_exactly_if_that_restores_the_reserve)
{
    check_release(0);
}

Test(backup_prune, the_archive_is_deleted_exactly_if_that_keeps_the_member_writable)
{
    check_release(PLENTY);
}

static void wait_for_reader(int64_t missing, bool can_end)
{
    const struct backup_reserve reserve = {.free_bytes = PLENTY};
    struct backup_space space = {.setup = &setup, .reserve = &reserve, .folder = current};
    struct backup_locks locks = {0};

    leave_free(PLENTY - missing);
    setup.keep = 1;
    setup.interval_ms = DAY_MS;
    backup_locks_share(&locks, current);
    for (int minute = 0; minute <= 60; minute++) {
        bool is_pruned = can_end && minute >= 10;

        space.now_ms = 1 + minute * 60000;
        cr_assert_not(backup_space_retain(&space));
        cr_assert_eq(backup_space_trouble(&space)[0] != '\0', minute == 60);
        cr_assert_eq(backup_space_release(&space, BACKUP_CLAIM_OLDER, &err),
                     is_pruned ? 0 : ERR_FULL);
        expect_backups(is_pruned ? 0 : 3, is_pruned ? 1 : 2);
        if (is_pruned) {
            leave_free(PLENTY);
        }
    }
    backup_locks_close(&locks);
    cr_assert(backup_space_retain(&space));
    cr_assert_str_empty(backup_space_trouble(&space));
}

Test(backup_prune, a_long_wait_for_a_reader_is_reported_and_bounded)
{
    wait_for_reader(prunable().older, true);
}

Test(backup_prune, a_reader_loses_nothing_in_vain)
{
    wait_for_reader(prunable().older + 1, false);
}

Test(backup_prune, another_machines_directory_is_never_touched)
{
    struct backup_setup other = setup;

    (void)snprintf(other.data_dir, sizeof(other.data_dir), "%s", in_folder("other"));
    backup_owned_mark(&other, in_folder(FORMER), DAY_MS);
    file_make("data/" BACKUP_LOCATION, in_folder(FORMER));
    backup_owned_mark(&setup, current, 4 * DAY_MS);
    expire(1);
    prune(PLENTY);
    expect_backups(3, 1);
}

Test(backup_prune, a_former_directory_of_an_earlier_version_is_never_touched)
{
    cr_assert_eq(unlink(in_folder(FORMER "/" BACKUP_OWNER)), 0);
    file_make("data/" BACKUP_LOCATION, in_folder(FORMER));
    cr_assert_eq(mkdir(in_folder("data/replaced-1"), 0700), 0);
    file_make("data/replaced-1/" BACKUP_LOCATION, in_folder(FORMER));
    backup_owned_mark(&setup, current, 4 * DAY_MS);
    expire(1);
    prune(PLENTY);
    expect_backups(3, 1);
}

Test(backup_prune, a_reader_of_any_directory_suspends_all_deletions)
{
    const struct backup_goal goal = {.revision = 15};
    struct backup_locks locks = {0};
    struct backup_owned owned;
    struct backup_plan plan;

    cr_assert_eq(backup_plan_make(&plan, in_folder(FORMER), &goal, &err), 0);
    backup_plan_lock(&plan, &locks);
    backup_plan_close(&plan);
    cr_assert_not(backup_owned_open(&owned, &setup, current));
    backup_owned_close(&owned);
    backup_locks_close(&locks);
    expire(1);
    expect_backups(0, 1);
}

Test(backup_prune, the_restorable_period_begins_before_a_rejoin_and_ends_now)
{
    struct backup_coverage coverage;

    add_days(CURRENT, 900, 900); /* at a wrong date */
    backup_coverage_read(&coverage, current, false, 7 * DAY_MS);
    cr_assert_eq(coverage.n, 1);
    cr_assert_eq(coverage.periods[0].from_ms, DAY_MS);
    cr_assert_eq(coverage.periods[0].to_ms, 6 * DAY_MS);
}
