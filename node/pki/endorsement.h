/* Endorsements let a member that lags accept the key of a newer member. The member that
 * admits a new one signs its key ID, and passes on its own chain with that link appended
 * (docs/adr/0041-managed-trust.md). No I/O. */
#ifndef KVD_NODE_PKI_ENDORSEMENT_H
#define KVD_NODE_PKI_ENDORSEMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "node/pki/trust_view.h"

/* A longer chain loses its oldest links, so that it fits into a handshake. */
#define ENDORSEMENTS_MAX 48

/* The member that is listed with this key, or NULL. */
const Kvd__V1__TrustedMember *endorsement_find_listed(const Kvd__V1__PeerTrust *peers,
                                                      const uint8_t *key_id);
bool endorsement_is_removed(const Kvd__V1__PeerTrust *peers, const uint8_t *key_id);

/* Returns the length of the chain for key_id, in the arena, or 0 if signing fails or the
 * member's own key is not listed. Call it only for a key that the applied state lists as
 * a member's: only such a key is certain to be recorded as removed later. */
size_t endorsement_extend(const struct trust_view *view, const uint8_t *key_id,
                          struct arena *arena, Kvd__V1__Endorsement ***out);

/* Whether the chain, which is untrusted input, leads from a listed member's key to key_id
 * without a removed key. */
bool endorsement_verify(const Kvd__V1__PeerTrust *peers, const uint8_t *key_id,
                        Kvd__V1__Endorsement *const *chain, size_t n);

#endif
