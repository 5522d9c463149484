/* The encoded events that a watch has read from the history.
 *
 * One revision can be very large, so its events are kept in shared blocks, which a
 * response takes over without a copy. Allocating a block can fail. */
#ifndef KVD_KV_WATCH_WATCH_BLOCKS_H
#define KVD_KV_WATCH_WATCH_BLOCKS_H

#include <stddef.h>
#include <stdint.h>

#include "base/shared.h"

/* Initially zeroed. All fields are private. */
struct watch_blocks {
    struct piece *items; /* the used part of each block */
    size_t n;
    size_t n_taken;
    size_t bytes;
    size_t room; /* left in the last block */
};

/* Returns room for the next len bytes, or NULL if there is no memory. */
uint8_t *watch_blocks_add(struct watch_blocks *blocks, size_t len);

/* Removes up to max bytes from the front. The caller drops the piece. After this, nothing
 * may be added until the blocks are closed. */
struct piece watch_blocks_take(struct watch_blocks *blocks, size_t max);

/* The blocks are empty and usable afterward. */
void watch_blocks_close(struct watch_blocks *blocks);

#endif
