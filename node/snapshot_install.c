/* Connects snapshot sending and receiving to the rest of the member.
 *
 * When the Raft log reports that a snapshot is needed, one is received and verified
 * beside the old database, which keeps serving. Then, with no open batch or background
 * work, CURRENT is switched, the state machine moves to the new database, the log
 * restarts after it, and all dependent modules refresh. A crash before the switch leaves
 * the old database. A crash after it leaves the new one, whose line in CURRENT says where
 * the log begins. Errors are reported by the modules in which they occur. */
#include "node/snapshot_install.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/minmax.h"
#include "kv/listing.h"
#include "kv/rewrite.h"
#include "node/datadir/superseded.h"
#include "node/node_parts.h"

/* ---- sending snapshots ---- */

/* A copy gives its space back before the disk counts as full, so that it does not stop
 * this member's writes. It needed STATE_SPACE_RESERVE to begin. */
static int check_space(const struct node *node, struct err *err)
{
    if (node->disk_health.space >= (int64_t)(STATE_SPACE_RESERVE - DISK_RESERVE / 2)) {
        return 0;
    }
    return err_set(err, ERR_FULL,
                   "%s: %" PRId64
                   " MiB are free, too little to keep a snapshot; free some "
                   "space",
                   node->dir.path, node->disk_health.space / (int64_t)MIB);
}

/* A receiver continues with the entries that follow its snapshot. */
static void hold_log(struct node *node)
{
    const struct snapshot_source *copy = &node->snapshot_install.copy;
    uint64_t index = snapshot_send_oldest_index(&node->snapshot_install.server);

    if (copy->id != 0) {
        index = u64_min(index, copy->of.index);
    }
    raftlog_hold(node->log, index != UINT64_MAX ? index : 0);
}

static int check_can_send(void *owner, bool begun, struct err *err)
{
    const struct node *node = owner;
    /* A repair continues although a member that confirmed this state has failed. */
    bool confirmed = begun && state_check_was_confirmed(&node->state_check);

    if (!confirmed && state_check_stops(&node->state_check)) {
        return err_set(err, ERR_REFUSED,
                       "member %016" PRIx64
                       " has stopped serving: its own state is damaged "
                       "or differs from the others'",
                       node->members.self);
    }
    if (!confirmed && state_check_is_disputed(&node->state_check)) {
        return err_set(err, ERR_REFUSED,
                       "member %016" PRIx64 " differs from another member, and no "
                       "majority has confirmed its state yet",
                       node->members.self);
    }
    if (node->status.needs_state != 0 || node->state == NODE_STOPPING) {
        return err_set(err, ERR_REFUSED, "member %016" PRIx64 " %s", node->members.self,
                       node->state == NODE_STOPPING ? "is stopping"
                                                    : "needs a snapshot itself");
    }
    if (begun && check_space(node, err) != 0) {
        return ERR_FULL;
    }
    return !state_check_is_untested(&node->state_check);
}

static int on_meet(void *owner, const Kvd__Peer__Hello *hello, struct err *err)
{
    return rollback_check_hello(&((struct node *)owner)->rollback, hello, NULL, err);
}

void snapshot_install_init(struct snapshot_install *snapshot_install, struct node *node,
                           const struct kv_options *state)
{
    const struct snapshot_source_options copy = {
        .env = node->env,
        .kv = node->kv,
        .log = node->log,
        .metrics = &node->metrics,
        .dir = node->dir.path,
    };
    const struct snapshot_send_options server = {
        .env = node->env,
        .copy = &snapshot_install->copy,
        .metrics = &node->metrics,
        .rate = node->config->state_rate,
        .trust = members_trust(node),
        .judge = check_can_send,
        .owner = node,
    };
    const struct snapshot_receive_options fetch = {
        .env = node->env,
        .self = &snapshot_install->self,
        .dir = &node->dir,
        .discards = &snapshot_install->discards,
        .metrics = &node->metrics,
        .kv = *state,
        .election_ms = node->config->election_ms,
        .meet = on_meet,
        .owner = node,
    };

    snapshot_install->self = (struct hello_self){
        .members = &node->members,
        .versions = &node->versions,
        .store_id = node->dir.identity.store_id,
        .peer_urls = &node->config->advertise_peer,
        .epoch = node->epoch,
        .starts = &node->dir.starts,
        .log = &node->status,
        .trust = members_trust(node),
    };
    discards_init(&snapshot_install->discards, node->env);
    snapshot_source_init(&snapshot_install->copy, &copy);
    snapshot_send_init(&snapshot_install->server, &server);
    snapshot_receive_init(&snapshot_install->fetch, &fetch);
}

