/* The Auth service: users, roles and their permissions, and tokens for passwords.
 *
 * Changes are commands of the log. Passwords never get there: they are hashed, or
 * compared, on the work lane first (password_queue.h), and taken out of the request; the
 * rest is what RPC_SECRET in a method's row does. What is read is read behind a read
 * gate. What can fail: what kv/auth/auth.h says; too many passwords that wait. */
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/node_parts.h"
#include "node/rpc/authz.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"

#define WRONG_AGAIN_MS 200
#define REVISION_TRIES 8 /* users and roles change while passwords are compared */

/* ---- reads ---- */

static void status_now(struct call *call)
{
    Etcdserverpb__AuthStatusResponse *reply = NULL;
    enum api_status status = kv_auth_status(call->node->kv, &call->arena, &reply);

    call_answer(call, status, (ProtobufCMessage *)reply);
}

void rpc_auth_status(struct call *call)
{
    call_read_index(call, status_now);
}

static void user_get_now(struct call *call)
{
    const Etcdserverpb__AuthUserGetRequest *req =
        (const Etcdserverpb__AuthUserGetRequest *)call->request;
    Etcdserverpb__AuthUserGetResponse *reply = NULL;
    bool own = call->user != NULL && strcmp(call->user, req->name) == 0;
    enum api_status status = authz_self(call, own);

    if (status == API_OK) {
        status = kv_auth_user_get(call->node->kv, req, &call->arena, &reply);
    }
    call_answer(call, status, (ProtobufCMessage *)reply);
}

void rpc_user_get(struct call *call)
{
    call_read_index(call, user_get_now);
}

static void user_list_now(struct call *call)
{
    Etcdserverpb__AuthUserListResponse *reply = NULL;
    enum api_status status = authz_root(call);

    if (status == API_OK) {
        status = kv_auth_user_list(call->node->kv, &call->arena, &reply);
    }
    call_answer(call, status, (ProtobufCMessage *)reply);
}

void rpc_user_list(struct call *call)
{
    call_read_index(call, user_list_now);
}

static void role_get_now(struct call *call)
{
    const Etcdserverpb__AuthRoleGetRequest *req =
        (const Etcdserverpb__AuthRoleGetRequest *)call->request;
    const struct kv *kv = call->node->kv;
    Etcdserverpb__AuthRoleGetResponse *reply = NULL;
    bool own = call->user != NULL && kv_auth_has_role(kv, call->user, req->role);
    enum api_status status = authz_self(call, own);

    if (status == API_OK) {
        status = kv_auth_role_get(kv, req, &call->arena, &reply);
    }
    call_answer(call, status, (ProtobufCMessage *)reply);
}

void rpc_role_get(struct call *call)
{
    call_read_index(call, role_get_now);
}

static void role_list_now(struct call *call)
{
    Etcdserverpb__AuthRoleListResponse *reply = NULL;
    enum api_status status = authz_root(call);

    if (status == API_OK) {
        status = kv_auth_role_list(call->node->kv, &call->arena, &reply);
    }
    call_answer(call, status, (ProtobufCMessage *)reply);
}

void rpc_role_list(struct call *call)
{
    call_read_index(call, role_list_now);
}

/* ---- passwords at work ---- */

/* In the memory of the call. */
struct work {
    struct password_job job;
    struct call *call;
    void (*go_on)(struct call *call); /* when the job is done */
    char letters[TOKEN_LETTERS + 1];  /* of a simple token or a random password */
    char *token;                      /* a signed token */
    Kvd__Command__Authenticate command;
    uint64_t revision; /* of users and roles when the password was compared */
    unsigned tries;
};

static struct work *work_of(struct call *call)
{
    return call->owner;
}

static void on_work_done(struct password_job *job)
{
    struct work *work = container_of(job, struct work, job);

    work->token = arena_text(&work->call->arena, job->token);
    call_resume(work->call, work->go_on);
}

static void on_ended(struct call *call)
{
    passwords_leave(&work_of(call)->job);
}

static const struct call_events work_events = {.on_close = on_ended};

static struct work *work_new(struct call *call)
{
    struct work *work = arena_zero(&call->arena, sizeof(*work));

    work->call = call;
    call->owner = work;
    call->events = &work_events;
    return work;
}

/* Who shows a wrong password again does so in a loop, most likely: with a pause it costs
 * next to nothing. */
static void known_before(struct call *call)
{
    const struct work *work = work_of(call);

    if (work->job.matches) {
        work->go_on(call);
    } else {
        slow_call_park(call);
        call_pause(call, WRONG_AGAIN_MS, work->go_on);
    }
}

