/* Checks what the clients of node_client.h saw against the store's own changes. */
#ifndef KVD_SIM_NODE_NODE_HISTORY_H
#define KVD_SIM_NODE_NODE_HISTORY_H

#include "base/err.h"
#include "tests/checkers/chronicle.h"
#include "tests/checkers/linear.h"

/* 0 if the history fits the order of revisions, and is linearizable. No client has
 * written more than last_value. Adds the writes that never happened to n_unknown. */
int node_history_check(struct history *history, const struct chronicle *chronicle,
                       uint64_t last_value, uint64_t *n_unknown, struct err *err);

#endif
