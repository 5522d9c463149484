#include <criterion/criterion.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/log.h"
#include "node/datadir/atomic_file.h"
#include "node/datadir/datadir.h"
#include "node/datadir/replaced.h"
#include "tests/sim/world/sim_disk.h"
#include "tests/sim/world/sim_world.h"

static struct sim_world *world;
static struct sim_disk *sim;
static struct disk *disk;
static struct env *env;
static struct datadir dir;
static struct err err;

static void set_up(void)
{
    world = sim_world_new(3);
    sim = sim_disk_new(3);
    disk = sim_disk_as_disk(sim);
    env = sim_host_env(sim_host_new(world, 1, disk));
    dir = (struct datadir){0};
}

static void tear_down(void)
{
    datadir_close(&dir);
    sim_world_free(world);
    sim_disk_free(sim);
}

TestSuite(datadir, .init = set_up, .fini = tear_down);

static int open_as(const char *path, uint64_t cluster, uint64_t member)
{
    const struct datadir_options options = {
        .env = env,
        .path = path,
        .cluster_id = cluster,
        .member_id = member,
    };

    err.text[0] = '\0';
    return datadir_open(&dir, &options, &err);
}

static void touch(const char *path)
{
    struct disk_file *file;

    cr_assert_eq(disk->ops->open(disk, path, DISK_CREATE, &file), 0);
    disk->ops->close(file);
}

/* As a member leaves it after its first start. */
static void first_start(void)
{
    cr_assert_eq(open_as("/a/data", 0xc, 0x1), 0, "%s", err.text);
    touch("/a/data/state-1.db");
    touch("/a/data/vote");
    cr_assert_eq(datadir_complete(&dir, &err), 0, "%s", err.text);
    datadir_close(&dir);
}

static bool count(void *owner, const char *name)
{
    ++*(int *)owner;
    return true;
}

static int n_files(const char *path)
{
    int n = 0;

    disk->ops->list(disk, path, count, &n);
    return n;
}

Test(datadir, a_new_one_is_made_with_the_directories_above_it)
{
    cr_assert_eq(open_as("/a/b/data", 0xc, 0x1), 0, "%s", err.text);

    cr_assert_neq(dir.identity.store_id, 0);
    cr_assert_not(dir.identity.complete);
    cr_assert_str_eq(dir.state_path, "/a/b/data/state-1.db");
}

Test(datadir, what_was_made_is_found_again)
{
    uint64_t store;

    first_start();
    cr_assert_eq(open_as("/a/data", 0xc, 0x1), 0, "%s", err.text);
    store = dir.identity.store_id;
    datadir_close(&dir);

    cr_assert_eq(open_as("/a/data", 0xc, 0x1), 0, "%s", err.text);
    cr_assert(dir.identity.complete);
    cr_assert_eq(dir.identity.store_id, store);
}

Test(datadir, a_second_one_at_the_same_time_is_refused)
{
    struct datadir first;

    cr_assert_eq(open_as("/a", 0xc, 0x1), 0);
    first = dir;
    dir = (struct datadir){0};
    cr_assert_eq(open_as("/a", 0xc, 0x1), ERR_BUSY);
    cr_assert_not_null(strstr(err.text, "in use by another kvd"));
    datadir_close(&first);
}

Test(datadir, anothers_directory_is_refused_and_not_touched)
{
    int before;

    first_start();
    before = n_files("/a/data");

    cr_assert_eq(open_as("/a/data", 0xd, 0x1), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "belongs to cluster 000000000000000c"));
    cr_assert_eq(open_as("/a/data", 0xc, 0x2), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "belongs to member 0000000000000001"));
    cr_assert_eq(n_files("/a/data"), before);
}

Test(datadir, files_of_an_installer_are_left_alone)
{
    disk->ops->mkdir(disk, "/db");
    disk->ops->mkdir(disk, "/db/certs");
    touch("/db/config");
    touch("/db/etcd.pid");

    cr_assert_eq(open_as("/db", 0xc, 0x1), 0, "%s", err.text);
    cr_assert_eq(datadir_look(&dir, "config", &err), 0);
}

Test(datadir, data_that_a_new_member_would_hide_is_refused_and_not_touched)
{
    static const char *const data[] = {
        "vote", "state-7.db-wal", "CURRENT",       "RESTORING",      "log",
        "wal",  "snap",           "0000-0000.wal", "inner/IDENTITY", "inner/member"};

    disk->ops->mkdir(disk, "/db");
    disk->ops->mkdir(disk, "/db/inner");
    touch("/db/config");
    for (size_t i = 0; i < sizeof(data) / sizeof(data[0]); i++) {
        char path[64];
        int before;

        snprintf(path, sizeof(path), "/db/%s", data[i]);
        touch(path);
        before = n_files("/db");
        cr_assert_eq(open_as("/db", 0xc, 0x1), ERR_INVALID, "%s", data[i]);
        cr_assert_eq(n_files("/db"), before);
        disk->ops->unlink(disk, path);
    }
}

Test(datadir, what_file_systems_leave_is_no_matter)
{
    disk->ops->mkdir(disk, "/volume");
    disk->ops->mkdir(disk, "/volume/lost+found");
    touch("/volume/.nfs000000000512a80f00000001");
    touch("/volume/.keep");
    touch("/volume/.apply-failed"); /* rm * leaves it */

    cr_assert_eq(open_as("/volume", 0xc, 0x1), 0, "%s", err.text);
}

