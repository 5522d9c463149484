/* Asks the cluster for the facts that the rule of lock_state.h needs, where a command
 * has only the name of a key. Ordinary names cause no request. */
#ifndef KVD_CLI_RELEASE_LOCK_LOOKUP_H
#define KVD_CLI_RELEASE_LOCK_LOOKUP_H

#include "cli/release/lock_state.h"
#include "cli/session.h"

/* Returns in *out what deleting key i of a page without values would damage. */
int lock_lookup_listed(struct client *client, const Etcdserverpb__RangeResponse *page,
                       size_t i, enum lock_state *out, struct err *err);

/* Exported files and nested dumps have lost the leases of their keys. *lease becomes the
 * lease in the key's name if its value, its present state or its history shows a lock's
 * entry, and otherwise 0. Warns if the pair only looks like an etcd client's entry. */
int lock_lookup_exported(struct session *session, struct slice key, struct slice value,
                         int64_t *lease, struct err *err);

#endif
