/* Applies changes to the target in as few transactions as its limits allow. */
#ifndef KVD_CLI_MIRROR_APPLY_H
#define KVD_CLI_MIRROR_APPLY_H

#include "cli/mirror/mirror.h"

/* Writes the batch and the new position in one transaction. If that exceeds the target's
 * limits, uses several, during which the state is MARK_AHEAD. */
int apply_revisions(struct mirror *m, struct batch *batch, int64_t revision,
                    struct err *err);

/* Writes changes without a position. Thread-safe. */
int apply_changes(struct mirror *m, const struct change *changes, size_t n,
                  struct err *err);

#endif