void snapshot_install_accept(struct snapshot_install *snapshot_install, uint64_t member,
                             struct stream *stream, struct slice more)
{
    snapshot_send_accept(&snapshot_install->server, member, stream, more);
}

/* ---- requesting snapshots ---- */

bool snapshot_install_repairs(const struct node *node)
{
    return (state_check_is_corrupt(&node->state_check) && node->members.n > 1) ||
           reseed_wants_state(&node->reseed);
}

/* Returns the minimum index of the snapshot that this member needs, or 0 if none. */
static uint64_t need_of(const struct node *node)
{
    uint64_t need = node->status.needs_state;

    if (snapshot_install_repairs(node) && kv_applied_index(node->kv) > need) {
        need = kv_applied_index(node->kv);
    }
    return need;
}

bool snapshot_install_needed(const struct node *node)
{
    return need_of(node) != 0;
}

/* Creating and sending a snapshot loads the disk, so prefer a healthy follower to the
 * leader, on which all writes depend. */
static uint64_t preferred_source(const struct node *node)
{
    uint64_t leader = node->status.leader;

    for (size_t i = 0; i < node->members.n; i++) {
        const struct member *member = &node->members.items[i];

        if (member->id != node->members.self && member->id != leader &&
            !member->learner && peers_up_since(node->peers, member->id) != 0 &&
            !disk_health_declines(node, member->id)) {
            return member->id;
        }
    }
    return leader;
}

void snapshot_install_continue(struct node *node, uint64_t now_ms)
{
    struct snapshot_install *snapshot_install = &node->snapshot_install;
    uint64_t index = need_of(node);
    const struct fetch_need need = {
        .index = index,
        .term = raftlog_committed_term(node->log, index),
        .first = preferred_source(node),
        .leader = node->status.leader,
        .urgent = !node->readiness.state,
    };

    snapshot_send_continue(&snapshot_install->server, now_ms);
    snapshot_receive_continue(&snapshot_install->fetch, &need, now_ms);
    raftlog_decline_snapshot(node->log,
                             snapshot_receive_is_stuck(&snapshot_install->fetch));
}

bool snapshot_install_describe(const struct node *node, char *text, size_t text_size)
{
    if (!snapshot_install_needed(node)) {
        return false;
    }
    snprintf(text, text_size, "fetching the snapshot: %u%%",
             snapshot_receive_percent(&node->snapshot_install.fetch));
    return true;
}

/* ---- replacing the state ---- */

/* The outgoing snapshot is of the old state, whose Raft log is being discarded. */
static bool release_copy(struct snapshot_source *copy)
{
    if (copy->state == COPY_FILLING) {
        return false; /* soon */
    }
    snapshot_source_drop(copy);
    return true;
}

static bool may_replace(struct node *node)
{
    kv_hold_readers(node->kv);
    return upkeep_idle(&node->upkeep) && kv_idle(node->kv) &&
           !kv_rewrite_in_progress(node->kv) &&
           release_copy(&node->snapshot_install.copy);
}

/* Resets everything that is derived from the old state. */
static void reset_derived_state(struct node *node)
{
    proposals_replaced(node->proposals);
    state_check_restart(&node->state_check, kv_applied_index(node->kv),
                        kv_state_hash(node->kv));
    upkeep_replaced(&node->upkeep, node);
    members_begin(node);
    lock_waiters_note_all(&node->waits);
    node->env->ops->wake(node->env);
}

/* A state that diverged to a later revision cannot be replaced in a running member: scans
 * and waiting calls hold its revisions. The next start opens the snapshot, and sets the
 * marked database aside. */
static int switch_files(struct node *node, const struct kv *fresh, unsigned number,
                        const struct fetch_begin *of, const char *old_path,
                        struct err *err)
{
    bool can_replace = kv_can_replace(node->kv, fresh);
    int rc;

    if (!can_replace) {
        discard_mark_diverged(node->env->disk, old_path);
    }
    rc = datadir_switch(&node->dir, number, of->index, of->term, err);
    if (rc != 0 || can_replace) {
        return rc;
    }
    return err_set(err, ERR_STALE,
                   "this member had diverged and was ahead of the majority's state, "
                   "which it has now stored; start this member again to resume");
}

