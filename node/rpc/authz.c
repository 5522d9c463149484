#include "node/rpc/authz.h"

#include "api/cluster_version.h"
#include "base/check.h"
#include "base/limits.h"
#include "kv/trust/trust.h"
#include "node/http/conn.h"
#include "node/node_parts.h"
#include "node/rpc/dispatch.h"

#define KEYS_POLL_MS 25 /* between checks of a call that waits for an issuer's keys */

static const struct kv *state_of(const struct call *call)
{
    return call->node->kv;
}

/* ---- who ---- */

/* The name in a certificate counts when the option says so, or the key is listed for it.
 */
static const char *certificate_name_of(const struct call *call)
{
    if (kv_trust_authority(state_of(call)) != NULL) {
        return key_gate_user(call->node, call->conn);
    }
    return call->node->config->client_tls.client_cert_auth ? conn_peer_name(call->conn)
                                                           : NULL;
}

static const char *peer_name_of(const struct call *call)
{
    return call->from_gateway ? NULL : certificate_name_of(call);
}

enum authz_holder authz_certificate_holder(const struct call *call, const char *user)
{
    const char *name = certificate_name_of(call);
    struct kv_auth_user found;

    if (name == NULL) {
        bool is_member = kv_trust_authority(state_of(call)) != NULL &&
                         conn_peer_key(call->conn) != NULL;

        return is_member ? AUTHZ_HOLDER_OTHER : AUTHZ_HOLDER_UNKNOWN;
    }
    if (!kv_auth_find_user(state_of(call), name, &found)) {
        return AUTHZ_HOLDER_UNKNOWN;
    }
    return strcmp(name, user) == 0 ? AUTHZ_HOLDER_SAME : AUTHZ_HOLDER_OTHER;
}

static enum authn_verdict find(struct call *call, struct who *out)
{
    const struct credentials credentials = {.token = call->token,
                                            .peer_name = peer_name_of(call)};

    return authn_find(&call->node->authn, &credentials, out);
}

/* A certificate or a signed token may name somebody who is no user (any more). */
static enum api_status status_of(const struct call *call, enum authn_verdict verdict,
                                 const struct who *who)
{
    struct kv_auth_user user;

    switch (verdict) {
    case AUTHN_KNOWN:
        return kv_auth_find_user(state_of(call), who->user, &user) ? API_OK
               : who->why != API_OK                                ? who->why
                                    : API_PERMISSION_DENIED;
    case AUTHN_REFUSED:
        return who->why;
    case AUTHN_NOBODY:
        return API_USER_EMPTY;
    case AUTHN_INVALID:
    case AUTHN_AHEAD:
        return API_INVALID_AUTH_TOKEN;
    }
    UNREACHABLE();
}

/* The user of a call with one request, for as long as it lives. */
static void keep(struct call *call, const struct who *who)
{
    call->user = arena_text(&call->arena, who->user);
    call->auth_revision = who->revision;
    call->n_voided = authn_n_voided(&call->node->authn);
}

/* ---- calls that stay open ---- */

static void let_in(struct call *call, const char *user)
{
    user_streams_register(&call->node->authn.user_streams, &call->user_stream, user,
                          call->token[0] != '\0', kv_auth_revision(state_of(call)));
}

/* While the call waited, this member may have heard that its token is void. What was let
 * in to stay outlives its token, as watches do. */
static bool is_void(struct call *call)
{
    struct who who;

    if (user_stream_user(&call->user_stream) != NULL) {
        return user_stream_is_revoked(&call->user_stream);
    }
    return call->user != NULL && call->n_voided != authn_n_voided(&call->node->authn) &&
           kv_auth_enabled(state_of(call)) && find(call, &who) != AUTHN_KNOWN;
}

enum api_status authz_stay(struct call *call)
{
    enum api_status status = key_gate_admit(call->node, call->conn);

    if (status != API_OK) {
        return status;
    }
    if (is_void(call)) {
        return API_INVALID_AUTH_TOKEN;
    }
    if (call->user != NULL) {
        let_in(call, call->user);
    }
    return API_OK;
}

