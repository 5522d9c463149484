/* A scenario of `sim holders`: renewals that must be refused in a stall of all disks. */
#ifndef KVD_SIM_NODE_REFUSED_RENEWALS_H
#define KVD_SIM_NODE_REFUSED_RENEWALS_H

#include "tests/sim/node/holder_faults.h"

/* Revokes one lease, closes another, and withdraws a user's permission for a third, just
 * before the disks stall. No member may then renew them, whether or not it has applied
 * those changes. One that has applied them must say so within a second. */
void refused_renewals_strike(struct holder_scene *scene);

#endif
