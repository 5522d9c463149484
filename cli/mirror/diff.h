/* Iterates over both sides in key order, each at a fixed revision, pairing their keys. */
#ifndef KVD_CLI_MIRROR_DIFF_H
#define KVD_CLI_MIRROR_DIFF_H

#include "cli/mirror/side.h"

/* Called for each key; from or to is NULL if that side lacks it. Both are valid only
 * during the call. */
typedef int (*diff_cb)(void *owner, const Mvccpb__KeyValue *from,
                       const Mvccpb__KeyValue *to, struct err *err);

/* Revision 0 means current. Returns SIDE_COMPACTED if either revision was compacted. A
 * nonzero result from cb stops the iteration. */
int diff_run(struct side *from, int64_t from_revision, struct side *to,
             int64_t to_revision, diff_cb cb, void *owner, struct err *err);

/* Iterates over the current keys of one side, as if the other had none. */
int diff_scan(struct side *from, diff_cb cb, void *owner, struct err *err);

/* Compares value and lease. */
bool diff_is_equal(const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *to);

#endif