enum api_status authz_identify_late(struct call *call)
{
    enum api_status status;
    struct who who = {0};

    if (call->user != NULL || user_stream_user(&call->user_stream) != NULL ||
        !kv_auth_enabled(state_of(call))) {
        return API_OK;
    }
    status = status_of(call, find(call, &who), &who);
    if (status != API_OK) {
        return status;
    }
    if (who.revision != 0 && who.revision < kv_auth_revision(state_of(call))) {
        return API_AUTH_OLD_REVISION;
    }
    if (rpc_get(call->method)->needs != RPC_NEEDS_EACH) { /* its arena is per message */
        keep(call, &who);
    }
    let_in(call, who.user);
    return API_OK;
}

bool authz_put_out(struct node *node)
{
    struct user_stream *user_stream =
        user_streams_next_revoked(&node->authn.user_streams);

    for (int n = 0; n < LIMIT_PUT_OUT && user_stream != NULL; n++) {
        call_fail(container_of(user_stream, struct call, user_stream),
                  API_INVALID_AUTH_TOKEN);
        user_stream = user_streams_next_revoked(&node->authn.user_streams);
    }
    return user_stream != NULL;
}

/* ---- the beginning of a call ---- */

static void start(struct call *call)
{
    rpc_get(call->method)->start(call);
}

/* Whether a user's requests are not too many. */
static enum api_status count(struct call *call, const char *user)
{
    bool within =
        dispatch_within_rate(call, &call->node->calls.user_rate, slice_str(user));

    return within ? API_OK : API_TOO_MANY_REQUESTS;
}

/* Charges the call to its user. As with rates, urgent calls are rejected last. */
static enum api_status charge(struct call *call, const char *user)
{
    size_t max = call->node->config->max_user_calls;

    call_charge(call, user);
    max *= (rpc_get(call->method)->flags & RPC_URGENT) != 0 ? 2 : 1;
    if (max == 0 || call->account->n_calls <= max) {
        return API_OK;
    }
    limits_refuse(&call->node->metrics.limits, LIMIT_KIND_USER_CALLS);
    wire_retry_after(call->stream, MEMORY_RETRY_MS);
    return API_TOO_MANY_REQUESTS;
}

static enum api_status judge(struct call *call, enum authn_verdict verdict,
                             const struct who *who)
{
    enum api_status status = status_of(call, verdict, who);

    if (status != API_OK) {
        return status;
    }
    keep(call, who);
    if (rpc_get(call->method)->needs == RPC_NEEDS_ADMIN &&
        !kv_auth_is_admin(state_of(call), call->user)) {
        return API_PERMISSION_DENIED;
    }
    status = charge(call, call->user);
    return status == API_OK ? count(call, call->user) : status;
}

/* Whether the row alone says that there may be an answer. */
static bool settles(enum rpc_need needs)
{
    switch (needs) {
    case RPC_NEEDS_NOTHING:
    case RPC_NEEDS_LOGIN:
    case RPC_NEEDS_ADMIN:
    case RPC_NEEDS_EACH:
        return true;
    case RPC_NEEDS_READ:
    case RPC_NEEDS_WRITE:
    case RPC_NEEDS_SELF:
        return false;
    }
    UNREACHABLE();
}

/* A member that is behind may not know a token yet; or it may still know one that is
 * void, and what root asks for is not judged by its auth revision where it is applied. */
static bool must_catch_up(enum rpc_need needs, enum authn_verdict verdict)
{
    return verdict == AUTHN_AHEAD || (needs == RPC_NEEDS_ADMIN && verdict == AUTHN_KNOWN);
}

bool authz_allows_unconfirmed(const struct call *call)
{
    return (call->method == RPC_Auth_Authenticate ||
            call->method == RPC_Maintenance_Snapshot) &&
           call->node->status.leader == 0 && kv_auth_enabled(state_of(call)) &&
           !call->from_gateway && conn_peer_is_privileged(call->conn);
}

