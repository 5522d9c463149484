/* Asks the cluster for the facts that the rule of lock_state.h needs, where a command
 * has only the name of a key. Ordinary names cause no request. The first name that needs
 * one causes all such keys to be read, by range. */
#ifndef KVD_CLI_RELEASE_LOCK_LOOKUP_H
#define KVD_CLI_RELEASE_LOCK_LOOKUP_H

#include "cli/release/lock_state.h"
#include "cli/session.h"

/* Set `client` and zero the rest, which is private. */
struct lock_lookup {
    struct client *client;
    struct stored_key *keys;
    size_t n, room;
    bool is_read;
};

void lock_lookup_close(struct lock_lookup *lookup);

/* Returns in *out what deleting key i of a page without values would damage. Each page
 * needs its own lookup. */
int lock_lookup_listed(struct lock_lookup *lookup,
                       const Etcdserverpb__RangeResponse *page, size_t i,
                       enum lock_state *out, struct err *err);

/* Add all keys, in ascending order, before lock_lookup_exported. They are borrowed. */
void lock_lookup_add(struct lock_lookup *lookup, struct slice key);

/* Exported files and nested dumps have lost the leases of their keys. *lease becomes the
 * lease in the key's name if its value, its present state or its history shows a lock's
 * entry, and otherwise 0. A pair that only looks like an etcd client's entry is added to
 * look_alikes, for lock_lookup_warn. */
int lock_lookup_exported(struct lock_lookup *lookup, struct slice key, struct slice value,
                         int64_t *lease, struct lock_skips *look_alikes, struct err *err);
void lock_lookup_warn(const struct lock_skips *look_alikes);

#endif
