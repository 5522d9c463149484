/* The writes of kvctl mv. A source is deleted only in the transaction that gives its
 * current value to its target, so neither a crash nor a concurrent write loses a value.
 */
#ifndef KVD_CLI_CMD_TRANSFER_MOVE_H
#define KVD_CLI_CMD_TRANSFER_MOVE_H

#include "cli/cmd/transfer.h"

/* Returns by how many bytes the move of a key to this target is larger than a put. */
size_t transfer_move_envelope(const struct transfer *transfer, struct slice target,
                              size_t value_len);

/* Moves the keys that the source had at transfer->revision, and counts them in
 * transfer->done. Returns ERR_CONFLICT if the source has keys to move afterward. */
int transfer_move(struct transfer *transfer, struct err *err);

#endif
