/* The members: those that the state names, and those that still take part in consensus,
 * which follows the state. Links, and all that is kept by member, follow both.
 *
 * Before CLUSTER_VERSION_5 the state does not know who has not started yet, and nobody
 * comes or goes: then the members are those with which this one began. */
#ifndef KVD_NODE_MEMBERS_H
#define KVD_NODE_MEMBERS_H

#include <stdbool.h>
#include <stdint.h>

#include "node/peer/roster.h"
#include "peer.pb-c.h"

struct node;

struct members_view {
    bool dismissed;      /* this member's removal from the configuration is committed */
    uint64_t seen;       /* private, as all below: kv_members_changes of the last look */
    uint64_t seen_index; /* of the configuration, then */
    struct membership met;
    bool has_met; /* somebody since the last look */
    struct roster roster;
};

/* The state was read, or replaced by another one. */
void members_begin(struct node *node);

/* Once a turn. */
void members_turn(struct node *node, uint64_t now_ms);

/* Somebody says of himself, or another member says of him, that he is a member, and the
 * state does not know him. While no leader is heard the state may be old, and all that it
 * knows may have left, or not know where this member is by now: then he is listened to
 * until the state tells who he is. He counts for no majority. */
void members_meet(struct node *node, uint64_t id, char *const *urls, size_t n_urls);
void members_heard(struct node *node, const Kvd__Peer__Members *told);

/* The other one, who has just come, is told who the members are. */
void members_tell(struct node *node, uint64_t to);

void members_end(struct members_view *following);

/* That one was removed, and consensus goes on without it, which cannot be taken back: it
 * may be told to end. Before that its vote may be needed. */
bool members_dismissed(const struct node *node, uint64_t id);

/* This member was removed from the cluster: it notes that and stops. */
void members_leave(struct node *node);

/* For a new member, as etcd makes it, of the URLs and the second. One that was ever used
 * is passed over, so that a retry is told of the URLs, and a removed member can come
 * anew. */
uint64_t members_new_id(const struct node *node, const struct config_urls *urls);

#endif
