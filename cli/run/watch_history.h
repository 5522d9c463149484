/* Checks that the position in a watch's state file belongs to the cluster's history
 * (docs/adr/0029-timelines.md). */
#ifndef KVD_CLI_RUN_WATCH_HISTORY_H
#define KVD_CLI_RUN_WATCH_HISTORY_H

#include "api/timeline.h"
#include "cli/lib/client.h"
#include "cli/run/watch_state.h"

/* Moves the state's anchor to the present if the cluster continues the state's history.
 * Returns ERR_STALE if it does not, or the error of a request. key is a watched key.
 * timelines receives the cluster's list. */
int watch_history_confirm(struct watch_state *state, struct client *client,
                          ProtobufCBinaryData key, struct timelines *timelines,
                          struct err *err);

#endif
