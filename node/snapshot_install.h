/* Sends snapshots to other members, and installs one when this member's database is lost,
 * damaged, or too far behind the other members' Raft logs. */
#ifndef KVD_NODE_SNAPSHOT_INSTALL_H
#define KVD_NODE_SNAPSHOT_INSTALL_H

#include <stdbool.h>
#include <stdint.h>

#include "kv/kv.h"
#include "node/datadir/discard.h"
#include "node/peer/peer_handshake.h"
#include "node/snapshot/snapshot_receive.h"
#include "node/snapshot/snapshot_send.h"
#include "node/snapshot/snapshot_source.h"

struct node;

struct snapshot_install {
    struct hello_self self; /* private from here on */
    struct discards discards;
    struct snapshot_source copy;
    struct snapshot_send server;
    struct snapshot_receive fetch;
};

/* state holds the options with which the live database was opened. */
void snapshot_install_init(struct snapshot_install *snapshot_install, struct node *node,
                           const struct kv_options *state);

/* Accepts a connection on which a member requests a snapshot. */
void snapshot_install_accept(struct snapshot_install *snapshot_install, uint64_t member,
                             struct stream *stream, struct slice more);

/* Whether this member needs a snapshot. */
bool snapshot_install_needed(const struct node *node);

/* Whether the database is damaged and being replaced, so that nothing may be applied to
 * it. */
bool snapshot_install_repairs(const struct node *node);

/* Advances the transfers. Call once per loop iteration. */
void snapshot_install_continue(struct node *node, uint64_t now_ms);

/* Call with no open batch. Starts a snapshot for other members, or switches to a received
 * one. */
void snapshot_install_quiet(struct node *node, uint64_t now_ms);

/* Called once the member serves from its own database; a saved damaged one may then be
 * deleted. */
void snapshot_install_settled(struct node *node);

/* Describes the snapshot or repair in progress for the operator. Returns false if there
 * is none. */
bool snapshot_install_describe(const struct node *node, char *text, size_t text_size);

uint64_t snapshot_install_deadline_ms(const struct snapshot_install *snapshot_install);

/* True if no worker job is running. */
bool snapshot_install_idle(const struct snapshot_install *snapshot_install);
void snapshot_install_close(struct snapshot_install *snapshot_install);

#endif
