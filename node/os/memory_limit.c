/* A cgroup counts only the pages in use, but a ulimit also counts reservations. By
 * default glibc reserves 8 MiB of stack and a heap of 64 MiB for each thread. */
#include "node/os/memory_limit.h"

#include <malloc.h>
#include <pthread.h>
#include <sys/resource.h>

#include "base/limits.h"
#include "base/minmax.h"
#include "node/os/cgroup.h"

#define THREAD_STACK_BYTES (2 * MIB)
#define TIGHT_BYTES        (4 * GIB) /* above it, the reservations do not matter */
#define SMALL_BYTES        (512 * MIB) /* below it, so do free pages in the heaps */

static uint64_t bytes_of(struct rlimit limit)
{
    return limit.rlim_cur == RLIM_INFINITY ? UINT64_MAX : limit.rlim_cur;
}

static void reserve_less(void)
{
    pthread_attr_t attributes;

    mallopt(M_ARENA_MAX, 1);
    if (pthread_attr_init(&attributes) == 0) {
        pthread_attr_setstacksize(&attributes, THREAD_STACK_BYTES);
        pthread_setattr_default_np(&attributes);
        pthread_attr_destroy(&attributes);
    }
}

uint64_t memory_limit_prepare(void)
{
    struct rlimit space = {RLIM_INFINITY, RLIM_INFINITY};
    struct rlimit data = space;
    uint64_t cgroup = cgroup_memory_bytes("/proc/self/cgroup", "/sys/fs/cgroup");
    uint64_t bytes;

    getrlimit(RLIMIT_AS, &space);
    getrlimit(RLIMIT_DATA, &data);
    bytes = u64_min(bytes_of(space), bytes_of(data));
    if (bytes <= TIGHT_BYTES || cgroup < SMALL_BYTES) {
        reserve_less();
    }
    return u64_min(bytes, cgroup);
}
