/* The member list: members in the replicated state, plus those still in the Raft
 * configuration, which follows the state. Peer connections and per-member data follow
 * both.
 *
 * Before CLUSTER_VERSION_5 the state omits unstarted members and membership is fixed, so
 * the list is the one that this member started with. */
#ifndef KVD_NODE_MEMBERSHIP_MEMBERS_H
#define KVD_NODE_MEMBERSHIP_MEMBERS_H

#include <stdbool.h>
#include <stdint.h>

#include "node/peer/peer_trust.h"
#include "node/peer/roster.h"
#include "peer.pb-c.h"
#include "raftlog/raftlog.h"

struct node;

/* An unlisted member is one that a handshake or a peer's list named, but that the member
 * list lacked (see members_meet). It is kept until the state lists it or it is dismissed.
 * It enters the member list only while there is no leader, and then stays there.
 *
 *   From      Event                                                       To
 *   any       a new unlisted member is met                                WAITING
 *   any       the list is rebuilt, and lacks an unlisted member           WAITING
 *   any       the list is rebuilt, and has all unlisted members           SETTLED
 *   WAITING   there is no leader: all that fit are added to the list      SETTLED
 *
 * Invariants, checked after each transition:
 * - An unlisted member is a learner, so it never counts toward a quorum.
 * - In SETTLED, the member list has every unlisted member, or is full. */
enum unlisted_state {
    UNLISTED_SETTLED,
    UNLISTED_WAITING,
};

struct members_view {
    bool dismissed;      /* this member's removal from the configuration is committed */
    uint64_t seen;       /* private from here on; last kv_members_changes */
    uint64_t seen_index; /* configuration index then; UINT64_MAX during an install */
    struct membership unlisted;
    enum unlisted_state unlisted_state;
    struct roster roster;
};

/* Called after the state was loaded or replaced. */
void members_begin(struct node *node);

/* Call once per loop iteration. */
void members_turn(struct node *node, uint64_t now_ms);

/* Handles a member that the local state does not list, whether it or a peer reported it.
 * Without a leader the state may be stale: all members that it lists may have left, or
 * may not know this member's address. The unknown member's messages are then accepted
 * until the state catches up. The same holds for a member that only an uncommitted
 * configuration lacks, because it may be the leader. Neither counts toward a quorum.
 *
 * For a known member, the reported URLs are tried in addition to the listed ones. So a
 * member that reaches any up-to-date peer finds the leader, wherever either has moved. */
void members_meet(struct node *node, uint64_t id, char *const *urls, size_t n_urls);
void members_receive_list(struct node *node, const Kvd__Peer__Members *frame);

/* Sends the member list to a peer that has just connected. */
void members_send_list(struct node *node, uint64_t to);

void members_end(struct members_view *view);

/* Whether the member's removal from the Raft configuration is committed, so that it can
 * be told to stop. Until then its vote may be needed. */
bool members_dismissed(const struct node *node, uint64_t id);

/* For checking the keys of peers. It accepts a removed member's key, for that member's ID
 * only, until the removal from the Raft configuration is committed. */
struct peer_trust members_trust(struct node *node);

/* Records that this member was removed from the cluster, and stops it. */
void members_leave(struct node *node);

/* Derives a new member's ID from its URLs and the current second, as etcd does.
 * Previously used IDs are skipped, so a retry fails on the duplicate URLs and a removed
 * member can be added again. */
uint64_t members_new_id(const struct node *node, const struct config_urls *urls);

/* Returns the voters with which a new Raft log begins, or 0 if the members are no longer
 * those that founded the cluster. */
size_t members_founders(const struct membership *members,
                        struct raftlog_voter out[LIMIT_MEMBERS]);

#endif
