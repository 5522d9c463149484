/* Releases in a directory where another account, here root, leaves entries. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/prctl.h>

#include "cli/files/folder_swap.h"
#include "tests/unit/cli/folder_rig.h"

#define NOBODY 65534

static struct folder_swap swap;
static struct err err;

int usleep(useconds_t time)
{
    return 0;
}

static void start(void)
{
    rig_start();
    if (geteuid() != 0) {
        cr_skip_test("needs root");
    }
    cr_assert_eq(chown(rig_folder, NOBODY, NOBODY), 0);
    cr_assert_eq(seteuid(NOBODY), 0);
}

static void stop(void)
{
    folder_swap_close(&swap);
    cr_assert_eq(seteuid(getuid()), 0);
    prctl(PR_SET_DUMPABLE, 1); /* seteuid cleared it, but LeakSanitizer needs it */
    rig_stop();
}

TestSuite(foreign_entry, .init = start, .fini = stop);

/* Commits the read-only file "file", and another with the given name. */
static int release(const char *version, const char *name)
{
    char path[100];

    cr_assert_eq(folder_swap_prepare(&swap, &err), 0, "%s", err.text);
    if (strncmp(name, "sub/", 4) == 0) {
        cr_assert_eq(mkdir(rig_path(".conf.new/sub"), 0755), 0);
    }
    snprintf(path, sizeof(path), ".conf.new/%s", name);
    rig_write(path, version, strlen(version));
    rig_write(".conf.new/file", version, strlen(version));
    cr_assert_eq(chmod(rig_path(".conf.new/file"), 0400), 0);
    return folder_swap_commit(&swap, version, &err);
}

static void open_with(unsigned flags, const char *name)
{
    cr_assert_eq(folder_swap_open(&swap, rig_path("conf"), flags, &err), 0);
    cr_assert_eq(release("v1", name), 0, "%s", err.text);
}

/* A directory gets a file. */
static void leave(const char *name, mode_t mode)
{
    char inside[100];

    cr_assert_eq(seteuid(0), 0);
    if (S_ISDIR(mode)) {
        snprintf(inside, sizeof(inside), "%s/cache", name);
        mkdir(rig_path(name), 0700);
        rig_write(inside, "x", 1);
    } else {
        rig_write(name, "x", 1);
    }
    cr_assert_eq(chown(rig_path(name), 0, 1), 0);
    cr_assert_eq(chmod(rig_path(name), mode & ALLPERMS), 0);
    cr_assert_eq(seteuid(NOBODY), 0);
}

static void expect_text(const char *name, const char *text)
{
    cr_assert_not_null(rig_read(name), "%s", name);
    cr_assert_str_eq(rig_read(name), text, "%s", name);
}

Test(foreign_entry, they_stay_through_a_release_and_its_rollback)
{
    open_with(FOLDER_IN_PLACE, "sub/old");
    leave("conf/__pycache__", S_IFDIR | 0755);
    leave("conf/sub/__pycache__", S_IFDIR | 0700);
    leave("conf/.file.swp", 0600);
    leave("conf/removable", 0644);

    cr_assert_eq(release("v2", "new"), 0, "%s", err.text);
    expect_text("conf/file", "v2");
    cr_assert_not(folder_exists(rig_path("conf/sub/old")));
    cr_assert_not(folder_exists(rig_path("conf/removable")));

    cr_assert_eq(folder_swap_back(&swap, &err), 0, "%s", err.text);
    expect_text("conf/file", "v1");
    expect_text("conf/sub/old", "v1");
    cr_assert_not(folder_exists(rig_path("conf/new")));
    cr_assert(folder_exists(rig_path("conf/.file.swp")));
}

static void expect_refusal(const char *name, const char *obstacle)
{
    cr_assert_eq(release("v2", name), ERR_IO);
    cr_assert_not_null(strstr(err.text, obstacle), "%s", err.text);
    cr_assert_not(folder_swap_is_mixed(&swap));
    expect_text("conf/file", "v1");
}

Test(foreign_entry, a_release_that_needs_the_place_of_one_is_refused_whole)
{
    open_with(FOLDER_IN_PLACE, "sub/old");
    leave("conf/sub/__pycache__", S_IFDIR | 0755);
    leave("conf/private", 0600);

    expect_refusal("sub", "conf/sub/__pycache__: it belongs to another account");
    expect_refusal("private", "conf/private: it belongs to another account");
    leave("conf/sub", S_IFDIR | 0755);
    expect_refusal("sub/new", "conf/sub: it belongs to another account");
    leave("conf", S_IFDIR | 0755);
    expect_refusal("new", "conf: Permission denied");
}

Test(foreign_entry, writable_directories_of_another_account_are_updated)
{
    open_with(FOLDER_IN_PLACE, "sub/old");
    leave("conf/sub", S_IFDIR | S_ISVTX | 0777);

    cr_assert_eq(release("v2", "sub/new"), 0, "%s", err.text);

    expect_text("conf/sub/new", "v2");
    cr_assert_not(folder_exists(rig_path("conf/sub/old")));
}

Test(foreign_entry, replaced_directories_that_hold_one_never_block_a_release)
{
    open_with(0, "other");
    for (int i = 0; i < 12; i++) {
        leave("conf/__pycache__", S_IFDIR | 0755);
        cr_assert_eq(release("v2", "other"), 0, "%s", err.text);
        folder_swap_settle(&swap);
    }
    cr_assert_eq(release("v3", "other"), 0, "%s", err.text);

    cr_assert_eq(folder_swap_back(&swap, &err), 0, "%s", err.text);

    expect_text("conf/file", "v2");
    cr_assert_not(folder_exists(rig_path(".conf.trash0/file")));
}

Test(foreign_entry, read_only_files_are_closed_after_the_last_move_and_keep_their_mode)
{
    _Alignas(struct inotify_event) char events[4096];
    int watcher = inotify_init1(IN_NONBLOCK);
    int n_closed = 0;
    struct stat st;
    ssize_t len;

    open_with(FOLDER_IN_PLACE, "other");
    cr_assert_geq(
        inotify_add_watch(watcher, rig_path("conf"), IN_CLOSE_WRITE | IN_MOVED_TO), 0);

    cr_assert_eq(release("v2", "other"), 0, "%s", err.text);

    len = read(watcher, events, sizeof(events));
    for (ssize_t at = 0; at < len;) {
        const struct inotify_event *event = (const void *)(events + at);

        n_closed = event->mask == IN_CLOSE_WRITE ? n_closed + 1 : 0;
        at += (ssize_t)(sizeof(*event) + event->len);
    }
    cr_assert_eq(n_closed, 2);
    cr_assert(stat(rig_path("conf/file"), &st) == 0 && (st.st_mode & ALLPERMS) == 0400);
    close(watcher);
}
