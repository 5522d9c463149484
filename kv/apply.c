/* Applying log entries: a table from command to function.
 *
 * Happy path: an entry first moves cluster_ms on and removes leases that are due by it.
 * Its payload is a batch of commands; each is decoded by itself into
 * an arena that is used again for the next, its user's permissions are looked at, it is
 * applied, and its outcome told to the one who waits for it here. A command that is
 * refused changes nothing, but the entry counts as applied all the same, in the same way
 * on every member. Where the caller has something else to do, an entry is left between
 * two commands, or in the middle of a long one (pause.h). What can fail: a payload that
 * cannot be read, or a command that this version does not know: both are fatal, for to go
 * on would make this member differ from the others. */
#include <inttypes.h>

#include "api/bytes.h"
#include "api/decode.h"
#include "base/check.h"
#include "base/failpoint.h"
#include "base/injected.h"
#include "base/log.h"
#include "base/mem.h"
#include "kv/apply_point.h"
#include "kv/auth/auth_apply.h"
#include "kv/auth/auth_check.h"
#include "kv/check.h"
#include "kv/kv.h"
#include "kv/kv_private.h"
#include "kv/lease/lease_apply.h"
#include "kv/lock/fence.h"
#include "kv/lock/lock_apply.h"
#include "kv/member_apply.h"
#include "kv/quota/quota_check.h"
#include "kv/trust/trust_apply.h"
#include "kv/txn.h"
#include "kv/work.h"
#include "kv/write.h"

#define TAG_COMMANDS 0x0a /* field 1 of Batch, length-delimited */

_Thread_local volatile struct apply_progress apply_progress;

/* ---- commands ---- */

static enum api_status apply_put(struct kv *kv, const Kvd__Command__Command *cmd,
                                 struct reply *reply, ProtobufCMessage **out)
{
    struct write write = write_begin(kv);
    enum api_status status = kv_check_put(cmd->put);

    if (status == API_OK) {
        status = fence_check(kv, cmd->put->fence);
    }
    if (status == API_OK) {
        status = write_check_lease(kv, cmd->put);
    }
    if (status == API_OK) {
        status = write_check_key(kv, cmd->put);
    }
    if (status == API_OK) {
        status = quota_check_put(kv, cmd->put);
    }
    if (status == API_OK) {
        *out = (ProtobufCMessage *)write_put(&write, cmd->put, reply);
        write_end(&write);
    }
    return status;
}

static enum api_status apply_delete(struct kv *kv, const Kvd__Command__Command *cmd,
                                    struct reply *reply, ProtobufCMessage **out)
{
    struct write write = write_begin(kv);
    enum api_status status = kv_check_delete(cmd->delete_range);

    if (status == API_OK) {
        status = fence_check(kv, cmd->delete_range->fence);
    }
    if (status == API_OK) {
        status = work_check(kv, &cmd->delete_range->base);
    }
    if (status == API_OK) {
        *out = (ProtobufCMessage *)write_delete(&write, cmd->delete_range, reply);
        write_end(&write);
    }
    return status;
}

static enum api_status apply_txn(struct kv *kv, const Kvd__Command__Command *cmd,
                                 struct reply *reply, ProtobufCMessage **out)
{
    Etcdserverpb__TxnResponse *res = NULL;
    enum api_status status = txn_apply(kv, cmd->txn, reply, &res);

    *out = (ProtobufCMessage *)res;
    return status;
}

static enum api_status apply_compact(struct kv *kv, const Kvd__Command__Command *cmd,
                                     struct reply *reply, ProtobufCMessage **out)
{
    enum api_status status = compact_apply(kv, cmd->compact->revision);
    Etcdserverpb__CompactionResponse *res;

    if (status == API_OK) {
        res = reply_message(reply, &etcdserverpb__compaction_response__descriptor);
        if (res != NULL) {
            res->header = reply_header(reply, kv->meta.revision);
        }
        *out = (ProtobufCMessage *)res;
    }
    return status;
}