static void poll_keys(struct call *call)
{
    if (call->keys_progress == issuers_reload_progress(&call->node->authn.issuers)) {
        call_pause(call, KEYS_POLL_MS, poll_keys);
        return;
    }
    call_arm(call); /* the pause used the timer of the client's deadline */
    authz_admit(call);
}

/* A token with an unknown key is rejected only by keys that were fetched after its call
 * arrived. The rate limit therefore delays a valid token, but never rejects it. */
static bool waits_for_keys(struct call *call)
{
    struct issuers_reload *issuers = &call->node->authn.issuers;

    if (!issuers_reload_request(issuers, call->token, call->times.started_ms)) {
        return false;
    }
    call->keys_progress = issuers_reload_progress(issuers);
    call_pause(call, KEYS_POLL_MS, poll_keys);
    return true;
}

/* A member that is behind may not know a key yet. */
static bool passes_key_gate(struct call *call)
{
    enum api_status status = key_gate_admit(call->node, call->conn);

    if (status == API_KEY_UNLISTED && !call->caught_up) {
        call->caught_up = true;
        call_read_index(call, authz_admit);
    } else if (status != API_OK) {
        key_gate_reject(call, status);
    }
    return status == API_OK;
}

void authz_admit(struct call *call)
{
    enum rpc_need needs = rpc_get(call->method)->needs;
    enum authn_verdict verdict;
    enum api_status status;
    struct who who;

    if (!passes_key_gate(call)) {
        return;
    }
    call->permitted = settles(needs);
    if (needs == RPC_NEEDS_NOTHING || !kv_auth_enabled(state_of(call))) {
        start(call);
        return;
    }
    verdict = find(call, &who);
    if (verdict == AUTHN_REFUSED && waits_for_keys(call)) {
        return;
    }
    if (verdict == AUTHN_REFUSED && who.why == API_TOKEN_KEYS_UNAVAILABLE) {
        call_fail(call, who.why); /* a stream too, so that it moves to another member */
        return;
    }
    if (must_catch_up(needs, verdict) && !call->caught_up) {
        call->caught_up = true;
        call_read_index(call, authz_admit);
        return;
    }
    if (needs == RPC_NEEDS_EACH) {
        status = verdict == AUTHN_KNOWN ? charge(call, who.user) : API_OK;
    } else {
        status = judge(call, verdict, &who);
    }
    if (status == API_OK && call->is_stream && needs != RPC_NEEDS_EACH) {
        status = authz_stay(call);
    }
    if (status == API_OK) {
        start(call);
    } else {
        call_fail(call, status);
    }
}

/* ---- what handlers ask ---- */

static enum api_status permit(struct call *call, enum api_status status)
{
    if (status == API_OK && is_void(call)) {
        status = API_INVALID_AUTH_TOKEN;
    }
    call->permitted |= status == API_OK;
    return status;
}

/* Of keys, a signed token speaks only as long as users and roles are what they were. */
static enum api_status settle(struct call *call, enum api_status status)
{
    bool old = call->auth_revision != 0 && kv_auth_enabled(state_of(call)) &&
               call->auth_revision < kv_auth_revision(state_of(call));

    return permit(call, status == API_OK && old ? API_AUTH_OLD_REVISION : status);
}

enum api_status authz_range(struct call *call, ProtobufCBinaryData key,
                            ProtobufCBinaryData range_end)
{
    return settle(call,
                  kv_auth_may(call->node->kv, call->user, KV_AUTH_READ, key, range_end));
}

enum api_status authz_txn(struct call *call, const Etcdserverpb__TxnRequest *req)
{
    return settle(call, kv_auth_may_txn(call->node->kv, call->user, req));
}

enum api_status authz_lease(struct call *call, int64_t lease)
{
    return settle(call,
                  kv_auth_may_lease(call->node->kv, call->user, KV_AUTH_READ, lease));
}

