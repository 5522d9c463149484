/* Checks the premise of --force-new-cluster, and of a restore that omits most members:
 * that the cluster has lost its quorum.
 *
 * Each other voter gets a join request, which changes nothing and is answered with the
 * voter's cluster and member ID even when it is rejected. A voter that cannot be reached
 * in time counts as lost, so a network partition passes the check. */
#ifndef KVD_NODE_MEMBERSHIP_QUORUM_PROBE_H
#define KVD_NODE_MEMBERSHIP_QUORUM_PROBE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/err.h"
#include "node/config/config.h"
#include "node/peer/membership.h"
#include "node/pki/trust_view.h"

/* In err.cause: a restart could succeed while the quorum is only briefly down. */
#define QUORUM_PROBE_CAUSE_FINAL (1 << 29)

struct quorum_probe;

/* Starts connecting. The arguments must outlive the probe and stay unchanged. */
struct quorum_probe *quorum_probe_new(struct env *env, const struct config *config,
                                      const struct membership *members,
                                      const struct trust_view *view);

/* Likewise for the first start of restored data. Returns NULL if there is nobody to ask
 * (omitted_members.h). */
struct quorum_probe *quorum_probe_for_restore(struct env *env,
                                              const struct config *config,
                                              const struct membership *members,
                                              const struct trust_view *view);

/* Returns true once every request has been answered, has failed or has timed out. */
bool quorum_probe_continue(struct quorum_probe *probe, uint64_t now_ms);

/* Returns ERR_REFUSED if the voters that answered form a quorum with this member, or
 * without it under another cluster ID. */
int quorum_probe_result(const struct quorum_probe *probe, struct err *err);

void quorum_probe_free(struct quorum_probe *probe);

#endif
