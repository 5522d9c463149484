/* Distinguishes the record of a --once-per job from a setting with the same name and
 * value. Only a job writes NAME.period while it holds the lock NAME. */
#ifndef KVD_CLI_RELEASE_PERIOD_HISTORY_H
#define KVD_CLI_RELEASE_PERIOD_HISTORY_H

#include "cli/lib/client.h"
#include "cli/release/lock_state.h"

/* Replaces LOCK_STATE_PERIOD with LOCK_STATE_RECORD if the lock was held at the key's
 * mod_revision, and otherwise with LOCK_STATE_NONE. Other states cause no request.
 *
 * If that revision is compacted or unreadable, the key counts as a setting, as it did in
 * 0.7.0, and a warning names it once. Call this only for a key that is about to change.
 */
int period_history_resolve(struct client *client, struct slice key, int64_t mod_revision,
                           enum lock_state *state, struct err *err);

#endif