/* Such an entry is written when all members know the version; who was put back to an
 * earlier kvd meanwhile cannot follow. */
static enum api_status apply_raise(struct kv *kv, const Kvd__Command__Command *cmd,
                                   struct reply *reply, ProtobufCMessage **out)
{
    uint32_t version = cmd->raise->version;
    uint32_t before = kv->meta.version;

    if (version <= before) {
        return API_OK;
    }
    if (version > CLUSTER_VERSION_MAX) {
        kv_fail(kv,
                "entry %" PRIu64 " raises the cluster version to %" PRIu32
                ", but this kvd supports up to %d; install the newer kvd",
                kv->meta.applied_index, version, CLUSTER_VERSION_MAX);
        return API_OK;
    }
    kv->meta.version = version;
    if (before < CLUSTER_VERSION_5) {
        auth_void_tokens(kv);
        members_raised(kv, cmd->raise);
        ages_init_row(kv, cmd->raise->founds);
    }
    lineage_note(kv);
    log_info("cluster-version-raised", "raised the cluster version",
             LOG_UINT("version", version), LOG_UINT("index", kv->meta.applied_index));
    return API_OK;
}

static enum api_status apply_lease_grant(struct kv *kv, const Kvd__Command__Command *cmd,
                                         struct reply *reply, ProtobufCMessage **out)
{
    Etcdserverpb__LeaseGrantResponse *res = NULL;
    enum api_status status = lease_grant(kv, cmd->lease_grant, reply, &res);

    *out = (ProtobufCMessage *)res;
    return status;
}

static enum api_status apply_lease_revoke(struct kv *kv, const Kvd__Command__Command *cmd,
                                          struct reply *reply, ProtobufCMessage **out)
{
    Etcdserverpb__LeaseRevokeResponse *res = NULL;
    enum api_status status = lease_revoke(kv, cmd->lease_revoke, reply, &res);

    *out = (ProtobufCMessage *)res;
    return status;
}

static enum api_status apply_lease_renew(struct kv *kv, const Kvd__Command__Command *cmd,
                                         struct reply *reply, ProtobufCMessage **out)
{
    Kvd__Command__LeaseRenewed *res = NULL;
    enum api_status status = lease_renew(kv, cmd->lease_renew, reply, &res);

    *out = (ProtobufCMessage *)res;
    return status;
}

/* The answer that is for the client of the command. */
static void hide_holder(struct kv *kv, const Kvd__Command__Client *client,
                        ProtobufCBinaryData name, Kvd__Command__LockOutcome *outcome)
{
    if (outcome != NULL) {
        lock_hide_holder(kv, client != NULL ? client->user : NULL, api_slice(name),
                         outcome->answer);
    }
}

static enum api_status apply_acquire(struct kv *kv, const Kvd__Command__Command *cmd,
                                     struct reply *reply, ProtobufCMessage **out)
{
    Kvd__Command__LockOutcome *res = NULL;
    enum api_status status = lock_acquire(kv, cmd->lock_acquire, reply, &res);

    hide_holder(kv, cmd->client, cmd->lock_acquire->name, res);
    *out = (ProtobufCMessage *)res;
    return status;
}

static enum api_status apply_release(struct kv *kv, const Kvd__Command__Command *cmd,
                                     struct reply *reply, ProtobufCMessage **out)
{
    Kvd__V1__ReleaseResponse *res = NULL;
    enum api_status status = lock_release(kv, cmd->lock_release, reply, &res);

    *out = (ProtobufCMessage *)res;
    return status;
}

static enum api_status apply_leave(struct kv *kv, const Kvd__Command__Command *cmd,
                                   struct reply *reply, ProtobufCMessage **out)
{
    Kvd__Command__LockOutcome *res = NULL;
    enum api_status status = lock_leave(kv, cmd->lock_leave, reply, &res);

    hide_holder(kv, cmd->client, cmd->lock_leave->name, res);
    *out = (ProtobufCMessage *)res;
    return status;
}

