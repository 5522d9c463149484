/* Keys have no types, so kvctl dump cannot return everything that a document expressed.
 */
#ifndef KVD_CLI_LOAD_LOSSES_H
#define KVD_CLI_LOAD_LOSSES_H

#include "cli/load/pairs.h"

/* The bits of load_pair.losses. The loss of a mapping or list is in its first pair. */
enum load_loss {
    LOSS_STRING = 1 << 0,
    LOSS_TYPE = 1 << 1,
    LOSS_NULL = 1 << 2,
    LOSS_EMPTY = 1 << 3,
    LOSS_GAP = 1 << 4,
    LOSS_NUMBERED = 1 << 5,
    LOSS_NAME_TYPE = 1 << 6,
    LOSS_TOP_LIST = 1 << 7,
    LOSS_FOLDER = 1 << 8,
    LOSS_HIDDEN_IN_NAME = 1 << 9, /* these two are lost on the reader of the file */
    LOSS_HIDDEN_IN_VALUE = 1 << 10,
};

/* Prints one warning for each kind of loss, with its first key and the count. */
void losses_warn(struct load_pairs *pairs);

#endif
