#include "node/membership/force_new_cluster.h"

#include <string.h>

#include "api/cluster_version.h"
#include "api/decode.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/rare_path.h"
#include "kv/trust/trust.h"
#include "node/backup/backup_test_copy.h"
#include "node/config/config_value.h"
#include "node/datadir/conversion.h"
#include "node/node_parts.h"
#include "node/peer/roster.h"
#include "node/propose/own_command.h"

static void drop_other_members(struct node *node)
{
    const struct member *self = membership_find(&node->members, node->members.self);
    struct membership next = {0};

    CHECK(self != NULL);
    membership_add(&next, self->id, self->name, &self->peer_urls);
    membership_replace(&node->members, &next);
    peers_follow(node->peers);
}

int force_new_cluster_begin(struct node *node, struct err *err)
{
    if (membership_find(&node->members, node->members.self) == NULL) {
        return err_set(err, ERR_INVALID,
                       "--force-new-cluster: the member in %s was removed from its "
                       "cluster; use another survivor, or restore a backup",
                       node->dir.path);
    }
    drop_other_members(node);
    return 0;
}

/* Without MEMBERS, kvd 0.5.0 checks the cluster ID against --initial-cluster, which a
 * random ID never matches. The same holds here before cluster version 5. */
static int ensure_member_list(const struct node *node, struct err *err)
{
    struct membership members = {0};
    const struct kv_member *rows;
    size_t n = kv_members(node->kv, &rows);
    char text[SMALLFILE_MAX];

    if (roster_exists(node->env->disk, node->dir.path)) {
        return 0;
    }
    membership_add(&members, node->members.self, node->members.items[0].name,
                   &node->members.items[0].peer_urls);
    for (size_t i = 0; i < n && members.n < LIMIT_MEMBERS; i++) {
        struct config_urls urls = {0};

        if (rows[i].id != node->members.self &&
            config_urls_add_all(&urls, (char *const *)rows[i].peer_urls,
                                rows[i].n_peer_urls, NULL) == 0) {
            membership_add(&members, rows[i].id, rows[i].name, &urls)->learner =
                rows[i].learner;
        }
        config_urls_close(&urls);
    }
    roster_render(&members, text);
    membership_close(&members);
    return atomic_file_replace(node->env->disk, node->dir.path, "MEMBERS", text, err);
}

void force_new_cluster_report(const struct node *node)
{
    if (conversion_was_interrupted(&node->dir, raftlog_configuration(node->log)->index)) {
        log_error(
            "cluster-forced-interrupted",
            "--force-new-cluster was interrupted: this member has a new cluster ID, "
            "so the other members reject it. Stop it and repeat that command; if "
            "they have a quorum, move its data aside and start it with --rejoin",
            LOG_TEXT("data_dir", node->dir.path));
    }
}

int force_new_cluster_commit(struct node *node, struct err *err)
{
    struct identity *identity = &node->dir.identity;
    uint64_t old_id = identity->cluster_id;
    int rc = ensure_member_list(node, err);

    if (rc == 0) {
        rc = conversion_begin(&node->dir, raftlog_configuration(node->log)->index, err);
    }
    if (rc != 0) {
        return rc;
    }
    do {
        identity->cluster_id = env_random_u64(node->env);
    } while (identity->cluster_id == 0 || identity->cluster_id == old_id);
    identity->n_pins = 0;
    rc = identity_save(identity, node->env->disk, node->dir.path, err);
    if (rc != 0) {
        return rc;
    }
    log_warn("cluster-forced", "creating a new single-member cluster from this member",
             LOG_HEX("old_cluster", old_id), LOG_HEX("cluster", identity->cluster_id));
    node->members.cluster_id = identity->cluster_id;
    return 0;
}

/* ---- the command ---- */

static bool has_url(const char *const *urls, size_t n, const char *url)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(urls[i], url) == 0) {
            return true;
        }
    }
    return false;
}

/* A managed member keeps its CA, so at one of its cluster's URLs it takes that cluster's
 * clients: that is a recovery. */
