/* The key <prefix>.hosts/.stopped, which lists the failures that halt a rollout:
 *
 *     {"switches":CAUSE,"host":"web-2","failures":[
 *      {"host":"web-2","why":"...","trial":true,"cause":CAUSE,
 *       "revision":35,"pointers":{ID:34},"releases":[ID]}]}
 *
 * A failure names what was new to its host: "releases" or, if none was, "keys". It halts
 * the hosts to which one of these is new as well, until its host removes it or they are
 * switched in one of its layers after its revision. "pointers" has the last switch of
 * each layer, whichever pointer the host follows. The key has no lease, so a halt
 * outlives its host. With "until":REVISION, a failure halts only changes that were read
 * before that revision.
 *
 * If some of the new releases have already failed without the others, the others are
 * listed in "spared" instead, and halt no host. They stay there when the failed releases
 * are replaced by ones that fail too.
 *
 * kvctl 0.5.0 reads and writes only the first two members, and is halted if CAUSE equals
 * its own. They repeat the latest failure.
 *
 * A change is
 *
 *     {"cause":CAUSE,"revision":35,"pointers":{ID:34},
 *      "releases":{ID:NEW},"keys":{ID:NEW}}
 *
 * where NEW says that the host does not run this input yet. The functions return
 * ERR_NETWORK if they should be repeated, or ERR_REFUSED. */
#ifndef KVD_CLI_RELOAD_HALT_MARKER_H
#define KVD_CLI_RELOAD_HALT_MARKER_H

#include <jansson.h>

#include "base/err.h"
#include "cli/lib/kvd.h"

struct halt_marker {
    struct kvd_client *client;
    const char *key;
    const char *host;
};

/* Records that the change failed on this host. trial: the program failed, not the check.
 */
int halt_marker_add(const struct halt_marker *marker, json_t *change, bool trial,
                    const char *why, struct err *err);

/* Call when the change has passed the check, which ends this host's refusal of it.
 * Returns ERR_STALE, with the reason, if a failure on another host halts it. A host whose
 * own trial of the change has failed may always try again. */
int halt_marker_admit(const struct halt_marker *marker, json_t *change, struct err *err);

/* Removes this host's failures that the success of the change has overcome. */
int halt_marker_remove(const struct halt_marker *marker, json_t *change, struct err *err);

#endif
