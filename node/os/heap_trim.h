/* Giving memory back to the system after a flood. */
#ifndef KVD_NODE_OS_HEAP_TRIM_H
#define KVD_NODE_OS_HEAP_TRIM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct heap_trim {
    uint64_t next_ms;
    size_t idle_low; /* least that was resident and not in use since the last trim */
};

/* Keeps freed buffers of a few MiB for reuse. Call before any thread starts. */
void heap_trim_prepare(void);

/* Looks at most every TRIM_PERIOD_MS, and trims when so much was freed since the last
 * time that it matters; true when it did. */
bool heap_trim_tick(struct heap_trim *trim, uint64_t now_ms);

#endif
