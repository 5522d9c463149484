/* Tells the operator when the disk limits the write rate. The limiting itself needs no
 * mechanism here: entries are not applied while too much waits for the storage thread
 * (kv_may_begin), and writers wait for their responses. */
#ifndef KVD_NODE_HEALTH_PRESSURE_H
#define KVD_NODE_HEALTH_PRESSURE_H

#include <stdbool.h>
#include <stdint.h>

/* Begins zeroed. */
struct pressure {
    uint64_t since_ms; /* writers have been held back since then; 0: they are not */
    uint64_t last_ms;  /* when they last were */
    uint64_t again_ms; /* earliest next warning */
    bool told;
};

/* Call once per loop iteration. */
void pressure_observe(struct pressure *pressure, bool held_back,
                      int64_t wal_pending_bytes, uint64_t now_ms);

#endif
