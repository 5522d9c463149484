/* The clocks of the backup process, which has no event loop. */
#ifndef KVD_NODE_BACKUP_BACKUP_CLOCK_H
#define KVD_NODE_BACKUP_BACKUP_CLOCK_H

#include <stdint.h>
#include <time.h>

static inline int64_t clock_ms(clockid_t clock)
{
    struct timespec now;

    clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

#endif
