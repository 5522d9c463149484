/* A lost lock is a mirrored lock whose lease has ended at the target since the cutover,
 * but not at the source. It can have a holder on each side. */
#ifndef KVD_CLI_MIRROR_LOST_LOCKS_H
#define KVD_CLI_MIRROR_LOST_LOCKS_H

#include "cli/mirror/mirror.h"

/* Sets lost_lock of a lease in LEASE_LOST, or ignored if it has none. On any thread. */
int lost_locks_find(struct mirror *m, struct mirror_lease *lease, struct err *err);

/* Prints the lease's lost lock and the remedy, once. */
void lost_locks_report(struct mirror *m, struct mirror_lease *lease);

#endif
