/* The life of a client, the table of methods, and blocking calls: the message is packed,
 * call.h does the work on the I/O thread, the reply is decoded here. */
#include "cli/lib/client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/decode.h"
#include "base/buf.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/lib/call.h"
#include "cli/lib/lineage.h"
#include "cli/lib/refusal.h"
#include "cli/lib/write_fence.h"
#include "diagnosis.pb-c.h"
#include "history.pb-c.h"
#include "lock.pb-c.h"
#include "rpc.pb-c.h"
#include "sharing.pb-c.h"
#include "upgrade.pb-c.h"
#include "v3election.pb-c.h"

#define PING_MS 6000 /* more than the 5 s that etcd allows */

#define METHOD(package, service, rpc, type, may_be_repeated)                             \
    {                                                                                    \
        .path = "/" package "." service "/" rpc, .name = rpc,                            \
        .reply = &type##__descriptor, .repeatable = (may_be_repeated)                    \
    }
#define WITH_ID(package, service, rpc, type, may_be_repeated)                            \
    {                                                                                    \
        .path = "/" package "." service "/" rpc, .name = rpc,                            \
        .reply = &type##__descriptor, .repeatable = (may_be_repeated), .takes_id = true  \
    }
#define LOCAL(package, service, rpc, type)                                               \
    {                                                                                    \
        .path = "/" package "." service "/" rpc, .name = rpc,                            \
        .reply = &type##__descriptor, .repeatable = true, .local = true                  \
    }
#define PRIORITY(package, service, rpc, type, with_id)                                   \
    {                                                                                    \
        .path = "/" package "." service "/" rpc, .name = rpc,                            \
        .reply = &type##__descriptor, .repeatable = true, .takes_id = (with_id),         \
        .priority = true                                                                 \
    }