static bool makes_test_copy(const struct node *node)
{
    const struct config *config = node->config;
    const struct kv_member *members;
    size_t n = kv_members(node->kv, &members);
    bool is_listed = false;

    if (!config->ignore_live_quorum || node->trust.peers == NULL ||
        backup_test_copy_in_state(node->kv)) {
        return config->ignore_live_quorum;
    }
    for (size_t i = 0; i < n; i++) {
        for (size_t k = 0; k < config->advertise_peer.n; k++) {
            is_listed |= has_url(members[i].peer_urls, members[i].n_peer_urls,
                                 config->advertise_peer.items[k].text);
        }
        for (size_t k = 0; k < config->advertise_client.n; k++) {
            is_listed |= has_url(members[i].client_urls, members[i].n_client_urls,
                                 config->advertise_client.items[k].text);
        }
    }
    return !is_listed;
}

static void append_command(struct buf *out, ProtobufCMessage *request, bool clones)
{
    Kvd__Command__Command command = KVD__COMMAND__COMMAND__INIT;
    Kvd__Command__Command *commands[] = {&command};
    Kvd__Command__Batch batch = KVD__COMMAND__BATCH__INIT;
    uint8_t *bytes;
    size_t len;

    command_set_request(&command, request);
    command.internal = true;
    command.clones = clones;
    batch.n_commands = 1;
    batch.commands = commands;
    len = kvd__command__batch__get_packed_size(&batch);
    bytes = buf_reserve(out, len);
    CHECK(bytes != NULL);
    kvd__command__batch__pack(&batch, bytes);
    buf_commit(out, len);
}

static void append(struct buf *out, ProtobufCMessage *request)
{
    append_command(out, request, false);
}

struct removals {
    const struct kv *kv;
    uint64_t self;
    bool removes_self;     /* the old cluster removed this member */
    struct buf successors; /* IDs of unapplied invitations that replace this member */
    struct buf *out;
};

/* Removing a member twice, or one that was never added, has no effect. */
static void remove_other(struct removals *removals, uint64_t id)
{
    Kvd__Command__MemberRemove gone = KVD__COMMAND__MEMBER_REMOVE__INIT;

    gone.id = id;
    if (id != removals->self) {
        append(removals->out, &gone.base);
    }
}

static void note_invitation(struct removals *removals, const Kvd__V1__InviteRequest *req)
{
    if (req->replace == removals->self && req->id.len == KEY_ID_SIZE) {
        CHECK(buf_append(&removals->successors, req->id.data, KEY_ID_SIZE) == 0);
    }
}

static bool replaces_self(const struct removals *removals, ProtobufCBinaryData id)
{
    struct slice ids = buf_slice(&removals->successors);
    const Kvd__V1__Invitation *invitation;

    if (id.len != KEY_ID_SIZE) {
        return false;
    }
    for (size_t at = 0; at < ids.len; at += KEY_ID_SIZE) {
        if (memcmp(ids.ptr + at, id.data, KEY_ID_SIZE) == 0) {
            return true;
        }
    }
    invitation = kv_trust_invitation(removals->kv, id.data);
    return invitation != NULL && invitation->replace == removals->self;
}

static void undo_additions(struct removals *removals,
                           const Kvd__Command__Command *command)
{
    const Kvd__Command__Member *added = NULL;

    switch (command->request_case) {
    case KVD__COMMAND__COMMAND__REQUEST_MEMBER_ADD:
        added = command->member_add->member;
        break;
    case KVD__COMMAND__COMMAND__REQUEST_MEMBER_REPLACE:
        added = command->member_replace->member;
        removals->removes_self |= command->member_replace->id == removals->self;
        break;
    case KVD__COMMAND__COMMAND__REQUEST_MEMBER_REMOVE:
        removals->removes_self |= command->member_remove->id == removals->self;
        break;
    case KVD__COMMAND__COMMAND__REQUEST_TRUST_INVITE:
        note_invitation(removals, command->trust_invite);
        break;
    case KVD__COMMAND__COMMAND__REQUEST_TRUST_ENROLL:
        if (command->trust_enroll->add != NULL) {
            added = command->trust_enroll->add->member;
            removals->removes_self |=
                replaces_self(removals, command->trust_enroll->invitation);
        }
        break;
    case KVD__COMMAND__COMMAND__REQUEST_PUBLISH: /* adds it before cluster version 5 */
        remove_other(removals, command->publish->member_id);
        break;
    case KVD__COMMAND__COMMAND__REQUEST_RAISE:
        for (size_t i = 0; i < command->raise->n_members; i++) {
            remove_other(removals, command->raise->members[i]->id);
        }
        break;
    default:
        break;
    }
    if (added != NULL) {
        RARE_PATH("a forced cluster undoes an addition that it has not applied");
        remove_other(removals, added->id);
    }
}

