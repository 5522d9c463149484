/* The stages of a cutover: how a command may move between them, and what the mirror does
 * in each. tests/model/cutover.pml checks the protocol.
 *
 *     NONE <--> LEASES <--> FROZEN <--> DONE
 *
 * A failover skips FROZEN, and an undo skips LEASES. */
#ifndef KVD_CLI_MIRROR_STAGES_H
#define KVD_CLI_MIRROR_STAGES_H

#include "cli/mirror/mark.h"

struct stage_duties {
    bool writes_keys;   /* the mirror may copy, park and return keys */
    bool closes_target; /* --standby takes effect; later, the target opens at any time */
    bool own_ttl;       /* leases get their original TTL instead of the extended one */
};

struct stage_duties stage_duties(enum cutover_stage stage);

bool stage_may_move(enum cutover_stage from, enum cutover_stage to);

/* Aborts unless the move is allowed, or if it would open a target with parked keys. */
void stage_move(struct cutover *cutover, enum cutover_stage to, const struct mark *mark);

#endif
