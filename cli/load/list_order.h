/* Keys sort as text, so item 10 of a list comes before item 2. This restores the order.
 *
 * A directory is a list if all its names are numbers without leading zeros, the first is
 * 0, and at most half of the items are missing. Other numbers, such as ports and years,
 * stay in key order. */
#ifndef KVD_CLI_LOAD_LIST_ORDER_H
#define KVD_CLI_LOAD_LIST_ORDER_H

#include "base/slice.h"

/* Returns false unless the text is a number that can name an item. */
bool list_index(struct slice text, size_t *out);

/* The keys are sorted, and their first `skip` bytes are one directory. Returns their
 * indexes, with the items of every list at any depth in order. The caller frees them. */
size_t *list_order(const struct slice *keys, size_t n, size_t skip);

#endif
