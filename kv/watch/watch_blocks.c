#include "kv/watch/watch_blocks.h"

#include <stdbool.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/minmax.h"

#define FIRST_BLOCK (16 * KIB)
#define LARGE_BLOCK                                                                      \
    (4 * MIB) /* goes back to the system when freed: node/os/heap_trim.c */

/* Blocks double in size. Each is a multiple of len, so that equal events fill it. */
static bool add_block(struct watch_blocks *blocks, size_t len)
{
    size_t least = u64_max(FIRST_BLOCK, u64_min(blocks->bytes, LARGE_BLOCK));
    size_t size = (least + len - 1) / len * len;
    struct shared *block = malloc(sizeof(*block) + size);

    if (block == NULL) {
        return false;
    }
    block->holds = 1;
    blocks->items = array_grow_pow2(blocks->items, blocks->n, sizeof(blocks->items[0]));
    blocks->items[blocks->n++] = (struct piece){slice_of(block + 1, 0), block};
    blocks->room = size;
    return true;
}

uint8_t *watch_blocks_add(struct watch_blocks *blocks, size_t len)
{
    struct slice *used;

    CHECK(len > 0);
    if (len > blocks->room && !add_block(blocks, len)) {
        return NULL;
    }
    used = &blocks->items[blocks->n - 1].bytes;
    used->len += len;
    blocks->room -= len;
    blocks->bytes += len;
    return (uint8_t *)used->ptr + used->len - len;
}

struct piece watch_blocks_take(struct watch_blocks *blocks, size_t max)
{
    struct piece *first;
    struct piece taken;

    CHECK(blocks->n_taken < blocks->n);
    first = &blocks->items[blocks->n_taken];
    taken = *first;
    if (max >= first->bytes.len) {
        blocks->n_taken++;
        return taken;
    }
    shared_hold(taken.shared);
    taken.bytes.len = max;
    first->bytes = slice_of(first->bytes.ptr + max, first->bytes.len - max);
    return taken;
}

void watch_blocks_close(struct watch_blocks *blocks)
{
    for (size_t i = blocks->n_taken; i < blocks->n; i++) {
        shared_drop(blocks->items[i].shared);
    }
    free(blocks->items);
    *blocks = (struct watch_blocks){0};
}
