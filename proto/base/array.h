/* Growth of heap arrays that are filled one item at a time. An array starts as NULL and
 * is released with free(). Both functions return the array, which may have moved. */
#ifndef KVD_BASE_ARRAY_H
#define KVD_BASE_ARRAY_H

#include <stddef.h>
#include <stdint.h>

#include "base/check.h"
#include "base/mem.h"

#define ARRAY_FIRST_CAPACITY 16

/* Makes room for items[n], where n is at most *capacity. */
static inline void *array_grow(void *items, size_t n, size_t *capacity, size_t item_size)
{
    if (n < *capacity) {
        return items;
    }
    CHECK(n == *capacity);
    CHECK(n <= SIZE_MAX / 2 / item_size);
    *capacity = n > 0 ? 2 * n : ARRAY_FIRST_CAPACITY;
    return mem_grow(items, *capacity * item_size);
}

/* Makes room for items[n] in an array that stores no capacity: the array doubles whenever
 * n is a power of two. Call it before adding each item. */
static inline void *array_grow_pow2(void *items, size_t n, size_t item_size)
{
    if ((n & (n - 1)) != 0) {
        return items;
    }
    CHECK(n <= SIZE_MAX / 2 / item_size);
    return mem_grow(items, (n > 0 ? 2 * n : 1) * item_size);
}

#endif
