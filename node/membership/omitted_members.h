/* Finds the members that a restore has left out. A managed member keeps its CA and users
 * when its data is restored, so beside their quorum it would take that cluster's clients.
 */
#ifndef KVD_NODE_MEMBERSHIP_OMITTED_MEMBERS_H
#define KVD_NODE_MEMBERSHIP_OMITTED_MEMBERS_H

#include <stdbool.h>

#include "base/env.h"
#include "node/peer/membership.h"
#include "node/pki/trust_view.h"

/* Returns true if `dir` has restored data that has never started, and its `members` omit
 * a majority of those in the trust file. `out` then lists all of the latter, with URLs
 * only for the omitted ones, and has the restored cluster's ID. Otherwise it is empty. */
bool omitted_members_find(struct membership *out, const struct membership *members,
                          const struct trust_view *view, struct disk *disk,
                          const char *dir);

#endif