static void work_start(struct work *work, const char *password,
                       void (*go_on)(struct call *call))
{
    struct call *call = work->call;
    struct passwords *passwords = &call->node->authn.passwords;
    const char *address = arena_text(&call->arena, conn_address(call->conn));

    work->go_on = go_on;
    work->job.done = on_work_done;
    work->job.client = slice_before_last(slice_str(address), ':');
    switch (passwords_submit(passwords, &work->job, password)) {
    case PASSWORDS_KNOWN:
        known_before(call);
        break;
    case PASSWORDS_WAIT:
        call_stages_enter(call, STAGE_ADMISSION);
        call_hold(call);
        break;
    case PASSWORDS_GUESSED:
        limits_refuse(&call->node->metrics.limits, LIMIT_KIND_GUESSES);
        wire_retry_after(call->stream, work->job.wait_ms);
        call_fail(call, API_AUTH_GUESSES);
        break;
    case PASSWORDS_FULL:
        limits_refuse(&call->node->metrics.limits, LIMIT_KIND_PASSWORDS);
        wire_retry_after(call->stream, passwords_wait_ms(passwords));
        call_fail(call, API_TOO_MANY_REQUESTS);
        break;
    }
}

/* ---- changes with a password ---- */

/* Both requests that bring a password, seen as one. */
struct password_field {
    char **password;
    char **hashed;
};

/* As kv wants it: the hash, without base64. */
static char *decode_hash(struct arena *arena, const char *base64)
{
    size_t len = PASSWORD_HASH_LEN / 3 * 4;
    char *hash = arena_zero(arena, PASSWORD_HASH_LEN + 1);

    if (strlen(base64) != len ||
        EVP_DecodeBlock((uint8_t *)hash, (const uint8_t *)base64, (int)len) !=
            PASSWORD_HASH_LEN ||
        !password_hash_valid(slice_of(hash, PASSWORD_HASH_LEN))) {
        return NULL;
    }
    return hash;
}

static struct password_field field_of(struct call *call)
{
    if (call->method == RPC_Auth_UserAdd) {
        Etcdserverpb__AuthUserAddRequest *req =
            (Etcdserverpb__AuthUserAddRequest *)call->request;

        return (struct password_field){&req->password, &req->hashedpassword};
    }
    Etcdserverpb__AuthUserChangePasswordRequest *req =
        (Etcdserverpb__AuthUserChangePasswordRequest *)call->request;

    return (struct password_field){&req->password, &req->hashedpassword};
}

/* Before cluster version 9, the entry succeeds but leaves such a user without a password.
 * Only the state after the entry shows that: before it, this member may lag. */
static void password_changed(struct call *call, enum api_status status,
                             ProtobufCMessage *response)
{
    const Etcdserverpb__AuthUserChangePasswordRequest *req =
        (const Etcdserverpb__AuthUserChangePasswordRequest *)call->request;
    struct kv_auth_user user;

    if (status == API_OK && kv_auth_find_user(call->node->kv, req->name, &user) &&
        user.no_password) {
        call_fail(call, API_PASSWORD_VERSION);
    } else {
        call_answer(call, status, response);
    }
}

static void propose_password(struct call *call)
{
    call_propose(call, call->request,
                 call->method == RPC_Auth_UserAdd ? call_answer : password_changed);
}

static void hashed(struct call *call)
{
    *field_of(call).hashed = work_of(call)->job.made;
    propose_password(call);
}

/* A hash that was sent tells nothing of that. */
static bool is_short(const struct call *call, const char *password)
{
    size_t n = 0;

    for (const char *c = password; *c != '\0'; c++) {
        n += ((uint8_t)*c & 0xc0) != 0x80; /* what goes on with a character of UTF-8 */
    }
    return n < call->node->config->min_password;
}

static void refuse_short(struct call *call)
{
    char text[96];

    limits_refuse(&call->node->metrics.limits, LIMIT_KIND_PASSWORD_LENGTH);
    snprintf(text, sizeof(text),
             "kvd: a password must have at least %u characters (--min-password-length)",
             call->node->config->min_password);
    call_fail_text(call, GRPC_INVALID_ARGUMENT, text);
}

/* Who sends a password has it hashed here; else the hash that was sent counts. */
static void take_password(struct call *call)
{
    struct password_field field = field_of(call);
    char *password = *field.password;

    *field.password = (char *)protobuf_c_empty_string;
    if (password[0] == '\0' && (*field.hashed)[0] != '\0') {
        *field.hashed = decode_hash(&call->arena, *field.hashed);
        if (*field.hashed == NULL) {
            call_fail(call, API_AUTH_HASH);
        } else {
            propose_password(call);
        }
    } else if (strlen(password) > PASSWORD_MAX) {
        call_fail_text(call, GRPC_UNKNOWN, PASSWORD_TOO_LONG);
    } else if (is_short(call, password)) {
        refuse_short(call);
    } else {
        struct work *work = work_new(call);

        work->job.is_real = password[0] != '\0';
        work_start(work, password, hashed);
    }
}