static void replace(struct node *node, const struct fetch_begin *of)
{
    struct snapshot_install *snapshot_install = &node->snapshot_install;
    char *old_path = datadir_state_path(&node->dir, node->dir.current.number);
    unsigned number;
    struct kv *fresh = snapshot_receive_take(&snapshot_install->fetch, &number);
    struct raftlog_snapshot snapshot = {
        .index = of->index, .term = of->term, .cluster_ms = kv_cluster_ms(fresh)};
    struct err err;

    if (switch_files(node, fresh, number, of, old_path, &err) != 0) {
        node->dead = true;
        env_fatal(node->env, err.text);
        kv_close(fresh);
        free(old_path);
        return;
    }
    FAILPOINT(CURRENT_SWITCHED);
    kv_replace(node->kv, fresh);
    FAILPOINT(STATE_REPLACED);
    kv_configuration(node->kv, &snapshot.configuration, &snapshot.configuration_index);
    raftlog_install(node->log, &snapshot);
    raftlog_get_status(node->log, &node->status);
    reset_derived_state(node);
    metrics_add(&node->metrics, METRIC_STATES_TAKEN, 1);
    log_info("snapshot-installed", "installed a snapshot from another member",
             LOG_UINT("index", of->index), LOG_INT("revision", kv_revision(node->kv)),
             LOG_TEXT("database", node->dir.state_path));
    if (reseed_done(node)) {
        discard_but_keep(&snapshot_install->discards, fresh, old_path);
    } else {
        discard(&snapshot_install->discards, fresh, old_path);
    }
    free(old_path);
}

/* Frames received in this iteration may have changed what is needed. */
static bool fits(const struct node *node, const struct fetch_begin *of)
{
    struct raftlog_status log;

    raftlog_get_status(node->log, &log);
    return !reseed_searches(&node->reseed) && log.role != RAFTLOG_LEADER &&
           of->index >= log.needs_state && of->index >= kv_applied_index(node->kv);
}

/* Replaces the local state with the snapshot, unless the local state has passed it. */
static void try_replace(struct node *node)
{
    struct fetch_begin of;

    if (snapshot_receive_ready(&node->snapshot_install.fetch, &of) == NULL ||
        !fits(node, &of) || !may_replace(node)) {
        return;
    }
    if (reseed_wants_state(&node->reseed) &&
        discard_mark_diverged(node->env->disk, node->dir.state_path)) {
        node->env->ops->wake(node->env); /* the other syncs wait for the next iteration */
    } else if (raftlog_enter_term(node->log, of.log_term)) {
        replace(node, &of);
    }
}

void snapshot_install_quiet(struct node *node, uint64_t now_ms)
{
    struct snapshot_source *copy = &node->snapshot_install.copy;
    struct err why;

    if (copy->id != 0 && check_space(node, &why) != 0) {
        snapshot_source_evict(copy, &why, now_ms);
    }
    snapshot_source_continue(copy, now_ms);
    try_replace(node);
    hold_log(node);
}

void snapshot_install_settled(struct node *node)
{
    const struct superseded_scope scope = {
        .databases = !snapshot_install_needed(node) &&
                     snapshot_receive_idle(&node->snapshot_install.fetch) &&
                     discards_idle(&node->snapshot_install.discards) &&
                     !kv_rewrite_in_progress(node->kv),
        .replaced = node->members.n > 1,
    };

    free(datadir_take_damaged(&node->dir));
    superseded_discard(&node->snapshot_install.discards, &node->dir, node->kv, scope);
}

/* ---- shutdown ---- */

uint64_t snapshot_install_deadline_ms(const struct snapshot_install *snapshot_install)
{
    const uint64_t deadlines[] = {
        snapshot_source_deadline_ms(&snapshot_install->copy),
        snapshot_send_deadline_ms(&snapshot_install->server),
        snapshot_receive_deadline_ms(&snapshot_install->fetch),
    };
    uint64_t first = UINT64_MAX;

    for (size_t i = 0; i < ARRAY_LEN(deadlines); i++) {
        first = deadlines[i] < first ? deadlines[i] : first;
    }
    return first;
}

bool snapshot_install_idle(const struct snapshot_install *snapshot_install)
{
    return snapshot_source_idle(&snapshot_install->copy) &&
           snapshot_send_idle(&snapshot_install->server) &&
           snapshot_receive_idle(&snapshot_install->fetch) &&
           discards_idle(&snapshot_install->discards);
}

void snapshot_install_close(struct snapshot_install *snapshot_install)
{
    snapshot_send_close(&snapshot_install->server);
    snapshot_receive_close(&snapshot_install->fetch);
    snapshot_source_close(&snapshot_install->copy);
}
