#include "node/survivor.h"

#include <string.h>

#include "api/cluster_version.h"
#include "base/check.h"
#include "base/log.h"
#include "node/node_parts.h"
#include "node/propose/own_command.h"

static void forget_others(struct node *node)
{
    const struct member *self = membership_find(&node->members, node->members.self);
    struct membership next = {0};

    CHECK(self != NULL);
    membership_add(&next, self->id, self->name, &self->peer_urls);
    node->members.cluster_id = node->dir.identity.cluster_id;
    membership_replace(&node->members, &next);
    peers_follow(node->peers);
}

int survivor_begin(struct node *node, struct err *err)
{
    struct identity *identity = &node->dir.identity;
    uint64_t old_id = identity->cluster_id;
    int rc;

    if (!identity->complete) {
        return err_set(err, ERR_INVALID,
                       "--force-new-cluster: %s has no data; specify the data directory "
                       "of a surviving member",
                       node->dir.path);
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
    forget_others(node);
    return 0;
}

/* ---- the command ---- */

static void append(struct buf *out, ProtobufCMessage *request)
{
    Kvd__Command__Command command = KVD__COMMAND__COMMAND__INIT;
    Kvd__Command__Command *commands[] = {&command};
    Kvd__Command__Batch batch = KVD__COMMAND__BATCH__INIT;
    uint8_t *bytes;
    size_t len;

    command_set_request(&command, request);
    command.internal = true;
    batch.n_commands = 1;
    batch.commands = commands;
    len = kvd__command__batch__get_packed_size(&batch);
    bytes = buf_reserve(out, len);
    CHECK(bytes != NULL);
    kvd__command__batch__pack(&batch, bytes);
    buf_commit(out, len);
}

void survivor_command(const struct node *node, struct buf *out)
{
    struct arena arena = {.max = MIB};
    const struct kv_member *members;
    size_t n = kv_members(node->kv, &members);
    Kvd__Command__MemberPromote self = KVD__COMMAND__MEMBER_PROMOTE__INIT;
    Kvd__V1__AdvanceRevisionRequest advance = KVD__V1__ADVANCE_REVISION_REQUEST__INIT;
    Kvd__Command__Raise raise;

    /* The state of an earlier cluster version has no list of members yet. */
    upgrade_fill(node, CLUSTER_VERSION_MAX, &arena, &raise);
    append(out, &raise.base);
    arena_close(&arena);
    advance.lost_history = true; /* the lost members may have been ahead */
    advance.compact = true;
    append(out, &advance.base);
    self.id = node->members.self;
    append(out, &self.base);
    for (size_t i = 0; i < n; i++) {
        Kvd__Command__MemberRemove gone = KVD__COMMAND__MEMBER_REMOVE__INIT;

        gone.id = members[i].id;
        if (gone.id != node->members.self) {
            append(out, &gone.base);
        }
    }
}
