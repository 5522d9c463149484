/* Limits in a directory that imitates /sys/fs/cgroup. */
#include "node/os/cgroup.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"

static char mount[] = "/tmp/kvd-cgroup-XXXXXX";

static const struct {
    const char *path;
    const char *text; /* NULL: a directory */
} entries[] = {
    {"a", NULL},
    {"a/memory.max", "3000\n"},
    {"a/b", NULL},
    {"a/b/memory.max", "max\n"},
    {"memory", NULL},
    {"memory/memory.limit_in_bytes", "2000\n"},
    {"v2", "0::/a/b\n"},
    {"v1", "5:cpu:/a\n4:memory:/outside/the/container\n0::/\n"},
    {"none", "0::/\n"},
    {"a/cpu.max", "350000 100000\n"},
    {"a/b/cpu.max", "max 100000\n"},
    {"cpu", NULL},
    {"cpu/cpu.cfs_quota_us", "-1\n"},
    {"cpu/cpu.cfs_period_us", "100000\n"},
    {"cpu/a", NULL},
    {"cpu/a/cpu.cfs_quota_us", "20000\n"},
    {"cpu/a/cpu.cfs_period_us", "100000\n"},
    {"joint", "3:cpu,cpuacct:/a\n"},
    {"unlimited", "3:cpu,cpuacct:/\n"},
};

static void create_all(void)
{
    cr_assert_not_null(mkdtemp(mount));
    cr_assert_eq(chdir(mount), 0);
    for (size_t i = 0; i < ARRAY_LEN(entries); i++) {
        FILE *file = entries[i].text != NULL ? fopen(entries[i].path, "we") : NULL;

        if (file == NULL) {
            cr_assert_eq(mkdir(entries[i].path, 0700), 0);
        } else {
            fputs(entries[i].text, file);
            fclose(file);
        }
    }
}

static void remove_all(void)
{
    for (size_t i = ARRAY_LEN(entries); i-- > 0;) {
        remove(entries[i].path);
    }
    rmdir(mount);
}

TestSuite(cgroup, .init = create_all, .fini = remove_all);

Test(cgroup, is_the_lowest_of_the_group_and_its_ancestors)
{
    cr_assert_eq(cgroup_memory_bytes("v2", mount), 3000);
    cr_assert_eq(cgroup_memory_bytes("v1", mount), 2000);
    cr_assert_eq(cgroup_memory_bytes("none", mount), UINT64_MAX);
    cr_assert_eq(cgroup_memory_bytes("missing", mount), UINT64_MAX);
}

Test(cgroup, the_cpu_quota_counts_in_whole_cores)
{
    cr_assert_eq(cgroup_cores("v2", mount), 3);
    cr_assert_eq(cgroup_cores("v1", mount), 1);
    cr_assert_eq(cgroup_cores("joint", mount), 1);
    cr_assert_eq(cgroup_cores("unlimited", mount), UINT64_MAX);
    cr_assert_eq(cgroup_cores("none", mount), UINT64_MAX);
}