static enum api_status apply_force_release(struct kv *kv,
                                           const Kvd__Command__Command *cmd,
                                           struct reply *reply, ProtobufCMessage **out)
{
    Kvd__V1__ForceReleaseResponse *res = NULL;
    enum api_status status =
        lock_force_release(kv, cmd->lock_force_release, cmd->client, reply, &res);

    *out = (ProtobufCMessage *)res;
    return status;
}

static const struct command_type {
    int request_case;
    enum api_status (*apply)(struct kv *kv, const Kvd__Command__Command *cmd,
                             struct reply *reply, ProtobufCMessage **out);
} types[] = {
    {KVD__COMMAND__COMMAND__REQUEST_PUT, apply_put},
    {KVD__COMMAND__COMMAND__REQUEST_DELETE_RANGE, apply_delete},
    {KVD__COMMAND__COMMAND__REQUEST_TXN, apply_txn},
    {KVD__COMMAND__COMMAND__REQUEST_COMPACT, apply_compact},
    {KVD__COMMAND__COMMAND__REQUEST_PUBLISH, member_apply},
    {KVD__COMMAND__COMMAND__REQUEST_RAISE, apply_raise},
    {KVD__COMMAND__COMMAND__REQUEST_LEASE_GRANT, apply_lease_grant},
    {KVD__COMMAND__COMMAND__REQUEST_LEASE_REVOKE, apply_lease_revoke},
    {KVD__COMMAND__COMMAND__REQUEST_LEASE_RENEW, apply_lease_renew},
    {KVD__COMMAND__COMMAND__REQUEST_LOCK_ACQUIRE, apply_acquire},
    {KVD__COMMAND__COMMAND__REQUEST_LOCK_RELEASE, apply_release},
    {KVD__COMMAND__COMMAND__REQUEST_LOCK_LEAVE, apply_leave},
    {KVD__COMMAND__COMMAND__REQUEST_LOCK_FORCE_RELEASE, apply_force_release},
    {KVD__COMMAND__COMMAND__REQUEST_AUTH_ENABLE, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_AUTH_DISABLE, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_AUTHENTICATE, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_USER_ADD, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_USER_DELETE, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_USER_CHANGE_PASSWORD, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_USER_GRANT_ROLE, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_USER_REVOKE_ROLE, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_ROLE_ADD, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_ROLE_DELETE, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_ROLE_GRANT_PERMISSION, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_ROLE_REVOKE_PERMISSION, auth_apply},
    {KVD__COMMAND__COMMAND__REQUEST_MEMBER_ADD, member_apply},
    {KVD__COMMAND__COMMAND__REQUEST_MEMBER_REMOVE, member_apply},
    {KVD__COMMAND__COMMAND__REQUEST_MEMBER_UPDATE, member_apply},
    {KVD__COMMAND__COMMAND__REQUEST_MEMBER_PROMOTE, member_apply},
    {KVD__COMMAND__COMMAND__REQUEST_MEMBER_REPLACE, member_apply},
    {KVD__COMMAND__COMMAND__REQUEST_SET_QUOTA, quotas_set},
    {KVD__COMMAND__COMMAND__REQUEST_DELETE_QUOTA, quotas_delete},
    {KVD__COMMAND__COMMAND__REQUEST_SET_LEASE_OWNERSHIP, lease_ownership_apply},
    {KVD__COMMAND__COMMAND__REQUEST_END_USER_LEASE, lease_end_for_user},
    {KVD__COMMAND__COMMAND__REQUEST_ALARM, alarm_apply},
    {KVD__COMMAND__COMMAND__REQUEST_ADVANCE_REVISION, lineage_advance},
    {KVD__COMMAND__COMMAND__REQUEST_TRUST_FOUND, trust_apply},
    {KVD__COMMAND__COMMAND__REQUEST_TRUST_INVITE, trust_apply},
    {KVD__COMMAND__COMMAND__REQUEST_TRUST_ENROLL, trust_apply},
    {KVD__COMMAND__COMMAND__REQUEST_TRUST_REVOKE, trust_apply},
    {KVD__COMMAND__COMMAND__REQUEST_TRUST_ROTATE, trust_apply},
    {KVD__COMMAND__COMMAND__REQUEST_TRUST_FINISH, trust_apply},
    {KVD__COMMAND__COMMAND__REQUEST_TRUST_CONFIRM, trust_apply},
};

