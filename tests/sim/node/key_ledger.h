/* Every key of a simulated managed cluster, and what acknowledged requests promise about
 * it. The promises come from responses alone, never from a member's state:
 *
 *   - A key whose enrollment was acknowledged is listed, and never locked out, until
 *     somebody requests its removal.
 *   - A request that is sent after a key's removal was acknowledged does not succeed,
 *     unless a member may answer it without a quorum. */
#ifndef KVD_SIM_NODE_KEY_LEDGER_H
#define KVD_SIM_NODE_KEY_LEDGER_H

#include "node/pki/cert.h"
#include "tests/sim/node/node_cluster.h"
#include "tests/sim/world/sim_net.h"
#include "trust.pb-c.h"

#define LEDGER_KEYS_MAX 128
#define LEDGER_USER     "root" /* of all users' keys */

/* When a response arrived, and the highest index that was applied by then. */
struct key_event {
    uint64_t time; /* 0: none has */
    uint64_t index;
};

struct sim_key {
    struct cert *cert; /* only carries the key */
    bool is_member;
    struct sim_key *owner; /* of an administrator's key: the member's; otherwise NULL */
    uint32_t machine;      /* of a member's key */
    struct sim_identity identity; /* a member's changes as its TLS does */
    uint8_t issuer_id[KEY_ID_SIZE];
    uint64_t generation; /* of the authority that came with a user's certificate */
    struct key_event listed;
    struct key_event removed;
    uint64_t removed_member; /* its member at the removal, once a state has shown that */
    bool at_risk; /* its removal was requested, or a recovery may have lost it */
};

struct key_ledger {
    struct node_cluster *cluster; /* violations are reported in its failure */
    struct sim_key keys[LEDGER_KEYS_MAX];
    size_t n;
    uint64_t applied; /* the highest index that any member has applied */
    /* After a recovery: the former cluster, and the last index known to be shared. */
    uint64_t former_cluster_id;
    uint64_t shared_index;
};

/* False once there is room only for the keys of members that must still join. */
bool ledger_has_room(const struct key_ledger *ledger);
struct sim_key *ledger_new_user(struct key_ledger *ledger, struct sim_key *owner);
struct sim_key *ledger_new_member(struct key_ledger *ledger, uint32_t machine);
struct sim_key *ledger_find(struct key_ledger *ledger, ProtobufCBinaryData id);
void ledger_close(struct key_ledger *ledger);

/* ---- requests and responses ---- */

void ledger_listed(struct key_ledger *ledger, struct sim_key *key);
void ledger_removed(struct key_ledger *ledger, struct sim_key *key);

/* Gives a user's key a certificate and CAs, unless it has newer ones, as kvctl does. */
void ledger_install(struct key_ledger *ledger, struct sim_key *key,
                    const Kvd__V1__EnrollResponse *response);

/* The removal of the member on this machine is requested. */
void ledger_endanger_machine(struct key_ledger *ledger, uint32_t machine);

/* The members that had joined on this machine before that time are gone. */
void ledger_vacate_machine(struct key_ledger *ledger, uint32_t machine, uint64_t time);

/* A recovery keeps this member, and perhaps no entry that it has not applied. */
void ledger_rewind(struct key_ledger *ledger, const struct node_member *survivor);

/* How much of the ledger's history a member has applied. A member of the former cluster
 * has other entries at the later indexes. */
uint64_t ledger_applied_by(const struct key_ledger *ledger, const struct node *node);

/* ---- checks; `sent` is the time of the request ---- */

bool ledger_must_work(const struct sim_key *key, uint64_t sent);
bool ledger_must_fail(const struct sim_key *key, uint64_t sent);

/* The outcome of a request that needs a quorum, or any refusal. */
void ledger_check_outcome(struct key_ledger *ledger, const struct sim_key *key,
                          uint64_t sent, const char *request, int code, const char *text);
void ledger_check_list(struct key_ledger *ledger, uint64_t sent,
                       const Kvd__V1__ListTrustResponse *list);

/* Every listed key must get through TLS to every listed member that runs. Call it
 * whenever an identity changes. */
void ledger_check_handshakes(struct key_ledger *ledger);

__attribute__((format(printf, 2, 3))) void ledger_fail(struct key_ledger *ledger,
                                                       const char *format, ...);

#endif
