/* The key <prefix>.hosts/.stopped, which lists the failures that halt a rollout
 * (halt_list.h).
 *
 * A failure names what was new to its host: releases or, if none was, keys. It halts the
 * hosts to which one of these is new as well, until its host removes it or they are
 * switched in one of its layers after its revision. The key has no lease, so a halt
 * outlives its host.
 *
 * The functions return ERR_NETWORK if they should be repeated, or ERR_REFUSED. */
#ifndef KVD_CLI_RELOAD_HALT_MARKER_H
#define KVD_CLI_RELOAD_HALT_MARKER_H

#include "base/err.h"
#include "cli/lib/kvd.h"
#include "cli/reload/halt_list.h"

/* A configuration that a host is offered. */
struct halt_change {
    char *cause; /* as in struct halt_failure */
    int64_t revision;
    struct halt_pointers pointers;
    struct halt_ids inputs[HALT_KINDS];
    struct halt_ids new_inputs[HALT_KINDS]; /* those that the host does not run yet */
};

struct halt_marker {
    struct kvd_client *client;
    const char *key;
    const char *host;
};

/* Records that the change failed on this host. trial: the program failed, not the check.
 */
int halt_marker_add(const struct halt_marker *marker, const struct halt_change *change,
                    bool trial, const char *why, struct err *err);

/* Call when the change has passed the check, which ends this host's refusal of it.
 * Returns ERR_STALE, with the reason, if a failure on another host halts it. A host whose
 * own trial of the change has failed may always try again. */
int halt_marker_admit(const struct halt_marker *marker, const struct halt_change *change,
                      struct err *err);

/* Removes this host's failures that the success of the change has overcome. */
int halt_marker_remove(const struct halt_marker *marker, const struct halt_change *change,
                       struct err *err);

#endif
