/* Warns the operator when the disk limits the write rate. The limiting itself needs no
 * mechanism here: entries are not applied while too much waits for the storage thread
 * (kv_may_begin), and writers wait for their responses. */
#ifndef KVD_NODE_HEALTH_PRESSURE_H
#define KVD_NODE_HEALTH_PRESSURE_H

#include <stdbool.h>
#include <stdint.h>

/* Begins zeroed. */
struct pressure {
    uint64_t since_ms;        /* when throttling began; 0 if there is none */
    uint64_t last_ms;         /* when writers were last throttled */
    uint64_t next_warning_ms; /* earliest next warning */
    bool warned;
};

/* Call once per loop iteration. */
void pressure_observe(struct pressure *pressure, bool throttled,
                      int64_t wal_pending_bytes, uint64_t now_ms);

#endif
