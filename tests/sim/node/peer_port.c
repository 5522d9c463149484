#include "tests/sim/node/peer_port.h"

#include <inttypes.h>
#include <string.h>

#include "kv/trust/trust.h"
#include "node/node_parts.h"
#include "node/peer/peer_trust.h"
#include "node/pki/endorsement.h"

#define UNUSED_ID 1

/* The trust file can know more than the state, after a crash or in a new member. */
static bool knows_removal(const struct key_ledger *ledger, const struct node *node,
                          const struct sim_key *key)
{
    return endorsement_is_removed(node->trust.peers, key->identity.key_id) ||
           (key->removed.time != 0 &&
            ledger_applied_by(ledger, node) >= key->removed.index);
}

/* The exception of ADR 41: the key's own member, while Raft may need its vote. */
static bool is_still_voter(const struct node *node, const struct sim_key *key,
                           uint64_t id)
{
    const Kvd__V1__ListedKey *listed = kv_trust_key(node->kv, key->identity.key_id);
    struct raftlog_configuration committed = raftlog_committed_configuration(node->log);
    bool is_latest = raftlog_find_member(raftlog_configuration(node->log), id) != NULL;

    if (listed != NULL) {
        return listed->member_id == id && is_latest;
    }
    if (!kv_trust_is_removed(node->kv, key->identity.key_id)) {
        return key->removed_member == id && is_latest &&
               raftlog_find_member(raftlog_configuration(node->log),
                                   node->members.self) != NULL;
    }
    return kv_trust_removed_member(node->kv, key->identity.key_id) == id &&
           (is_latest || raftlog_find_member(&committed, id) != NULL);
}

static void claim(struct key_ledger *ledger, struct node_member *member,
                  const struct sim_key *key, uint64_t id)
{
    const struct peer_trust trust = members_trust(member->node);
    struct net_key shown = {0};

    memcpy(shown.id, key->identity.key_id, KEY_ID_SIZE);
    /* Another generation than the current one: the key has no endorsement. */
    if (peer_trust_holds(&trust, &shown, id, peer_trust_generation(&trust) + 1) &&
        !is_still_voter(member->node, key, id)) {
        ledger_fail(ledger, "%s accepts the removed key of %s as member %016" PRIx64,
                    member->config.name, key->identity.name, id);
    }
}

void peer_port_check(struct key_ledger *ledger, struct node_member *member)
{
    const struct node *node = member->node;

    for (size_t i = 0; node->trust.peers != NULL && i < ledger->n; i++) {
        struct sim_key *key = &ledger->keys[i];
        struct raftlog_configuration committed;

        if (!key->is_member || !key->at_risk || !knows_removal(ledger, node, key)) {
            continue;
        }
        if (key->removed_member == 0) {
            key->removed_member = kv_trust_removed_member(node->kv, key->identity.key_id);
        }
        committed = raftlog_committed_configuration(node->log);
        for (size_t k = 0; k < committed.n; k++) {
            claim(ledger, member, key, committed.members[k].id);
        }
        claim(ledger, member, key, 0); /* a join request */
        claim(ledger, member, key, UNUSED_ID);
    }
}
