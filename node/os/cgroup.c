/* Reads both versions of cgroups(7). libuv reads version 2 only from 1.45 on, and ignores
 * the limits of ancestors. A file that is missing or unreadable means no limit. */
#include "node/os/cgroup.h"

#include <limits.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/minmax.h"

struct hierarchy {
    const char *controllers; /* as in a line of /proc/self/cgroup, with the colons */
    const char *directory;   /* below the mount point */
    uint64_t (*read)(const char *group); /* the limit in that directory */
};

/* The first or second number of a file, or UINT64_MAX for "max" and -1. */
static uint64_t read_number(const char *group, const char *name, bool second)
{
    char *path = mem_printf("%s/%s", group, name);
    FILE *file = fopen(path, "re");
    char text[64] = "";
    uint64_t number = 0;

    free(path);
    if (file == NULL) {
        return UINT64_MAX;
    }
    if (fgets(text, sizeof(text), file) != NULL) {
        number = strtoull(text + (second ? strcspn(text, " ") : 0), NULL, 10);
    }
    fclose(file);
    return number > 0 ? number : UINT64_MAX;
}

static uint64_t read_memory_v2(const char *group)
{
    return read_number(group, "memory.max", false);
}

static uint64_t read_memory_v1(const char *group)
{
    return read_number(group, "memory.limit_in_bytes", false);
}

static uint64_t cores_of(uint64_t quota, uint64_t period)
{
    return quota == UINT64_MAX || period == UINT64_MAX ? UINT64_MAX
                                                       : u64_max(quota / period, 1);
}

static uint64_t read_cores_v2(const char *group)
{
    return cores_of(read_number(group, "cpu.max", false),
                    read_number(group, "cpu.max", true));
}

static uint64_t read_cores_v1(const char *group)
{
    return cores_of(read_number(group, "cpu.cfs_quota_us", false),
                    read_number(group, "cpu.cfs_period_us", false));
}

/* Shortens group, a path, down to the root. */
static uint64_t lowest_in(const char *mount, const struct hierarchy *in, char *group)
{
    uint64_t lowest = UINT64_MAX;

    for (char *end = group + strcspn(group, "\n"); end != NULL;
         end = strrchr(group, '/')) {
        char *path;

        *end = '\0';
        path = mem_printf("%s%s%s", mount, in->directory, group);
        lowest = u64_min(lowest, in->read(path));
        free(path);
    }
    return lowest;
}

static uint64_t lowest_limit(const char *membership, const char *mount,
                             const struct hierarchy *hierarchies, size_t n)
{
    FILE *file = fopen(membership, "re");
    uint64_t lowest = UINT64_MAX;
    char line[PATH_MAX];

    if (file == NULL) {
        return lowest;
    }
    while (fgets(line, sizeof(line), file) != NULL) {
        char *rest = line + strcspn(line, ":");

        for (size_t i = 0; i < n; i++) {
            size_t len = strlen(hierarchies[i].controllers);

            if (strncmp(rest, hierarchies[i].controllers, len) == 0) {
                lowest = u64_min(lowest, lowest_in(mount, &hierarchies[i], rest + len));
            }
        }
    }
    fclose(file);
    return lowest;
}

uint64_t cgroup_memory_bytes(const char *membership, const char *mount)
{
    static const struct hierarchy hierarchies[] = {
        {"::", "", read_memory_v2},
        {":memory:", "/memory", read_memory_v1},
    };

    return lowest_limit(membership, mount, hierarchies, ARRAY_LEN(hierarchies));
}

uint64_t cgroup_cores(const char *membership, const char *mount)
{
    static const struct hierarchy hierarchies[] = {
        {"::", "", read_cores_v2},
        {":cpu:", "/cpu", read_cores_v1},
        {":cpu,cpuacct:", "/cpu", read_cores_v1},
        {":cpuacct,cpu:", "/cpu", read_cores_v1},
    };

    return lowest_limit(membership, mount, hierarchies, ARRAY_LEN(hierarchies));
}

uint64_t cgroup_usable_cores(void)
{
    cpu_set_t allowed;
    long n = sched_getaffinity(0, sizeof(allowed), &allowed) == 0
                 ? CPU_COUNT(&allowed)
                 : sysconf(_SC_NPROCESSORS_ONLN); /* more than a cpu_set_t holds */

    return u64_min(n > 0 ? (uint64_t)n : 1,
                   cgroup_cores("/proc/self/cgroup", "/sys/fs/cgroup"));
}
