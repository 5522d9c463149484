/* Clients that store revisions elsewhere, such as fencing tokens and Kubernetes resource
 * versions, rely on them never decreasing. The target is therefore advanced to at least
 * the source's revision before it takes over. */
#ifndef KVD_CLI_MIRROR_LEVEL_H
#define KVD_CLI_MIRROR_LEVEL_H

#include "cli/mirror/mirror.h"

/* A few minutes of writes at most. For a larger gap, create the target with a higher
 * revision. */
#define LEVEL_MAX 2000000

/* Writes OWN_LEVEL repeatedly until the target reaches the source's revision. A gap
 * beyond LEVEL_MAX remains. */
int level_run(struct mirror *m, struct err *err);

#endif
