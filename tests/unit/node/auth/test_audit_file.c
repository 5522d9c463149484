/* The file of the audit: lines stay whole and in order, whatever the disk does. */
#include "node/auth/audit_file.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "tests/sim/world/sim_disk.h"
#include "tests/unit/node/small_env.h"

#define PATH "/audit"

static struct small_env small;
static struct sim_disk *sim;
static struct audit_file file;
static char logged[4096];

static void keep_line(void *owner, const char *line)
{
    snprintf(logged, sizeof(logged), "%s", line);
}

static void setup(void)
{
    log_redirect(keep_line, NULL);
    small_env_open(&small);
    sim = sim_disk_new(5);
    small.env.disk = sim_disk_as_disk(sim);
    cr_assert_eq(audit_file_open(&file, &small.env, PATH, NULL), 0);
}

static void teardown(void)
{
    cr_assert(audit_file_idle(&file));
    audit_file_close(&file);
    sim_disk_free(sim);
    small_env_close(&small);
}

TestSuite(audit_file, .init = setup, .fini = teardown);

static bool add(const char *line)
{
    return audit_file_add(&file, slice_str(line));
}

/* A turn of the loop so much later, and the job that it may have submitted. */
static void turn_after(uint64_t ms)
{
    small.now_ns += ms * 1000000;
    audit_file_turn(&file, small.now_ns / 1000000);
    small_env_run(&small);
}

static void check_file(const char *path, const char *expected)
{
    struct disk *disk = small.env.disk;
    char text[4096] = "";
    struct disk_file *opened;

    cr_assert_eq(disk->ops->open(disk, path, DISK_READ_ONLY, &opened), 0);
    cr_assert_geq(disk_read_all(disk, opened, text, sizeof(text) - 1, 0), 0);
    disk->ops->close(opened);
    cr_assert_str_eq(text, expected);
}

Test(audit_file, lines_of_a_turn_are_written_together_off_the_loop)
{
    cr_assert_eq(audit_file_deadline_ms(&file), UINT64_MAX);
    cr_assert(add("one\n"));
    cr_assert(add("two\n"));
    cr_assert_eq(audit_file_deadline_ms(&file), 0, "a turn is wanted at once");
    audit_file_turn(&file, 1000);
    cr_assert(!audit_file_idle(&file));
    cr_assert(add("three\n"));
    audit_file_turn(&file, 1000);
    check_file(PATH, "");
    small_env_run(&small);
    check_file(PATH, "one\ntwo\n");
    turn_after(0);
    check_file(PATH, "one\ntwo\nthree\n");
    cr_assert_eq(audit_file_deadline_ms(&file), UINT64_MAX);
}

Test(audit_file, a_full_disk_cuts_no_line_and_is_told_once)
{
    sim_disk_set_short(sim, 1000000); /* what fits is written first */
    for (int i = 0; i < 100; i++) {
        cr_assert(add("0123456789012345678\n"));
    }
    sim_disk_set_capacity(sim, 1030);
    turn_after(0);
    cr_assert_not_null(strstr(logged, "cannot write the audit log"), "%s", logged);
    cr_assert_gt(sim_disk_file_size(sim, PATH) % 20, 0, "it ends amid a line");
    logged[0] = '\0';
    turn_after(500);
    turn_after(500);
    turn_after(1000);
    cr_assert_str_eq(logged, "");

    sim_disk_set_capacity(sim, SIM_DISK_CAPACITY);
    turn_after(1000);

    cr_assert_eq(sim_disk_file_size(sim, PATH), 2000);
    cr_assert_not_null(strstr(logged, "writes have resumed"), "%s", logged);
    cr_assert_eq(audit_file_deadline_ms(&file), UINT64_MAX);
}

Test(audit_file, what_waits_has_a_limit)
{
    char line[1001];
    size_t n = 0;

    memset(line, 'x', 999);
    strcpy(line + 999, "\n");
    sim_disk_set_capacity(sim, 0);
    while (add(line)) {
        n++;
    }
    cr_assert_eq(n, LIMIT_AUDIT_BYTES / 1000);
    turn_after(0);
    cr_assert(add(line), "there is room for those that come while others are tried");

    sim_disk_set_capacity(sim, SIM_DISK_CAPACITY);
    turn_after(1000);
    turn_after(0);

    cr_assert_eq(sim_disk_file_size(sim, PATH), (n + 1) * 1000);
}

