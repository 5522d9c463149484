/* Blocks come from and return to per-size free lists; a word before each block records
 * its size class. An allocation failure returns NULL to nghttp2. Cached blocks are
 * poisoned for AddressSanitizer. */
#include "wire/reuse.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/sanitizer.h"

#define STEP     64 /* bytes from one size to the next */
#define KEPT_MAX 16 /* one call takes seven */

struct reuse_block {
    union {
        size_t size;              /* in steps, while it is in use; 0: larger */
        struct reuse_block *next; /* while it is kept */
    };
    _Alignas(16) uint8_t bytes[];
};

static struct reuse_block *block_of(void *bytes)
{
    return (struct reuse_block *)((uint8_t *)bytes - sizeof(struct reuse_block));
}

static void *take(size_t size, void *owner)
{
    struct reuse *reuse = owner;
    size_t steps = size <= (REUSE_SIZES - 1) * STEP ? (size + STEP - 1) / STEP : 0;
    struct reuse_block *block = reuse->kept[steps];

    if (size > SIZE_MAX / 2) {
        return NULL;
    }
    if (block != NULL) {
        reuse->kept[steps] = block->next;
        reuse->n_kept--;
        ASAN_UNPOISON_MEMORY_REGION(block->bytes, steps * STEP);
    } else {
        block = malloc(sizeof(*block) + (steps > 0 ? steps * STEP : size));
        if (block == NULL) {
            return NULL;
        }
    }
    block->size = steps;
    return block->bytes;
}

static void give(void *bytes, void *owner)
{
    struct reuse *reuse = owner;
    struct reuse_block *block = bytes != NULL ? block_of(bytes) : NULL;
    size_t steps;

    if (block == NULL || block->size == 0 || reuse->n_kept == KEPT_MAX) {
        free(block);
        return;
    }
    steps = block->size;
    block->next = reuse->kept[steps];
    reuse->kept[steps] = block;
    reuse->n_kept++;
    ASAN_POISON_MEMORY_REGION(block->bytes, steps * STEP);
}

static void *take_zeros(size_t n, size_t size, void *owner)
{
    void *bytes = size == 0 || n <= SIZE_MAX / size ? take(n * size, owner) : NULL;

    return bytes != NULL ? memset(bytes, 0, n * size) : NULL;
}

static void *resize(void *bytes, size_t size, void *owner)
{
    struct reuse_block *block = bytes != NULL ? block_of(bytes) : NULL;
    size_t held = block != NULL ? block->size * STEP : 0;
    void *moved;

    if (held >= size && held > 0) {
        return bytes;
    }
    if (block != NULL && held == 0 && size <= SIZE_MAX / 2) {
        block = realloc(block, sizeof(*block) + size);
        return block != NULL ? block->bytes : NULL;
    }
    moved = take(size, owner);
    if (moved != NULL && held > 0) {
        memcpy(moved, bytes, held);
        give(bytes, owner);
    }
    return moved;
}

nghttp2_mem reuse_memory(struct reuse *reuse)
{
    return (nghttp2_mem){reuse, take, give, take_zeros, resize};
}

void reuse_close(struct reuse *reuse)
{
    for (size_t i = 0; i < REUSE_SIZES; i++) {
        while (reuse->kept[i] != NULL) {
            struct reuse_block *block = reuse->kept[i];

            reuse->kept[i] = block->next;
            free(block);
        }
    }
    *reuse = (struct reuse){0};
}