static const struct command_type *type_of(const Kvd__Command__Command *cmd)
{
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        if (types[i].request_case == (int)cmd->request_case) {
            return &types[i];
        }
    }
    return NULL;
}

/* ---- entries ---- */

static enum api_status execute(struct kv *kv, const Kvd__Command__Command *cmd,
                               struct reply *reply, ProtobufCMessage **out)
{
    enum api_status status = alarm_check(kv, cmd);

    return status == API_OK ? type_of(cmd)->apply(kv, cmd, reply, out) : status;
}

static void apply_command(struct kv *kv, const Kvd__Command__Command *cmd,
                          const struct kv_waiters *waiters)
{
    struct arena *arena = NULL;
    ProtobufCMessage *res = NULL;
    int64_t revision = kv->meta.revision;
    struct reply reply;
    enum api_status status;

    if (type_of(cmd) == NULL) {
        apply_progress.is_unreadable = true;
        kv_fail(kv,
                "entry %" PRIu64 " contains a command that this version of kvd does not "
                "support; upgrade this member",
                kv->meta.applied_index);
        return;
    }
    if (waiters->find != NULL) {
        arena = waiters->find(waiters->owner, cmd);
    }
    reply = reply_for(arena);
    kv->client = cmd->client;
    kv->quotas.space = cmd->quota_space;
    status = auth_may_command(kv, cmd, &kv->auth.acting);
    if (status == API_OK) {
        status = cmd->request_id.len > 0 ? requests_apply(kv, cmd, execute, &reply, &res)
                                         : execute(kv, cmd, &reply, &res);
    }
    kv->auth.acting = NULL;
    kv->client = NULL;
    if (status == API_OK && reply.too_large) {
        /* A recorded result is never too_large, so the command was executed just now. */
        bool wrote_nothing = cmd->request_case == KVD__COMMAND__COMMAND__REQUEST_TXN &&
                             kv->meta.revision == revision;

        status = wrote_nothing ? API_RESPONSE_OVER_LIMIT : API_RESPONSE_TOO_LARGE;
    }
    if (status != API_OK) {
        res = quota_check_take_refusal(kv, &reply);
    }
    if (waiters->applied != NULL && !kv->dead) {
        waiters->applied(waiters->owner, cmd, status, res);
    }
}

/* A retry gets its recorded result. The rejection itself is not recorded, so it says
 * nothing about an attempt that is still on its way (docs/idempotency.md). */
enum api_status kv_quota_predict(struct kv *kv, const Kvd__Command__Command *command,
                                 char text[KV_QUOTA_REFUSAL_MAX])
{
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__RequestOp *ops[] = {&op};
    Etcdserverpb__TxnRequest only_put = ETCDSERVERPB__TXN_REQUEST__INIT;
    const Etcdserverpb__TxnRequest *txn = command->txn;
    enum api_status status = API_OK;

    if (kv->dead || !kv_is_whole(kv)) {
        return API_OK;
    }
    if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_PUT) {
        op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        op.request_put = command->put;
        only_put.n_success = 1;
        only_put.success = ops;
        txn = &only_put;
    }
    kv->client = command->client;
    kv->quotas.space = command->quota_space;
    if (auth_may_command(kv, command, &kv->auth.acting) == API_OK &&
        alarm_check(kv, command) == API_OK && requests_would_execute(kv, command)) {
        status = txn_predict_quota(kv, txn, text);
    }
    kv->auth.acting = NULL;
    kv->client = NULL;
    kv->quotas.space = NULL;
    return status;
}

