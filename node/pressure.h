/* Back-pressure of the disk on writers. What is applied goes into SQLite's write-ahead
 * log first, and from there into the database file. Where the disk is too slow for the
 * second to keep up, the state machine rests after each transaction, the longer the more
 * is behind. Writers wait for their answers, so they slow down to what the disk can do:
 * nobody is refused, and nothing stands still.
 *
 * Frames that a read transaction pins stay in the log however fast the disk is. Resting
 * would not help, so they cause no pressure. */
#ifndef KVD_NODE_PRESSURE_H
#define KVD_NODE_PRESSURE_H

#include <stdbool.h>
#include <stdint.h>

#include "kv/kv.h"

/* What the operator is told when it lasts, and again when it ends. */
struct pressure_news {
    uint64_t since_ms; /* 0: it is not so */
    uint64_t again_ms; /* not told before */
    bool told;
};

struct pressure {
    int64_t limit;               /* private, as all below: bytes that may be behind */
    int64_t wal_bytes;           /* after the last transaction */
    uint64_t until_ms;           /* the state machine rests until then; 0: it does not */
    struct pressure_news slow;   /* the disk is */
};

void pressure_init(struct pressure *pressure);

/* For tests: not LIMIT_WAL_BYTES. */
void pressure_set_limit(struct pressure *pressure, int64_t bytes);

/* Once a turn, when no transaction is open. */
void pressure_observe(struct pressure *pressure, const struct kv_wal *wal,
                      uint64_t now_ms);

/* Once a turn, before the state machine does anything: whether it rests. */
bool pressure_turn(struct pressure *pressure, uint64_t now_ms);
uint64_t pressure_deadline_ms(const struct pressure *pressure);

#endif