#define ETCD_WITH_ID(service, rpc, type, may_be_repeated)                                \
    WITH_ID("etcdserverpb", service, rpc, etcdserverpb__##type, may_be_repeated)
#define ETCD(service, rpc, type, may_be_repeated)                                        \
    METHOD("etcdserverpb", service, rpc, etcdserverpb__##type, may_be_repeated)
#define LOCK(rpc, type, may_be_repeated)                                                 \
    METHOD("kvd.v1", "Lock", rpc, kvd__v1__##type, may_be_repeated)
#define ELECTION(rpc, type, may_be_repeated)                                             \
    METHOD("v3electionpb", "Election", rpc, v3electionpb__##type, may_be_repeated)

const struct client_method client_range = ETCD("KV", "Range", range_response, true);
const struct client_method client_put = ETCD_WITH_ID("KV", "Put", put_response, false);
const struct client_method client_delete_range =
    ETCD_WITH_ID("KV", "DeleteRange", delete_range_response, false);
const struct client_method client_txn = ETCD_WITH_ID("KV", "Txn", txn_response, false);
const struct client_method client_txn_read = ETCD("KV", "Txn", txn_response, true);
const struct client_method client_compact =
    ETCD_WITH_ID("KV", "Compact", compaction_response, false);
const struct client_method client_status =
    LOCAL("etcdserverpb", "Maintenance", "Status", etcdserverpb__status_response);
const struct client_method client_defragment =
    LOCAL("etcdserverpb", "Maintenance", "Defragment", etcdserverpb__defragment_response);
const struct client_method client_alarm =
    ETCD("Maintenance", "Alarm", alarm_response, true);
const struct client_method client_hash_kv =
    LOCAL("etcdserverpb", "Maintenance", "HashKV", etcdserverpb__hash_kvresponse);
const struct client_method client_member_list =
    ETCD("Cluster", "MemberList", member_list_response, true);
const struct client_method client_member_add =
    ETCD("Cluster", "MemberAdd", member_add_response, false);
const struct client_method client_member_remove =
    ETCD("Cluster", "MemberRemove", member_remove_response, false);
const struct client_method client_member_update =
    ETCD("Cluster", "MemberUpdate", member_update_response, true);
const struct client_method client_member_promote =
    ETCD("Cluster", "MemberPromote", member_promote_response, false);
const struct client_method client_move_leader =
    ETCD("Maintenance", "MoveLeader", move_leader_response, false);
const struct client_method client_snapshot =
    LOCAL("etcdserverpb", "Maintenance", "Snapshot", etcdserverpb__snapshot_response);
const struct client_method client_auth_enable =
    ETCD("Auth", "AuthEnable", auth_enable_response, true);
const struct client_method client_auth_disable =
    ETCD("Auth", "AuthDisable", auth_disable_response, true);
const struct client_method client_auth_status =
    ETCD("Auth", "AuthStatus", auth_status_response, true);
const struct client_method client_user_add =
    ETCD_WITH_ID("Auth", "UserAdd", auth_user_add_response, false);
const struct client_method client_user_get =
    ETCD("Auth", "UserGet", auth_user_get_response, true);
const struct client_method client_user_list =
    ETCD("Auth", "UserList", auth_user_list_response, true);
const struct client_method client_user_delete =
    ETCD_WITH_ID("Auth", "UserDelete", auth_user_delete_response, false);
const struct client_method client_user_change_password =
    ETCD_WITH_ID("Auth", "UserChangePassword", auth_user_change_password_response, true);
const struct client_method client_user_grant_role =
    ETCD_WITH_ID("Auth", "UserGrantRole", auth_user_grant_role_response, true);
const struct client_method client_user_revoke_role =
    ETCD_WITH_ID("Auth", "UserRevokeRole", auth_user_revoke_role_response, false);
const struct client_method client_role_add =
    ETCD_WITH_ID("Auth", "RoleAdd", auth_role_add_response, false);
const struct client_method client_role_get =
    ETCD("Auth", "RoleGet", auth_role_get_response, true);
const struct client_method client_role_list =
    ETCD("Auth", "RoleList", auth_role_list_response, true);
const struct client_method client_role_delete =
    ETCD_WITH_ID("Auth", "RoleDelete", auth_role_delete_response, false);
const struct client_method client_role_grant_permission = ETCD_WITH_ID(
    "Auth", "RoleGrantPermission", auth_role_grant_permission_response, true);
const struct client_method client_role_revoke_permission = ETCD_WITH_ID(
    "Auth", "RoleRevokePermission", auth_role_revoke_permission_response, false);
/* A grant too many ends by itself; revoking twice is revoking. */
const struct client_method client_lease_grant =
    ETCD_WITH_ID("Lease", "LeaseGrant", lease_grant_response, true);
const struct client_method client_lease_revoke = PRIORITY(
    "etcdserverpb", "Lease", "LeaseRevoke", etcdserverpb__lease_revoke_response, true);
/* A stream; with one request it is a call like the others. */
const struct client_method client_lease_keep_alive =
    PRIORITY("etcdserverpb", "Lease", "LeaseKeepAlive",
             etcdserverpb__lease_keep_alive_response, false);
const struct client_method client_lease_time_to_live =
    ETCD("Lease", "LeaseTimeToLive", lease_time_to_live_response, true);
const struct client_method client_lease_leases =
    ETCD("Lease", "LeaseLeases", lease_leases_response, true);
/* The names of holds make it so. */
const struct client_method client_lock_acquire = LOCK("Acquire", acquire_response, true);
const struct client_method client_lock_release =
    PRIORITY("kvd.v1", "Lock", "Release", kvd__v1__release_response, false);
const struct client_method client_lock_list = LOCK("List", lock_list_response, true);
const struct client_method client_lock_inspect =
    LOCK("Inspect", lock_inspect_response, true);
const struct client_method client_lock_force_release =
    WITH_ID("kvd.v1", "Lock", "ForceRelease", kvd__v1__force_release_response, false);
const struct client_method client_changes =
    METHOD("kvd.v1", "History", "Changes", kvd__v1__changes_response, true);
const struct client_method client_revision_at =
    METHOD("kvd.v1", "History", "RevisionAt", kvd__v1__revision_at_response, true);
const struct client_method client_list_timelines =
    METHOD("kvd.v1", "History", "ListTimelines", kvd__v1__list_timelines_response, true);
const struct client_method client_replay =
    METHOD("kvd.v1", "History", "Replay", kvd__v1__replay_response, true);
/* Advancing twice is harmless. */
const struct client_method client_advance_revision = METHOD(
    "kvd.v1", "History", "AdvanceRevision", kvd__v1__advance_revision_response, true);
const struct client_method client_notes =
    LOCAL("kvd.v1", "Diagnosis", "Notes", kvd__v1__notes_response);
const struct client_method client_report =
    LOCAL("kvd.v1", "Diagnosis", "Report", kvd__v1__report_response);
const struct client_method client_set_quota =
    METHOD("kvd.v1", "Sharing", "SetQuota", kvd__v1__set_quota_response, true);
const struct client_method client_delete_quota =
    METHOD("kvd.v1", "Sharing", "DeleteQuota", kvd__v1__delete_quota_response, false);
const struct client_method client_list_quotas =
    METHOD("kvd.v1", "Sharing", "ListQuotas", kvd__v1__list_quotas_response, true);
const struct client_method client_end_user_lease =
    PRIORITY("kvd.v1", "Sharing", "EndUserLease", kvd__v1__end_user_lease_response, true);
const struct client_method client_set_lease_ownership = METHOD(
    "kvd.v1", "Sharing", "SetLeaseOwnership", kvd__v1__lease_ownership_response, true);
const struct client_method client_get_lease_ownership = METHOD(
    "kvd.v1", "Sharing", "GetLeaseOwnership", kvd__v1__lease_ownership_response, true);
const struct client_method client_top =
    LOCAL("kvd.v1", "Diagnosis", "Top", kvd__v1__top_response);
const struct client_method client_disk_usage =
    METHOD("kvd.v1", "Diagnosis", "DiskUsage", kvd__v1__disk_usage_response, true);
const struct client_method client_upgrade_status =
    LOCAL("kvd.v1", "Upgrade", "Status", kvd__v1__upgrade_status_response);
const struct client_method client_upgrade_finish =
    METHOD("kvd.v1", "Upgrade", "Finish", kvd__v1__upgrade_finish_response, true);
/* The lease and the revision of the key make it so. */
const struct client_method client_proclaim =
    ELECTION("Proclaim", proclaim_response, true);
const struct client_method client_leader = ELECTION("Leader", leader_response, true);
const struct client_method client_resign =
    PRIORITY("v3electionpb", "Election", "Resign", v3electionpb__resign_response, false);

struct client {
    atomic_bool asked_origin;
    client_refusal_cb on_refusal; /* or NULL */
    void *refusal_owner;
    struct client_options options;
    struct endpoint *endpoints;
    struct tls *tls; /* NULL: no endpoint speaks it */
    struct io *io;
    bool reads_here;
    _Atomic(Kvd__V1__Fence *) fence; /* or NULL */
    atomic_bool was_fenced;
};

static _Thread_local int last_status;

/* Of client_call. */
static _Thread_local const atomic_bool *call_canceled;
static _Thread_local int64_t call_timeout_ms;

static int open_tls(struct client *client, const struct tls_options *options,
                    struct err *err)
{
    for (size_t i = 0; i < client->options.n_endpoints; i++) {
        if (client_tls_wanted(options, &client->endpoints[i])) {
            return client_tls_open(options, &client->tls, err);
        }
    }
    return 0;
}

int client_open(const struct client_options *options, struct client **out,
                struct err *err)
{
    struct client *client = mem_zero(sizeof(*client));
    int rc;

    CHECK(options->n_endpoints > 0);
    client->options = *options;
    client->endpoints =
        mem_dup(options->endpoints, options->n_endpoints * sizeof(struct endpoint));
    client->options.endpoints = client->endpoints;
    client->options.tls = (struct tls_options){0}; /* the paths may go */
    rc = open_tls(client, &options->tls, err);
    if (rc != 0) {
        client_close(client);
        return rc;
    }
    client->options.credentials = (struct credentials){0}; /* theirs may go */
    rc = io_open(
        &(struct io_options){
            .endpoints = client->endpoints,
            .n_endpoints = options->n_endpoints,
            .fixed = options->fixed,
            .tls = client->tls,
            .credentials = options->credentials,
            .dial_timeout_ms = options->dial_timeout_ms,
            .ping_ms = options->ping_ms > 0 ? options->ping_ms : PING_MS,
            .ping_is_default = options->ping_ms <= 0,
            .trace = options->trace,
            .trace_owner = options->trace_owner,
        },
        &client->io, err);
    if (rc != 0) {
        client_close(client);
        return rc;
    }
    *out = client;
    return 0;
}

void client_close(struct client *client)
{
    if (client == NULL) {
        return;
    }
    io_close(client->io);
    client_tls_close(client->tls);
    free(client->endpoints);
    free(client);
}

/* reply points to a pointer of the reply's own type, hence the copy. */
static int decode(struct client *client, const struct client_method *method,
                  const struct buf *bytes, struct arena *arena, void *reply,
                  struct err *err)
{
    const ProtobufCMessage *message =
        api_decode_own(method->reply, buf_slice(bytes), arena, err);

    if (message == NULL) {
        char where[ENDPOINT_TEXT_MAX];

        client_endpoint(client, where);
        return err_prefix(err, ERR_CORRUPT,
                          "%s: %s was %s, but its reply cannot be decoded", where,
                          method->name, method->repeatable ? "answered" : "done");
    }
    memcpy(reply, &message, sizeof(message));
    return 0;
}

static int run(struct client *client, struct client_request *request, struct buf *answer,
               struct err *err)
{
    union fenced_write copy;
    const ProtobufCMessage *message =
        write_fence_add(request->message, atomic_load(&client->fence), &copy);
    size_t size = protobuf_c_message_get_packed_size(message);
    uint8_t *packed;
    int rc;

    if (size > LIMIT_CLIENT_SEND) {
        return err_set(err, ERR_TOO_BIG,
                       "%s: a request of %zu bytes is larger than the limit of %llu",
                       request->method->name, size, LIMIT_CLIENT_SEND);
    }
    packed = mem_alloc(size);
    protobuf_c_message_pack(message, packed);
    rc = call_run(client, request, slice_of(packed, size), answer, err);
    free(packed);
    if (message != request->message && rc == ERR_REFUSED &&
        refusal_in(err) == REFUSAL_FENCED) {
        atomic_store(&client->was_fenced, true);
    }
    last_status = request->grpc_code;
    if (rc == ERR_REFUSED && err != NULL && client->on_refusal != NULL) {
        client->on_refusal(client->refusal_owner, request->message, err);
    }
    return rc;
}

int client_ask(struct client *client, struct client_request *request, struct arena *arena,
               void *reply, struct err *err)
{
    struct buf answer = BUF_INIT(LIMIT_RESPONSE_BYTES);
    struct err unread = {0};
    int rc;

    err = err != NULL ? err : &unread;
    rc = run(client, request, &answer, err);
    if (rc == 0) {
        rc = decode(client, request->method, &answer, arena, reply, err);
    }
    buf_close(&answer);
    return rc;
}

int client_stream(struct client *client, struct client_request *request, struct err *err)
{
    struct buf none = {0};

    CHECK(request->take != NULL);
    return run(client, request, &none, err);
}

void client_call_terms(const atomic_bool *canceled, int64_t timeout_ms)
{
    call_canceled = canceled;
    call_timeout_ms = timeout_ms;
}

int client_call(struct client *client, const struct client_method *method,
                const ProtobufCMessage *message, struct arena *arena, void *reply,
                struct err *err)
{
    struct client_request request = {.method = method,
                                     .message = message,
                                     .timeout_ms = call_timeout_ms,
                                     .canceled = call_canceled};
    Etcdserverpb__RangeRequest range;

    if (client->reads_here && method == &client_range) {
        range = *(const Etcdserverpb__RangeRequest *)message;
        range.serializable = true;
        request.message = &range.base;
    }
    return client_ask(client, &request, arena, reply, err);
}

void client_read_here(struct client *client)
{
    client->reads_here = true;
}

void client_fence_writes(struct client *client, Kvd__V1__Fence *fence)
{
    atomic_store(&client->fence, fence);
}

bool client_was_fenced(const struct client *client)
{
    return atomic_load(&client->was_fenced);
}

int client_status_code(const struct client *client)
{
    (void)client;
    return last_status;
}

void client_on_refusal(struct client *client, client_refusal_cb cb, void *owner)
{
    client->on_refusal = cb;
    client->refusal_owner = owner;
}

uint64_t client_history(const struct client *client)
{
    return io_history(client->io);
}

static void accept_any_cluster(void *io)
{
    io_lineage(io)->any_cluster = true;
}

void client_accept_any_cluster(struct client *client)
{
    io_run(client->io, accept_any_cluster, client->io);
}

struct lineage_access {
    struct io *io;
    struct lineage value;
};

static void read_lineage(void *arg)
{
    struct lineage_access *access = arg;

    access->value = *io_lineage(access->io);
}

static struct lineage lineage_of(struct client *client)
{
    struct lineage_access access = {.io = client->io};

    io_run(client->io, read_lineage, &access);
    return access.value;
}

/* Never replaces what the client already knows. */
static void complete_lineage(void *arg)
{
    const struct lineage_access *access = arg;
    struct lineage *lineage = io_lineage(access->io);

    if (lineage_observe(lineage, &access->value.seen) && lineage->origin == 0) {
        lineage->origin = access->value.origin;
    }
    if (access->value.mark.rank > lineage->mark.rank &&
        (lineage->origin == 0 || lineage->origin == access->value.mark.origin)) {
        lineage->mark = access->value.mark;
    }
    if (lineage->remedy[0] == '\0') {
        memcpy(lineage->remedy, access->value.remedy, sizeof(lineage->remedy));
    }
    if (lineage->report == NULL) {
        lineage->report = access->value.report;
    }
}

void client_expect(struct client *client, struct cluster_identity identity,
                   void (*report)(const char *why))
{
    struct lineage_access access = {client->io,
                                    {.seen.cluster_id = identity.cluster_id,
                                     .origin = identity.origin,
                                     .mark = identity.mark,
                                     .report = report}};

    io_run(client->io, complete_lineage, &access);
}

void client_restrict(struct client *client, struct recovery_mark mark, const char *remedy)
{
    struct lineage_access access = {client->io, {.mark = mark}};

    snprintf(access.value.remedy, sizeof(access.value.remedy), "%s", remedy);
    io_run(client->io, complete_lineage, &access);
}

static void ask_origin(struct client *client)
{
    Kvd__V1__ListTimelinesRequest request = KVD__V1__LIST_TIMELINES_REQUEST__INIT;
    const Kvd__V1__ListTimelinesResponse *res;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct err ignored;

    if (client_call(client, &client_list_timelines, &request.base, &arena, &res,
                    &ignored) == 0) {
        struct sighting seen = sighting_of(res);
        struct cluster_identity identity = {.cluster_id = seen.cluster_id,
                                            .origin = seen.origin};

        recovery_mark_follow(&identity.mark, &seen);
        client_expect(client, identity, NULL);
    }
    arena_close(&arena);
}

struct cluster_identity client_known(struct client *client)
{
    struct lineage known = lineage_of(client);

    return (struct cluster_identity){known.seen.cluster_id, known.origin,
                                     known.seen.revision, known.mark};
}

struct cluster_identity client_identify(struct client *client)
{
    struct cluster_identity known = client_known(client);

    if (known.cluster_id != 0 && known.origin == 0 &&
        !atomic_exchange(&client->asked_origin, true)) {
        ask_origin(client);
        known = client_known(client);
    }
    return known;
}

bool client_is_displaced(struct client *client)
{
    return lineage_of(client).displaced;
}

void client_endpoint(const struct client *client, char text[ENDPOINT_TEXT_MAX])
{
    io_current(client->io, text);
}

const struct client_options *client_options_of(const struct client *client)
{
    return &client->options;
}

struct io *client_io(const struct client *client)
{
    return client->io;
}
