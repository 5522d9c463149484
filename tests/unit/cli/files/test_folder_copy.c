/* The events of an update in place, and what an exec sees meanwhile. */
#include <criterion/criterion.h>
#include <errno.h>
#include <sys/inotify.h>
#include <sys/syscall.h>

#include "cli/files/folder_copy.h"
#include "tests/unit/cli/folder_rig.h"

#define N_MANY 130 /* more than an update keeps open */

static char script[300]; /* close() tries to execute it, unless it is empty */
static int n_execs;
static int n_busy;

int usleep(useconds_t time)
{
    return 0;
}

/* The script has no interpreter line, so an exec returns. */
int close(int fd)
{
    char *const nothing[] = {NULL};
    int why = errno;

    if (script[0] != '\0') {
        execve(script, (char *const[]){script, NULL}, nothing);
        n_execs++;
        n_busy += errno != ENOEXEC;
    }
    errno = why;
    return (int)syscall(SYS_close, fd);
}

static void start(void)
{
    static const char *const directories[] = {"new", "new/sub", "conf", "conf/sub"};

    rig_start();
    for (size_t i = 0; i < 4; i++) {
        cr_assert_eq(mkdir(rig_path(directories[i]), 0755), 0);
    }
}

TestSuite(folder_copy, .init = start, .fini = rig_stop);

static void put(const char *name, const char *text, mode_t mode)
{
    rig_write(name, text, strlen(text));
    cr_assert_eq(chmod(rig_path(name), mode), 0);
}

static void update(void)
{
    char from[300];
    char to[300];
    bool changed = false;

    snprintf(from, sizeof(from), "%s/new", rig_folder);
    snprintf(to, sizeof(to), "%s/conf", rig_folder);
    cr_assert_eq(folder_update_watched(from, to, rig_path("staging"), &changed), 0);
}

/* Counts the closed files whose names begin with "hook", after the arrival of "last". */
static int count_closed_hooks(int watcher)
{
    _Alignas(struct inotify_event) char events[4096];
    bool arrived = false;
    int n = 0;

    for (ssize_t len; (len = read(watcher, events, sizeof(events))) > 0;) {
        for (ssize_t at = 0; at < len;) {
            const struct inotify_event *event = (const void *)(events + at);

            arrived |= event->mask == IN_MOVED_TO && strcmp(event->name, "last") == 0;
            n += arrived && event->mask == IN_CLOSE_WRITE &&
                 strncmp(event->name, "hook", 4) == 0;
            at += (ssize_t)(sizeof(*event) + event->len);
        }
    }
    return n;
}

Test(folder_copy, a_script_can_be_executed_throughout_an_update)
{
    put("conf/sub/hook", "old", 0755);
    put("new/sub/hook", "new", 0555);
    snprintf(script, sizeof(script), "%s/conf/sub/hook", rig_folder);

    update();

    script[0] = '\0';
    cr_assert_gt(n_execs, 0);
    cr_assert_eq(n_busy, 0);
    cr_assert_str_eq(rig_read("conf/sub/hook"), "new");
}

Test(folder_copy, each_executable_is_reported_as_closed_once_all_files_are_in_place)
{
    const uint32_t mask = IN_CLOSE_WRITE | IN_MOVED_TO;
    int watcher = inotify_init1(IN_NONBLOCK);
    struct stat st;

    for (int i = 0; i < N_MANY; i++) {
        char name[32];

        snprintf(name, sizeof(name), "new/hook%d", i);
        put(name, "new", i % 2 == 0 ? 0500 : 0755);
    }
    put("new/sub/last", "new", 0644);
    cr_assert_geq(inotify_add_watch(watcher, rig_path("conf"), mask), 0);
    cr_assert_geq(inotify_add_watch(watcher, rig_path("conf/sub"), mask), 0);

    update();

    cr_assert_eq(count_closed_hooks(watcher), N_MANY);
    cr_assert(stat(rig_path("conf/hook0"), &st) == 0 && (st.st_mode & ALLPERMS) == 0500);
    cr_assert_str_eq(rig_read("conf/sub/last"), "new");
    cr_assert_neq(access(rig_path("staging"), F_OK), 0);
    close(watcher);
}
