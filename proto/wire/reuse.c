/* Blocks come from and return to per-size free lists; a word before each block records
 * its size class. An allocation failure returns NULL to nghttp2. Cached blocks are
 * poisoned for AddressSanitizer. */
#include "wire/reuse.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/sanitizer.h"

#define STEP     64 /* bytes between size classes */
#define KEPT_MAX 16 /* one call uses seven */

struct reuse_block {
    union {
        size_t size;              /* size class while in use; 0: larger */
        struct reuse_block *next; /* while cached */
    };
    _Alignas(16) uint8_t bytes[];
};

static struct reuse_block *block_of(void *bytes)
{
    return (struct reuse_block *)((uint8_t *)bytes - sizeof(struct reuse_block));
}

static void *reuse_malloc(size_t size, void *owner)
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

static void reuse_free(void *bytes, void *owner)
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

static void *reuse_calloc(size_t n, size_t size, void *owner)
{
    void *bytes =
        size == 0 || n <= SIZE_MAX / size ? reuse_malloc(n * size, owner) : NULL;

    return bytes != NULL ? memset(bytes, 0, n * size) : NULL;
}

static void *reuse_realloc(void *bytes, size_t size, void *owner)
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
    moved = reuse_malloc(size, owner);
    if (moved != NULL && held > 0) {
        memcpy(moved, bytes, held);
        reuse_free(bytes, owner);
    }
    return moved;
}

nghttp2_mem reuse_memory(struct reuse *reuse)
{
    return (nghttp2_mem){reuse, reuse_malloc, reuse_free, reuse_calloc, reuse_realloc};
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
