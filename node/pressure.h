/* Back-pressure from the disk on writers. Applied changes go to the SQLite WAL and are
 * then checkpointed into the database file. If checkpoints fall behind, the state machine
 * pauses after each transaction, for longer as the backlog grows. Writers wait for their
 * responses, so they slow to the disk's speed without rejections or stalls.
 *
 * Frames pinned by a read transaction stay in the WAL however fast the disk is. Pausing
 * would not help, so they cause no pressure. */
#ifndef KVD_NODE_PRESSURE_H
#define KVD_NODE_PRESSURE_H

#include <stdbool.h>
#include <stdint.h>

#include "kv/kv.h"

/* Tracks a condition that is logged when it persists and again when it ends. */
struct pressure_news {
    uint64_t since_ms; /* 0: the condition does not hold */
    uint64_t again_ms; /* earliest next log message */
    bool told;
};

struct pressure {
    int64_t limit;             /* private from here on; allowed backlog in bytes */
    int64_t wal_bytes;         /* after the last transaction */
    uint64_t until_ms;         /* end of the current pause; 0: none */
    struct pressure_news slow; /* the disk is slow */
};

void pressure_init(struct pressure *pressure);

/* Overrides LIMIT_WAL_BYTES, for tests. */
void pressure_set_limit(struct pressure *pressure, int64_t bytes);

/* Call once per loop iteration, with no transaction open. */
void pressure_observe(struct pressure *pressure, const struct kv_wal *wal,
                      uint64_t now_ms);

/* Call once per loop iteration, before the state machine runs. Returns whether it must
 * pause. */
bool pressure_turn(struct pressure *pressure, uint64_t now_ms);
uint64_t pressure_deadline_ms(const struct pressure *pressure);

#endif
