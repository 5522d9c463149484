/* Clients that store revisions elsewhere, such as fencing tokens and Kubernetes resource
 * versions, rely on them never decreasing. The target is therefore advanced to at least
 * the source's revision before it takes over. */
#ifndef KVD_CLI_MIRROR_ADVANCE_REVISION_H
#define KVD_CLI_MIRROR_ADVANCE_REVISION_H

#include "cli/mirror/mirror.h"

/* Advances the target to the source's revision: in one step if it is kvd, otherwise by
 * writing OWN_ADVANCE repeatedly. If the gap is too large for that, fails permanently
 * without changing the target, unless the options allow a lower revision. */
int advance_to_source(struct mirror *m, struct err *err);

/* Call before creating lock keys that the source created up to this revision. A key's
 * create revision is its fencing token, so it must not be lower at the target. Does
 * nothing if the target cannot be advanced in one step. */
int advance_for_locks(struct mirror *m, int64_t revision, struct err *err);

/* Like advance_to_source, for a lost source, whose last revision is unknown. */
int advance_without_source(struct mirror *m, struct err *err);

#endif