Test(datadir, the_data_of_etcd_is_recognised)
{
    disk->ops->mkdir(disk, "/etcd");
    disk->ops->mkdir(disk, "/etcd/member");

    cr_assert_eq(open_as("/etcd", 0xc, 0x1), ERR_INVALID);
    cr_assert_not_null(strstr(err.text, "etcd data"));
}

Test(datadir, a_full_disk_is_noticed_before_anything_is_made)
{
    sim_disk_set_capacity(sim, 10 * MIB);

    cr_assert_eq(open_as("/a", 0xc, 0x1), ERR_FULL);
    cr_assert_not_null(strstr(err.text, "10 MiB are free"));
    cr_assert_eq(n_files("/"), 0);
}

Test(datadir, a_missing_part_is_damage_once_the_first_start_is_over)
{
    static const char *const parts[] = {"vote", "CURRENT", "state-1.db"};

    for (size_t i = 0; i < 3; i++) {
        char path[64];
        char away[64];

        if (i == 0) {
            first_start();
        }
        snprintf(path, sizeof(path), "/a/data/%s", parts[i]);
        snprintf(away, sizeof(away), "/a/data/away");
        disk->ops->rename(disk, path, away);
        cr_assert_eq(open_as("/a/data", 0xc, 0x1), ERR_CORRUPT, "%s", parts[i]);
        cr_assert_not_null(strstr(err.text, parts[i]));
        disk->ops->rename(disk, away, path);
    }
}

Test(datadir, a_damaged_current_is_refused)
{
    first_start();
    atomic_file_replace(disk, "/a/data", "CURRENT", "../../etc/passwd\n", &err);
    cr_assert_eq(open_as("/a/data", 0xc, 0x1), ERR_CORRUPT);
    atomic_file_replace(disk, "/a/data", "CURRENT", "state-1.db", &err);
    cr_assert_eq(open_as("/a/data", 0xc, 0x1), ERR_CORRUPT);
}

/* Wherever the first start fails or the power goes, the next one succeeds. */
Test(datadir, a_first_start_may_fail_at_any_call)
{
    for (uint64_t n = 0;; n++) {
        int rc;

        sim_disk_fail_after(sim, n, -EIO);
        rc = open_as("/a/data", 0xc, 0x1);
        if (rc == 0) {
            break;
        }
        cr_assert_neq(err.text[0], '\0', "call %" PRIu64 " failed without a word", n);
        cr_assert_eq(dir.path, NULL);
        cr_assert_lt(n, 200);
    }
}

Test(datadir, power_may_go_at_any_call_of_the_first_start)
{
    for (uint64_t n = 0; n < 60; n++) {
        sim_disk_die_after(sim, n);
        open_as("/a/data", 0xc, 0x1);
        datadir_close(&dir);
        sim_disk_crash(sim);
        cr_assert_eq(open_as("/a/data", 0xc, 0x1), 0, "call %" PRIu64 ": %s", n,
                     err.text);
        datadir_close(&dir);
    }
}

Test(datadir, directories_that_a_killed_start_has_made_survive_a_power_failure)
{
    for (uint64_t n = 0; n < 160; n++) {
        uint64_t store_id;
        char path[32];

        snprintf(path, sizeof(path), "/%" PRIu64 "/data", n);
        sim_disk_die_after(sim, n % 20);
        open_as(path, 0xc, 0x1);
        datadir_close(&dir);
        sim_disk_kill_process(sim);
        cr_assert_eq(open_as(path, 0xc, 0x1), 0, "%s", err.text);
        store_id = dir.identity.store_id;
        datadir_close(&dir);

        sim_disk_crash(sim);

        cr_assert_eq(open_as(path, 0xc, 0x1), 0, "%s", err.text);
        cr_assert_eq(dir.identity.store_id, store_id, "round %" PRIu64, n);
        datadir_close(&dir);
    }
}

Test(datadir, an_old_copy_serves_no_start_any_more)
{
    first_start();
    cr_assert_eq(open_as("/a/data", 0xc, 0x1), 0, "%s", err.text);
    cr_assert_eq(dir.starts.count, 2);
    cr_assert_eq(replaced_retire(disk, "/a/data", ERR_STALE, "they know better", &err),
                 ERR_STALE);
    cr_assert_not_null(strstr(err.text, "--rejoin"));
    datadir_close(&dir);

    cr_assert_eq(open_as("/a/data", 0xc, 0x1), ERR_STALE);
    cr_assert_not_null(strstr(err.text, "they know better"), "%s", err.text);
}

/* ---- file systems ---- */

static int n_warnings;

static void count_warnings(void *owner, const char *line)
{
    n_warnings += strstr(line, "copy-on-write") != NULL && strstr(line, "btrfs") != NULL;
}

static const char *on_btrfs(struct disk *on, const char *path)
{
    return strcmp(path, "/m") == 0 ? "btrfs" : NULL;
}

Test(datadir, warns_where_overwriting_needs_room)
{
    struct disk_ops ops = *disk->ops;

    log_redirect(count_warnings, NULL);
    cr_assert_eq(open_as("/m", 1, 2), 0, "%s", err.text);
    cr_expect_eq(n_warnings, 0);
    datadir_close(&dir);
    ops.copies_on_write = on_btrfs;
    disk->ops = &ops;
    cr_assert_eq(open_as("/m", 1, 2), 0, "%s", err.text);
    cr_expect_eq(n_warnings, 1);
    datadir_close(&dir);
    log_redirect(NULL, NULL);
}