enum api_status authz_lock(struct call *call, struct slice name)
{
    return settle(call, kv_auth_may_lock(call->node->kv, call->user, KV_AUTH_READ, name));
}

enum api_status authz_self(struct call *call, bool is_own)
{
    bool may = is_own || kv_auth_is_admin(state_of(call), call->user);

    call->audited |= may && !is_own && kv_auth_enabled(state_of(call));
    return permit(call, may ? API_OK : API_PERMISSION_DENIED);
}

enum api_status authz_root(struct call *call)
{
    return authz_self(call, false);
}

/* The time of a simple token ends where it is not shown, as by a stream that is quiet;
 * its user's password is what it was. An identity provider gives new ones all the time.
 */
static bool outlives_token(const struct call *call, enum authn_verdict verdict,
                           const struct who *who)
{
    bool is_over = verdict == AUTHN_REFUSED
                       ? who->why == API_TOKEN_EXPIRED
                       : verdict == AUTHN_INVALID && call->node->authn.signer == NULL;

    return is_over && user_stream_user(&call->user_stream) != NULL &&
           !user_stream_is_revoked(&call->user_stream);
}

enum api_status authz_message(struct call *call, const char **user)
{
    enum api_status status = key_gate_admit(call->node, call->conn);
    enum authn_verdict verdict;
    struct who who = {0};

    *user = NULL;
    call->auth_revision = 0;
    if (status != API_OK || !kv_auth_enabled(state_of(call))) {
        return status;
    }
    verdict = find(call, &who);
    if (outlives_token(call, verdict, &who)) {
        who.user = user_stream_user(&call->user_stream);
        verdict = AUTHN_KNOWN;
    } else if (verdict == AUTHN_REFUSED && user_stream_user(&call->user_stream) != NULL) {
        /* The token was valid when the stream opened, and the client may have a newer one
         * by now. Clients answer this error by reopening the stream with that. */
        verdict = AUTHN_INVALID;
    }
    status = status_of(call, verdict, &who);
    if (status == API_OK && who.revision != 0 &&
        who.revision < kv_auth_revision(state_of(call))) {
        status = API_AUTH_OLD_REVISION;
    }
    status = status == API_OK ? count(call, who.user) : status;
    if (status == API_OK) {
        let_in(call, who.user);
        *user = who.user;
    }
    return status;
}

const char *authz_user(struct call *call)
{
    struct who who = {0};

    if (user_stream_user(&call->user_stream) != NULL) {
        return user_stream_user(&call->user_stream);
    }
    if (!kv_auth_enabled(state_of(call)) ||
        status_of(call, find(call, &who), &who) != API_OK) {
        return NULL;
    }
    return who.user;
}

/* The revision at which the credentials are known to be valid. A token that became
 * invalid while its call waited gets 0, which precedes every password. */
static uint64_t verified_revision(struct call *call)
{
    if (call->auth_revision != 0) {
        return call->auth_revision;
    }
    return call->token[0] != '\0' && is_void(call) ? 0 : kv_auth_revision(state_of(call));
}

static bool has_signed_token(const struct call *call)
{
    return call->auth_revision != 0 && call->method != RPC_Auth_Authenticate;
}

void authz_fill(struct call *call, struct arena *arena, Kvd__Command__Client *client)
{
    const char *name = call->from_gateway ? NULL : conn_peer_name(call->conn);

    kvd__command__client__init(client);
    client->key = key_gate_short_id(call);
    client->address = arena_text(arena, conn_address(call->conn));
    /* An unattended join's invitation is recognized by its creator's name. */
    if (call->user == NULL ||
        (!kv_auth_enabled(state_of(call)) && call->method != RPC_Discovery_Ask)) {
        client->certificate =
            name != NULL ? arena_text(arena, name) : client->certificate;
        return;
    }
    client->user = arena_text(arena, call->user);
    client->auth_revision = verified_revision(call);
    client->any_revision = kv_cluster_version(state_of(call)) >= CLUSTER_VERSION_10 &&
                           client->auth_revision != 0 && !has_signed_token(call);
}