void rpc_user_add(struct call *call)
{
    Etcdserverpb__AuthUserAddRequest *req =
        (Etcdserverpb__AuthUserAddRequest *)call->request;

    if (req->name[0] == '\0') {
        call_fail(call, API_USER_EMPTY);
    } else if (req->options != NULL && req->options->no_password) {
        req->password = (char *)protobuf_c_empty_string;
        req->hashedpassword = (char *)protobuf_c_empty_string;
        rpc_propose(call);
    } else {
        take_password(call);
    }
}

/* Ends password login by storing a password that nobody knows, which members of every
 * version understand. A user without a password gets no entry, because it would enable
 * password login. A missing user does, so that a retry finds its first result. */
static void remove_password(struct call *call)
{
    const Etcdserverpb__AuthUserChangePasswordRequest *req =
        (const Etcdserverpb__AuthUserChangePasswordRequest *)call->request;
    Etcdserverpb__AuthUserChangePasswordResponse reply =
        ETCDSERVERPB__AUTH_USER_CHANGE_PASSWORD_RESPONSE__INIT;
    enum api_status status = authz_root(call);
    struct kv_auth_user user;

    if (status != API_OK) {
        call_fail(call, status);
    } else if (kv_auth_find_user(call->node->kv, req->name, &user) && user.no_password) {
        call_reply(call, &reply.base);
    } else if (is_short(call, "")) {
        refuse_short(call);
    } else {
        struct work *work = work_new(call);
        uint16_t random[TOKEN_LETTERS];

        env_random(call->node->env, random, sizeof(random));
        token_letters(random, work->letters);
        work_start(work, work->letters, hashed);
    }
}

void rpc_user_change_password(struct call *call)
{
    struct password_field field = field_of(call);

    if ((*field.password)[0] == '\0' && (*field.hashed)[0] == '\0') {
        call_read_index(call, remove_password); /* a lagging member may miss a password */
    } else {
        take_password(call);
    }
}

/* ---- authenticate ---- */

static void compare_now(struct call *call);

/* For a login that cannot be written to the Raft log. The password must have been checked
 * against the current users, because only a later change invalidates the token. */
static void issue_local(struct call *call)
{
    Etcdserverpb__AuthenticateResponse reply = ETCDSERVERPB__AUTHENTICATE_RESPONSE__INIT;
    struct node *node = call->node;
    struct work *work = work_of(call);
    char token[TOKEN_LETTERS + 22];

    if (work->revision == kv_auth_revision(node->kv)) {
        snprintf(token, sizeof(token), "%s.%" PRIu64, work->letters,
                 kv_applied_index(node->kv));
        authn_add_local_token(&node->authn, token, call->user);
        reply.token = arena_text(&call->arena, token);
        call_reply(call, &reply.base);
    } else if (work->tries < REVISION_TRIES) {
        compare_now(call);
    } else {
        call_fail(call, API_AUTH_OLD_REVISION);
    }
}

/* The token is made of the letters that only we know, and the index of the entry. */
static void authenticated(struct call *call, enum api_status status,
                          ProtobufCMessage *response)
{
    Etcdserverpb__AuthenticateResponse *reply =
        (Etcdserverpb__AuthenticateResponse *)response;
    struct work *work = work_of(call);
    const char *index;
    char *token;

    if (status == API_AUTH_OLD_REVISION && work->tries < REVISION_TRIES) {
        compare_now(call);
        return;
    }
    if (status == API_DISK_FULL) {
        issue_local(call); /* reads continue on full disks, so logins must too */
        return;
    }
    if (status != API_OK) {
        call_fail(call, status);
        return;
    }
    index = strrchr(reply->token, '.');
    CHECK(index != NULL);
    token = arena_alloc(&call->arena, TOKEN_LETTERS + strlen(index) + 1);
    memcpy(token, work->letters, TOKEN_LETTERS);
    strcpy(token + TOKEN_LETTERS, index);
    reply->token = token;
    call_reply(call, &reply->base);
}

