/* Selects the files for an online restore. Only backups of the running cluster's own
 * history count, although --backup-dir can hold those of other clusters and of histories
 * that a restore or a rollback abandoned. */
#ifndef KVD_NODE_BACKUP_REPLAY_PLAN_H
#define KVD_NODE_BACKUP_REPLAY_PLAN_H

#include "node/backup/backup_plan.h"
#include "node/backup/replay_link.h"

/* Waits a few seconds if the archive has yet to reach the goal. Returns ERR_NOT_FOUND,
 * with the restorable spans, if the files do not cover it; ERR_INVALID if the time is
 * ambiguous; or ERR_IO. */
int replay_plan_make(struct backup_plan *out, const struct replay_setup *setup,
                     const struct backup_goal *goal, struct err *err);

#endif