/* Takes the next command's bytes off the front of a batch. */
static bool next_command(struct slice *batch, struct slice *out)
{
    uint64_t len = 0;
    size_t at = 1;

    if (batch->ptr[0] != TAG_COMMANDS) {
        return false;
    }
    for (unsigned shift = 0;; shift += 7) {
        if (at >= batch->len || shift > 28) {
            return false;
        }
        len |= (uint64_t)(batch->ptr[at] & 0x7f) << shift;
        if (batch->ptr[at++] < 0x80) {
            break;
        }
    }
    if (len > batch->len - at) {
        return false;
    }
    *out = slice_of(batch->ptr + at, len);
    *batch = slice_of(batch->ptr + at + len, batch->len - at - len);
    return true;
}

bool apply_cut_payload(struct slice *payload, uint64_t position)
{
    struct slice rest = *payload;
    struct slice skipped;

    for (uint64_t i = 1; i < position && rest.len > 0; i++) {
        if (!next_command(&rest, &skipped)) {
            return false;
        }
    }
    payload->len -= rest.len;
    return rest.len > 0;
}

/* The payload is what is left of it. */
static void apply_payload(struct kv *kv, struct slice *payload)
{
    while (payload->len > 0 && !kv->dead && kv->meta.revision < kv->revision_max) {
        struct err err = {0};
        ProtobufCMessage *cmd = NULL;
        struct slice bytes;

        pause_between(kv);
        if (kv->dead) {
            return;
        }
        apply_progress.command = NULL;
        apply_progress.point.position++;
        arena_reset(&kv->command);
        if (next_command(payload, &bytes)) {
            cmd = api_decode_own(&kvd__command__command__descriptor, bytes, &kv->command,
                                 &err);
        }
        if (cmd == NULL) {
            apply_progress.is_unreadable = true;
            kv_fail(kv, "entry %" PRIu64 " cannot be decoded: %s", kv->meta.applied_index,
                    err.code != 0 ? err.text : "it is not a batch of commands");
            return;
        }
        apply_progress.command = (Kvd__Command__Command *)cmd;
        apply_command(kv, (Kvd__Command__Command *)cmd, &kv->applying.waiters);
    }
}

static void apply_entry(void *arg)
{
    struct kv *kv = arg;
    struct kv_entry *entry = &kv->applying.entry;

    if (INJECTED(kv->plants, KV_PLANT_TTL_RESTARTS) &&
        entry->term > kv->meta.applied_term) {
        lease_restart_all(kv);
    }
    ages_sample(kv);
    kv->wall_ms = entry->wall_ms;
    kv->revision_max = entry->revision_max != 0 ? entry->revision_max : INT64_MAX;
    kv->meta.applied_index = entry->index;
    kv->meta.applied_term = entry->term;
    if (kv->meta.cluster_ms < entry->cluster_ms) {
        kv->meta.cluster_ms = entry->cluster_ms;
    }
    if (entry->configuration.len > 0 && kv->meta.version >= CLUSTER_VERSION_5) {
        members_configure(kv, entry->index, entry->configuration);
    }
    lineage_note(kv);
    lease_expire(kv);
    requests_evict_old(kv);
    trust_prune(kv);
    if (entry->payload.len > 0 && FAILPOINT_RC(APPLY_LOSE) != 0) {
        return;
    }
    if (kv->loses_next && entry->payload.len > 0) {
        kv->loses_next = false;
        return;
    }
    apply_payload(kv, &entry->payload);
    quotas_store(kv);
}

bool kv_apply(struct kv *kv, const struct kv_entry *entry,
              const struct kv_waiters *waiters)
{
    if (kv->dead) {
        return true;
    }
    CHECK(kv->in_batch);
    CHECK(entry->index == kv->meta.applied_index + 1);
    CHECK(entry->term >= kv->meta.applied_term);
    apply_progress.point.entry = entry->index;
    return applying_begin(kv, entry, waiters, apply_entry);
}