/* Every member learns of the token, by what hides its letters. */
static void issue_simple(struct call *call)
{
    const char *name = ((Etcdserverpb__AuthenticateRequest *)call->request)->name;
    struct work *work = work_of(call);
    char *hidden = arena_alloc(&call->arena, TOKEN_HIDDEN + 1);
    uint16_t random[TOKEN_LETTERS];

    env_random(call->node->env, random, sizeof(random));
    token_letters(random, work->letters);
    token_hide(slice_str(work->letters), hidden);
    kvd__command__authenticate__init(&work->command);
    work->command.user = (char *)name;
    work->command.letters = hidden;
    call->user = name;
    call->auth_revision = work->revision;
    if (call->unconfirmed) {
        issue_local(call);
    } else {
        call_propose(call, &work->command.base, authenticated);
    }
}

static void issue_signed(struct call *call)
{
    Etcdserverpb__AuthenticateResponse reply = ETCDSERVERPB__AUTHENTICATE_RESPONSE__INIT;
    struct work *work = work_of(call);

    if (work->revision != kv_auth_revision(call->node->kv) &&
        work->tries < REVISION_TRIES) {
        compare_now(call);
    } else if (work->token[0] == '\0') {
        call_fail(call, API_NO_SIGNING_KEY);
    } else {
        reply.token = work->token;
        call_reply(call, &reply.base);
    }
}

/* Without a quorum, only an administrator logs in, and no refusal is final: another
 * member may know a newer password. */
static enum api_status login_status(const struct call *call, const char *name, bool valid)
{
    if (call->unconfirmed && !(valid && kv_auth_is_admin(call->node->kv, name))) {
        return API_NO_LEADER;
    }
    return valid ? API_OK : API_AUTH_FAILED;
}

static void warn_of_empty_password(struct call *call, const char *name)
{
    if (log_limit_allows(&call->node->authn.empty_logins, "empty passwords",
                         env_mono_ms(call->node->env))) {
        log_warn("empty-password",
                 "a client logged in with an empty password; unless the account is "
                 "public, set one with kvctl user passwd",
                 LOG_TEXT("user", name), LOG_TEXT("client", conn_address(call->conn)));
    }
}

static void compared(struct call *call)
{
    const Etcdserverpb__AuthenticateRequest *req =
        (const Etcdserverpb__AuthenticateRequest *)call->request;
    enum api_status status = login_status(call, req->name, work_of(call)->job.matches);

    if (status != API_OK) {
        call_fail(call, status);
        return;
    }
    if (req->password[0] == '\0') {
        warn_of_empty_password(call, req->name);
    }
    if (call->node->authn.signer != NULL) {
        issue_signed(call);
    } else {
        issue_simple(call);
    }
}

/* An empty password never makes the holder of a certificate another user, and never
 * stands in for a real one. Otherwise the certificate's user continues without a token,
 * which would outlive a revoked key. The gateway needs a token, so there the password
 * must match too. Returns whether the call was answered. */
static bool answer_by_certificate(struct call *call, const char *name, struct slice hash)
{
    Etcdserverpb__AuthenticateResponse reply = ETCDSERVERPB__AUTHENTICATE_RESPONSE__INIT;
    enum authz_holder holder = authz_certificate_holder(call, name);
    bool is_own = holder == AUTHZ_HOLDER_SAME;

    if (holder == AUTHZ_HOLDER_UNKNOWN || (is_own && call->from_gateway)) {
        return false;
    }
    call_answer(call, login_status(call, name, is_own && !password_is_real(hash)),
                &reply.base);
    return true;
}

static void compare_now(struct call *call)
{
    const Etcdserverpb__AuthenticateRequest *req =
        (const Etcdserverpb__AuthenticateRequest *)call->request;
    struct authn *authn = &call->node->authn;
    const struct kv *kv = call->node->kv;
    struct work *work = work_of(call);
    struct kv_auth_user user = {0};

    if (!kv_auth_enabled(kv)) {
        call_fail(call, API_AUTH_NOT_ENABLED);
        return;
    }
    if (kv_auth_find_user(kv, req->name, &user) && user.no_password) {
        call_fail(call, API_NO_PASSWORD_USER);
        return;
    }
    if (req->password[0] == '\0' &&
        answer_by_certificate(call, req->name, user.password)) {
        return;
    }
    work->tries++;
    work->revision = kv_auth_revision(kv);
    work->job = (struct password_job){
        .hash = user.password,
        .compare = true,
        .signer = authn->signer,
        .claims.revision = work->revision,
    };
    work->job.claims.ends_s =
        env_wall_ms(call->node->env) / 1000 + call->node->config->token.ttl_s;
    snprintf(work->job.claims.user, sizeof(work->job.claims.user), "%s", req->name);
    work_start(work, req->password, compared);
}

void rpc_authenticate(struct call *call)
{
    work_new(call);
    call_read_index(call, compare_now);
}
