/* kvd bootstrap: the one-time step that lets a member create a new cluster.
 *
 * A member that always runs with --rejoin never creates a cluster, because an empty data
 * directory may be a lost one. This command writes an initial member's identity to the
 * directory and exits. The permission to create the cluster is thus stored on the volume
 * and is lost with it (ADR 36). */
#ifndef KVD_NODE_OFFLINE_BOOTSTRAP_H
#define KVD_NODE_OFFLINE_BOOTSTRAP_H

#include "node/config/config.h"

/* Prints the result and returns the exit code. Changes nothing if the data directory
 * holds data or a member in --initial-cluster responds. Listens on no port, so it can run
 * beside a kvd that waits to join. */
int bootstrap_run(const struct config *config);

#endif
