/* Reads both versions of cgroups(7). libuv reads version 2 only from 1.45 on, and ignores
 * the limits of ancestors. A file that is missing or unreadable means no limit. */
#include "node/os/memory_limit.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/minmax.h"

static const struct hierarchy {
    const char *controllers; /* as in a line of /proc/self/cgroup, with the colons */
    const char *directory;   /* below the mount point */
    const char *file;
} hierarchies[] = {
    {"::", "", "memory.max"},
    {":memory:", "/memory", "memory.limit_in_bytes"},
};

static uint64_t read_limit(const char *path)
{
    FILE *file = fopen(path, "re");
    char text[32] = "";
    uint64_t limit;

    if (file == NULL) {
        return UINT64_MAX;
    }
    limit = fgets(text, sizeof(text), file) != NULL ? strtoull(text, NULL, 10) : 0;
    fclose(file);
    return limit > 0 ? limit : UINT64_MAX; /* version 2 writes "max" */
}

/* Shortens group, a path, down to the root. */
static uint64_t lowest_limit(const char *mount, const struct hierarchy *in, char *group)
{
    uint64_t lowest = UINT64_MAX;

    for (char *end = group + strcspn(group, "\n"); end != NULL;
         end = strrchr(group, '/')) {
        char *path;

        *end = '\0';
        path = mem_printf("%s%s%s/%s", mount, in->directory, group, in->file);
        lowest = u64_min(lowest, read_limit(path));
        free(path);
    }
    return lowest;
}

uint64_t memory_limit_bytes(const char *membership, const char *mount)
{
    FILE *file = fopen(membership, "re");
    uint64_t lowest = UINT64_MAX;
    char line[PATH_MAX];

    if (file == NULL) {
        return lowest;
    }
    while (fgets(line, sizeof(line), file) != NULL) {
        char *rest = line + strcspn(line, ":");

        for (size_t i = 0; i < ARRAY_LEN(hierarchies); i++) {
            size_t len = strlen(hierarchies[i].controllers);

            if (strncmp(rest, hierarchies[i].controllers, len) == 0) {
                lowest =
                    u64_min(lowest, lowest_limit(mount, &hierarchies[i], rest + len));
            }
        }
    }
    fclose(file);
    return lowest;
}
