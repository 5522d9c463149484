/* The memory limit that control groups impose on this process. */
#ifndef KVD_NODE_OS_MEMORY_LIMIT_H
#define KVD_NODE_OS_MEMORY_LIMIT_H

#include <stdint.h>

/* Returns the lowest limit of the process's cgroup and its ancestors, or UINT64_MAX if
 * there is none. membership is the path of /proc/self/cgroup, and mount that of
 * /sys/fs/cgroup. */
uint64_t memory_limit_bytes(const char *membership, const char *mount);

#endif
