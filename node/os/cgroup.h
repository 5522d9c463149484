/* The limits that control groups impose on this process. */
#ifndef KVD_NODE_OS_CGROUP_H
#define KVD_NODE_OS_CGROUP_H

#include <stdint.h>

/* Returns the lowest limit of the process's cgroup and its ancestors, or UINT64_MAX if
 * there is none. membership is the path of /proc/self/cgroup, and mount that of
 * /sys/fs/cgroup. */
uint64_t cgroup_memory_bytes(const char *membership, const char *mount);

/* Likewise, the CPU quota in whole cores: rounded down, but at least 1. */
uint64_t cgroup_cores(const char *membership, const char *mount);

/* The cores that this process can use, by its affinity and its quota. */
uint64_t cgroup_usable_cores(void);

#endif
