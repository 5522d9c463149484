/* Decides whether a learner is ready for promotion, which only the leader knows. */
#ifndef KVD_NODE_PROPOSE_PROMOTION_H
#define KVD_NODE_PROPOSE_PROMOTION_H

#include <stdbool.h>

#include "command.pb-c.h"
#include "kv/kv.h"
#include "raftlog/raftlog.h"

#define PROMOTION_LAG_MAX 1000 /* entries that a new voter may lack */

/* False for a command that promotes a learner which does not respond, or lacks a tenth of
 * the log (as in etcd) or PROMOTION_LAG_MAX entries. Other errors are reported when the
 * command is applied. Called on the leader. */
bool promotion_is_due(const struct kv *kv, const struct raftlog *log,
                      const Kvd__Command__Command *command);

#endif