static int visit(void *owner, const struct raftlog_entry *entry, struct err *err)
{
    struct arena arena = {.max = LIMIT_COMMAND_ARENA};
    const Kvd__Command__Batch *batch;

    if (entry->type != RAFTLOG_COMMAND) {
        return 0;
    }
    batch = (const Kvd__Command__Batch *)api_decode_own(&kvd__command__batch__descriptor,
                                                        entry->payload, &arena, err);
    for (size_t i = 0; batch != NULL && i < batch->n_commands; i++) {
        undo_additions(owner, batch->commands[i]);
    }
    arena_close(&arena);
    return batch != NULL ? 0 : err->code;
}

/* The entries that the database lacks are applied before the command, and can add
 * members. A log that does not continue the database is never applied. */
static int scan_unapplied(const struct node *node, struct removals *removals,
                          struct err *err)
{
    uint64_t applied = kv_applied_index(node->kv);
    struct raftlog_replay replay = {
        .first = applied + 1, .visit = visit, .owner = removals};
    struct raftlog_contents log;
    int rc = raftlog_verify(node->env, node->dir.path, applied, &log, err);

    if (rc != 0 || log.last <= applied || log.begin > applied ||
        log.asked_term != kv_applied_term(node->kv)) {
        return rc;
    }
    replay.last = log.last;
    rc = raftlog_verify(node->env, node->dir.path, replay.last, &log, err);
    replay.last_term = log.asked_term;
    return rc == 0 ? raftlog_replay(node->env, node->dir.path, &replay, err) : rc;
}

int force_new_cluster_command(const struct node *node, struct buf *out, struct err *err)
{
    struct arena arena = {.max = SIZE_MAX}; /* the members' names have no limit */
    const struct kv_member *members;
    size_t n = kv_members(node->kv, &members);
    Kvd__Command__MemberPromote self = KVD__COMMAND__MEMBER_PROMOTE__INIT;
    Kvd__V1__AdvanceRevisionRequest advance = KVD__V1__ADVANCE_REVISION_REQUEST__INIT;
    Kvd__Command__Raise raise;
    struct removals removals = {
        .kv = node->kv,
        .successors = BUF_INIT(SIZE_MAX),
        .self = node->members.self,
        .removes_self = kv_member_was_removed(node->kv, node->members.self),
        .out = out,
    };
    int rc;

    /* The state of an earlier cluster version has no member list yet. */
    upgrade_fill(node, CLUSTER_VERSION_MAX, &arena, &raise);
    append(out, &raise.base);
    arena_close(&arena);
    advance.lost_history = true; /* the lost members may have been ahead */
    advance.compact = true;
    append_command(out, &advance.base, makes_test_copy(node));
    self.id = node->members.self;
    append(out, &self.base);
    for (size_t i = 0; i < n; i++) {
        remove_other(&removals, members[i].id);
    }
    rc = scan_unapplied(node, &removals, err);
    buf_close(&removals.successors);
    if (rc == 0 && removals.removes_self) {
        rc = err_set(
            err, ERR_INVALID,
            "--force-new-cluster: the Raft log in %s removes this member from "
            "the cluster; use another survivor, or restore a snapshot of this one",
            node->dir.path);
    }
    return rc;
}
