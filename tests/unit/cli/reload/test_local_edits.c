/* Folders that somebody edits. */
#include "cli/reload/local_edits.h"

#include <poll.h>
#include <stdlib.h>

#include "tests/unit/cli/folder_rig.h"

static struct edited *edited;

static void start(void)
{
    rig_start();
    rig_write("a", "1", 1);
    rig_write("b", "1", 1);
    edited = edited_open(rig_folder, 20);
    cr_assert_not_null(edited);
    edited_replaced(edited);
    usleep(100000);
}

static void stop(void)
{
    edited_close(edited);
    rig_stop();
}

TestSuite(edited, .init = start, .fini = stop);

/* NULL: nothing was told for a while. */
static char *told(int wait_ms)
{
    struct pollfd fd = {.fd = edited_fd(edited), .events = POLLIN};

    return poll(&fd, 1, wait_ms) == 1 ? edited_take(edited) : NULL;
}

static void expect(const char *path)
{
    char *found = told(5000);

    cr_assert_not_null(found);
    cr_assert_str_eq(found, path);
    free(found);
}

Test(edited, a_change_is_told_once)
{
    cr_assert_null(told(100));
    rig_write("b", "2", 1);
    expect("b");
    rig_write("a", "2", 1);
    cr_assert_null(told(100));
}

Test(edited, files_that_come_and_go_are_changes)
{
    rig_write("aa", "", 0);
    expect("aa");
    edited_replaced(edited);
    usleep(100000);
    unlink(rig_path("a"));
    expect("a");
}

Test(edited, a_new_folder_is_no_edit)
{
    rig_write("a", "2", 1);
    edited_replaced(edited);
    cr_assert_null(told(200));
}
