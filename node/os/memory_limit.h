/* The memory that the process may use: the lowest of the cgroup's limit, ulimit -v and
 * ulimit -d. Nothing can fail. */
#ifndef KVD_NODE_OS_MEMORY_LIMIT_H
#define KVD_NODE_OS_MEMORY_LIMIT_H

#include <stdint.h>

/* Returns the limit in bytes, or UINT64_MAX. Call it before any thread starts: under a
 * ulimit, it also reduces the address space that threads reserve. */
uint64_t memory_limit_prepare(void);

#endif
