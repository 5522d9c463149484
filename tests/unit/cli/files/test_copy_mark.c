/* The mark that records the source of a directory. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/files/copy_mark.h"
#include "tests/unit/cli/folder_rig.h"

static struct arena arena;

static void start(void)
{
    rig_start();
    arena_init(&arena, MIB);
    mkdir(rig_path("conf"), 0777);
}

static void stop(void)
{
    arena_close(&arena);
    rig_stop();
}

TestSuite(copy_mark, .init = start, .fini = stop);

static struct slice read_of(const char *prefix)
{
    return copy_mark_read(rig_path("conf"), prefix, &arena);
}

Test(copy_mark, round_trips)
{
    cr_assert_eq(read_of("/app").len, 0);
    cr_assert_eq(copy_mark_write(rig_path("conf"), "/app/", slice_str("v1"), NULL), 0);

    cr_assert(slice_eq(read_of("/app"), slice_str("v1")));
    cr_assert(slice_eq(read_of("/app//"), slice_str("v1")));
    cr_assert_str_eq(rig_read(".conf.release"), "v1\n/app\n");
}

Test(copy_mark, is_ignored_for_another_prefix)
{
    cr_assert_eq(copy_mark_write(rig_path("conf"), "/app", slice_str("v1"), NULL), 0);

    cr_assert_eq(read_of("/ap").len, 0);
    cr_assert_eq(read_of("/app2").len, 0);
}

Test(copy_mark, is_ignored_if_malformed)
{
    rig_write(".conf.release", "v1", 2);

    cr_assert_eq(read_of("/app").len, 0);
}