Test(audit_file, after_a_rotation_lines_go_to_a_new_file)
{
    struct disk *disk = small.env.disk;

    add("one\n");
    turn_after(0);
    cr_assert_eq(disk->ops->rename(disk, PATH, PATH ".1"), 0);
    add("two\n");
    turn_after(0);
    audit_file_reopen(&file);
    cr_assert_eq(audit_file_deadline_ms(&file), 0);
    turn_after(0);
    check_file(PATH, "");
    add("three\n");
    turn_after(0);
    check_file(PATH ".1", "one\ntwo\n");
    check_file(PATH, "three\n");
}

Test(audit_file, a_line_that_was_half_written_is_whole_in_the_new_file)
{
    struct disk *disk = small.env.disk;
    char long_line[1002];

    memset(long_line, 'x', 1000);
    strcpy(long_line + 1000, "\n");
    sim_disk_set_short(sim, 1000000);
    sim_disk_set_capacity(sim, 600);
    add(long_line);
    turn_after(0);
    cr_assert_eq(sim_disk_file_size(sim, PATH), 512);
    sim_disk_set_capacity(sim, SIM_DISK_CAPACITY);
    disk->ops->rename(disk, PATH, PATH ".1");
    audit_file_reopen(&file);
    turn_after(0);
    check_file(PATH, long_line);
}

Test(audit_file, a_file_that_cannot_be_opened_again_stays_in_use)
{
    add("one\n");
    sim_disk_fail_after(sim, 0, -EACCES);
    audit_file_reopen(&file);
    turn_after(0);
    cr_assert_not_null(strstr(logged, "has no write permission there"), "%s", logged);
    check_file(PATH, "one\n");
}

Test(audit_file, what_is_left_of_a_line_is_not_the_beginning_of_the_next)
{
    struct disk_file *opened;

    audit_file_close(&file);
    cr_assert_eq(small.env.disk->ops->open(small.env.disk, PATH, 0, &opened), 0);
    cr_assert_eq(small.env.disk->ops->write(opened, "cut off", 7, 0), 7);
    small.env.disk->ops->close(opened);
    cr_assert_eq(audit_file_open(&file, &small.env, PATH, NULL), 0);
    add("next\n");
    turn_after(0);
    check_file(PATH, "cut off\nnext\n");
}

Test(audit_file, at_the_end_all_is_written_without_turns)
{
    add("one\n");
    audit_file_turn(&file, 1000);
    add("two\n");
    audit_file_end(&file);
    cr_assert(!audit_file_idle(&file));
    small_env_run(&small);
    cr_assert(audit_file_idle(&file));
    check_file(PATH, "one\ntwo\n");
}

static void refused(const char *path, const char *reason)
{
    struct audit_file other;
    struct err err;

    cr_assert_eq(audit_file_open(&other, &small.env, path, &err), ERR_IO);
    cr_assert_not_null(strstr(err.text, path), "%s", err.text);
    cr_assert_not_null(strstr(err.text, reason), "%s", err.text);
    audit_file_close(&other);
}

Test(audit_file, what_cannot_be_opened_is_said_in_a_sentence)
{
    char path[128];

    small.env.disk = disk_posix();
    snprintf(path, sizeof(path), "%s/none/audit", small.dir);
    refused(path, "its directory does not exist");
    refused(small.dir, "it is a directory");
    snprintf(path, sizeof(path), "%s/link", small.dir);
    cr_assert_eq(symlink("/dev/null", path), 0);
    refused(path, "it is a symbolic link");
    snprintf(path, sizeof(path), "%s/pipe", small.dir);
    cr_assert_eq(mkfifo(path, 0600), 0);
    refused(path, "it is a pipe");
    small.env.disk = sim_disk_as_disk(sim);
}
