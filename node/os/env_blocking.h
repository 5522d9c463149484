/* An environment for offline commands: no event loop and no network. A submitted job runs
 * and completes before env_submit returns. */
#ifndef KVD_NODE_OS_ENV_BLOCKING_H
#define KVD_NODE_OS_ENV_BLOCKING_H

#include "base/env.h"

void env_blocking_init(struct env *env);

#endif
