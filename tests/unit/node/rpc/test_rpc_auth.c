/* Users and tokens with whole members: what a client sees of them. */
/* STAGE = 2 */
#include <openssl/pem.h>
#include <sys/wait.h>
#include <unistd.h>

#include "node/auth/jws.h"
#include "tests/unit/node/hung_lane.h"
#include "tests/unit/node/watches.h"

#define COST 4
#define TTL  10 /* seconds */

static char token[SIGNER_TOKEN_MAX];
static const char *shown[3]; /* metadata of the calls */

static void open_quick(uint32_t n)
{
    open_world(n);
    for (uint32_t i = 1; i <= n; i++) {
        members[i].config.bcrypt_cost = COST;
        members[i].config.token_ttl_s = TTL;
        members[i].node->authn.passwords.cost = COST;
    }
    run_until_ready();
    connect_to(1);
    shown[0] = NULL;
}

static void one(void)
{
    open_quick(1);
}

static void three(void)
{
    open_quick(3);
}

/* The same, and any member can check a token without having heard of it. */
static void signing(void)
{
    static char path[] = "build/test_rpc_auth.XXXXXX";
    int fd = mkstemp(path);

    cr_assert_eq(write(fd, "a secret of 32 bytes, or of more", 32), 32);
    close(fd);
    signing_key = path;
    open_quick(3);
    unlink(path);
}

TestSuite(rpc_auth, .init = one, .fini = close_world);
TestSuite(rpc_auth_three, .init = three, .fini = close_world);
TestSuite(rpc_auth_signed, .init = signing, .fini = close_world);

/* Asks with the token, if there is one. */
static int call(const char *method, const void *request,
                const ProtobufCMessageDescriptor *reply)
{
    char path[96];

    snprintf(path, sizeof(path), "/etcdserverpb.%s", method);
    begin_with(path, request, reply, 20000, shown);
    return wait_answer();
}

static void show(const char *text)
{
    snprintf(token, sizeof(token), "%s", text);
    shown[0] = "token";
    shown[1] = token;
    shown[2] = NULL;
}

static int add_user(const char *name, const char *password)
{
    Etcdserverpb__AuthUserAddRequest req = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;

    req.name = (char *)name;
    req.password = (char *)password;
    return call("Auth/UserAdd", &req, NULL);
}

static int grant_role(const char *user, const char *role)
{
    Etcdserverpb__AuthUserGrantRoleRequest req =
        ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;

    req.user = (char *)user;
    req.role = (char *)role;
    return call("Auth/UserGrantRole", &req, NULL);
}

static int sign_in(const char *name, const char *password)
{
    Etcdserverpb__AuthenticateRequest req = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    int code;

    req.name = (char *)name;
    req.password = (char *)password;
    code =
        call("Auth/Authenticate", &req, &etcdserverpb__authenticate_response__descriptor);
    if (code == GRPC_OK) {
        show(((Etcdserverpb__AuthenticateResponse *)answer_reply)->token);
    }
    return code;
}

static int change_password(const char *name, const char *password)
{
    Etcdserverpb__AuthUserChangePasswordRequest req =
        ETCDSERVERPB__AUTH_USER_CHANGE_PASSWORD_REQUEST__INIT;

    req.name = (char *)name;
    req.password = (char *)password;
    return call("Auth/UserChangePassword", &req, NULL);
}

static int read_key(bool serializable)
{
    Etcdserverpb__RangeRequest req = ETCDSERVERPB__RANGE_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"k"};
    req.serializable = serializable;
    return call("KV/Range", &req, NULL);
}

static void enable(void)
{
    Etcdserverpb__AuthEnableRequest req = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;

    cr_assert_eq(add_user("root", "toor"), GRPC_OK);
    cr_assert_eq(grant_role("root", "root"), GRPC_OK);
    cr_assert_eq(add_user("alice", "wonder"), GRPC_OK);
    cr_assert_eq(call("Auth/AuthEnable", &req, NULL), GRPC_OK);
}

Test(rpc_auth, without_users_there_is_no_token)
{
    cr_assert_eq(sign_in("root", "toor"), GRPC_FAILED_PRECONDITION);
    cr_assert_str_eq(answer_text, "etcdserver: authentication is not enabled");
}

Test(rpc_auth, who_does_not_say_who_it_is_is_refused)
{
    enable();
    cr_assert_eq(read_key(false), GRPC_INVALID_ARGUMENT);
    cr_assert_str_eq(answer_text, "etcdserver: user name is empty");
    cr_assert_eq(sign_in("root", "wrong"), GRPC_INVALID_ARGUMENT);
    cr_assert_str_eq(answer_text,
                     "etcdserver: authentication failed, invalid user ID or password");
    cr_assert_eq(sign_in("nobody", "wrong"), GRPC_INVALID_ARGUMENT);
    cr_assert_str_eq(answer_text,
                     "etcdserver: authentication failed, invalid user ID or password");
    cr_assert_eq(members[1].node->metrics.counters[METRIC_AUTH_REFUSED], 3);
}

Test(rpc_auth, a_token_lives_as_long_as_it_is_used)
{
    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    cr_assert_eq(token[TOKEN_LETTERS], '.');
    for (int i = 0; i < 4; i++) {
        cr_assert_eq(read_key(false), GRPC_OK, "%s", answer_text);
        run_ms((TTL - 1) * 1000);
    }
    run_ms(2000);
    cr_assert_eq(read_key(false), GRPC_UNAUTHENTICATED);
    cr_assert_str_eq(answer_text, "etcdserver: invalid auth token");
}

Test(rpc_auth, another_password_voids_the_tokens_of_its_user_only)
{
    char alice[64];

    enable();
    cr_assert_eq(sign_in("alice", "wonder"), GRPC_OK);
    snprintf(alice, sizeof(alice), "%s", token);
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    cr_assert_eq(change_password("alice", "land"), GRPC_OK, "%s", answer_text);
    cr_assert_eq(read_key(false), GRPC_OK, "%s", answer_text);

    show(alice);
    cr_assert_eq(read_key(false), GRPC_UNAUTHENTICATED);
    cr_assert_eq(sign_in("alice", "wonder"), GRPC_INVALID_ARGUMENT);
    cr_assert_eq(sign_in("alice", "land"), GRPC_OK);
    cr_assert_eq(read_key(false), GRPC_PERMISSION_DENIED);
}

Test(rpc_auth, a_hash_may_be_sent_instead_of_a_password)
{
    Etcdserverpb__AuthUserAddRequest req = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    static char name[] = "go";
    /* base64 of $2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga: "allmine"
     */
    static char hash[] =
        "JDJhJDEwJFhhampRdk5odnZSdDVHU2VGazF4RmV5cVJyc3hraEJrVWlRZWcwZHQud"
        "1UxcUQ0YUZEY2dh";
    static char bad[] = "bm90IGEgaGFzaA==";

    req.name = name;
    req.hashedpassword = bad;
    cr_assert_eq(call("Auth/UserAdd", &req, NULL), GRPC_INVALID_ARGUMENT);
    req.hashedpassword = hash;
    cr_assert_eq(call("Auth/UserAdd", &req, NULL), GRPC_OK, "%s", answer_text);
    enable();
    cr_assert_eq(sign_in("go", "allmine"), GRPC_OK, "%s", answer_text);
}

Test(rpc_auth, a_password_of_more_than_72_bytes_is_refused)
{
    char password[80];

    memset(password, 'x', sizeof(password));
    password[sizeof(password) - 1] = '\0';
    cr_assert_eq(add_user("long", password), GRPC_UNKNOWN);
    cr_assert_str_eq(answer_text, "bcrypt: password length exceeds 72 bytes");
}

Test(rpc_auth, the_log_and_the_store_hold_no_token)
{
    struct tokens *tokens = &members[1].node->authn.simple;

    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    cr_assert_eq(tokens_count(tokens), 1);
    for (struct map_link *link = map_walk(&tokens->map, NULL); link != NULL;
         link = map_walk(&tokens->map, link)) {
        const struct token *kept = container_of(link, struct token, by_key);

        cr_assert_null(memmem(kept->key.bytes, kept->key.len, token, TOKEN_LETTERS));
    }
}

/* Asks a member that has not heard of root's new password, and hears of it only while the
 * call waits to be answered. */
static int ask_one_behind(const char *path, const void *request)
{
    uint32_t leader = leader_number();
    uint32_t behind = leader % 3 + 1;
    uint32_t other = behind % 3 + 1;
    struct sim_net *net = sim_world_net(world);
    char old[sizeof(token)];

    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    snprintf(old, sizeof(old), "%s", token);
    connect_to(leader);
    sim_net_cut(net, leader, behind, true);
    sim_net_cut(net, other, behind, true);
    cr_assert_eq(change_password("root", "other"), GRPC_OK, "%s", answer_text);

    connect_to(behind);
    show(old);
    begin_with(path, request, NULL, 20000, shown);
    run_ms(5);
    sim_net_heal(net);
    return wait_answer();
}

Test(rpc_auth_three, a_token_that_became_void_while_a_read_waits_reads_nothing)
{
    Etcdserverpb__RangeRequest req = ETCDSERVERPB__RANGE_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"k"};
    cr_assert_eq(ask_one_behind("/etcdserverpb.KV/Range", &req), GRPC_UNAUTHENTICATED);
    cr_assert_str_eq(answer_text, "etcdserver: invalid auth token");
}

Test(rpc_auth_three, a_token_that_became_void_meanwhile_lists_no_users)
{
    Etcdserverpb__AuthUserListRequest req = ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;

    cr_assert_eq(ask_one_behind("/etcdserverpb.Auth/UserList", &req),
                 GRPC_UNAUTHENTICATED);
}

Test(rpc_auth_three, a_token_that_became_void_changes_no_users)
{
    Etcdserverpb__AuthRoleAddRequest req = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;

    req.name = (char *)"late";
    cr_assert_eq(ask_one_behind("/etcdserverpb.Auth/RoleAdd", &req),
                 GRPC_UNAUTHENTICATED);
}

Test(rpc_auth_three, a_member_that_is_behind_asks_before_it_refuses_a_token)
{
    char ahead[64];

    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    connect_to(2);
    cr_assert_eq(read_key(true), GRPC_OK, "%s", answer_text);
    connect_to(3);
    cr_assert_eq(read_key(false), GRPC_OK, "%s", answer_text);

    snprintf(ahead, sizeof(ahead), "%.16s.%d", token, 1 << 30);
    show(ahead);
    cr_assert_eq(read_key(false), GRPC_UNAUTHENTICATED);
    cr_assert_str_eq(answer_text, "etcdserver: invalid auth token");
}

/* ---- signed tokens ---- */

static int status_of_member(void)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;

    return call("Maintenance/Status", &req, NULL);
}

static int add_role(const char *name)
{
    Etcdserverpb__AuthRoleAddRequest req = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;

    req.name = (char *)name;
    return call("Auth/RoleAdd", &req, NULL);
}

/* Each member, with the token that was shown last. */
static void expect_void(void)
{
    for (uint32_t i = 1; i <= n_members; i++) {
        connect_to(i);
        cr_expect_eq(read_key(false), GRPC_UNAUTHENTICATED);
        cr_expect_eq(status_of_member(), GRPC_UNAUTHENTICATED);
        cr_expect_eq(add_role("late"), GRPC_UNAUTHENTICATED);
    }
}

static void switch_auth(bool on)
{
    Etcdserverpb__AuthEnableRequest enabling = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    Etcdserverpb__AuthDisableRequest disabling = ETCDSERVERPB__AUTH_DISABLE_REQUEST__INIT;

    cr_assert_eq(on ? call("Auth/AuthEnable", &enabling, NULL)
                    : call("Auth/AuthDisable", &disabling, NULL),
                 GRPC_OK, "%s", answer_text);
}

Test(rpc_auth_signed, another_password_voids_those_from_before_at_every_member)
{
    char old[sizeof(token)];

    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK, "%s", answer_text);
    snprintf(old, sizeof(old), "%s", token);
    cr_assert_eq(change_password("root", "other"), GRPC_OK, "%s", answer_text);
    show(old);
    expect_void();
    cr_assert_eq(sign_in("root", "other"), GRPC_OK);
    cr_expect_eq(add_role("new"), GRPC_OK);
}

Test(rpc_auth_signed, those_of_others_go_on_but_for_keys)
{
    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    cr_assert_eq(change_password("alice", "other"), GRPC_OK);
    cr_expect_eq(status_of_member(), GRPC_OK, "%s", answer_text);
    cr_expect_eq(add_role("new"), GRPC_OK, "%s", answer_text);
    cr_expect_eq(read_key(false), GRPC_INVALID_ARGUMENT);
    cr_expect_str_eq(answer_text, "etcdserver: revision of auth store is old");
}

Test(rpc_auth_signed, those_from_before_auth_was_off_stay_void)
{
    char old[sizeof(token)];

    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    snprintf(old, sizeof(old), "%s", token);
    switch_auth(false);
    switch_auth(true);
    show(old);
    expect_void();
}

Test(rpc_auth_signed, a_member_that_is_behind_asks_before_it_believes_root)
{
    Etcdserverpb__AuthRoleAddRequest req = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;

    req.name = (char *)"late";
    cr_assert_eq(ask_one_behind("/etcdserverpb.Auth/RoleAdd", &req),
                 GRPC_UNAUTHENTICATED);
}

/* ---- writes that overlap a change ---- */

/* Root writes through a member that has not applied the change yet. */
static int put_behind(void (*change)(void))
{
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;
    uint32_t leader = leader_number();
    uint32_t behind = leader % 3 + 1;
    struct sim_net *net = sim_world_net(world);

    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    connect_to(leader);
    sim_net_cut(net, leader, behind, true);
    change();

    connect_to(behind);
    req.key = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"k"};
    req.value = req.key;
    begin_with("/etcdserverpb.KV/Put", &req, NULL, 20000, shown);
    run_ms(5);
    sim_net_heal(net);
    return wait_answer();
}

static void change_others(void)
{
    cr_assert_eq(add_role("other"), GRPC_OK, "%s", answer_text);
    cr_assert_eq(change_password("alice", "other"), GRPC_OK, "%s", answer_text);
}

static void change_own_password(void)
{
    cr_assert_eq(change_password("root", "other"), GRPC_OK, "%s", answer_text);
}

static void set_quota(uint64_t max_bytes)
{
    Kvd__V1__SetQuotaRequest req = KVD__V1__SET_QUOTA_REQUEST__INIT;

    req.prefix = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"k"};
    req.bytes_limit_case = KVD__V1__SET_QUOTA_REQUEST__BYTES_LIMIT_MAX_BYTES;
    req.max_bytes = max_bytes;
    begin_with("/kvd.v1.Sharing/SetQuota", &req, NULL, 20000, shown);
    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
}

static void raise_quota_and_change_own_password(void)
{
    set_quota(100);
    change_own_password();
}

Test(rpc_auth_three, a_write_survives_changes_of_other_users_and_roles)
{
    enable();
    cr_expect_eq(put_behind(change_others), GRPC_OK, "%s", answer_text);
}

Test(rpc_auth_signed, a_write_fails_after_any_change)
{
    enable();
    cr_expect_eq(put_behind(change_others), GRPC_INVALID_ARGUMENT);
    cr_expect_str_eq(answer_text, api_status_text(API_AUTH_OLD_REVISION));
}

Test(rpc_auth_three, a_write_fails_after_a_change_of_its_password)
{
    enable();
    cr_expect_eq(put_behind(change_own_password), GRPC_INVALID_ARGUMENT);
    cr_expect_str_eq(answer_text, api_status_text(API_AUTH_OLD_REVISION));
}

/* The member catches up to confirm the quota, and proposes only then. */
Test(rpc_auth_three, a_write_fails_if_its_token_became_invalid_while_it_waited)
{
    set_quota(1);
    enable();
    cr_expect_eq(put_behind(raise_quota_and_change_own_password), GRPC_INVALID_ARGUMENT);
    cr_expect_str_eq(answer_text, api_status_text(API_AUTH_OLD_REVISION));
}

/* ---- permissions of methods ---- */

static int get_user(const char *name)
{
    Etcdserverpb__AuthUserGetRequest req = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;

    req.name = (char *)name;
    return call("Auth/UserGet", &req, NULL);
}

Test(rpc_auth, a_user_sees_itself_and_root_sees_all_users)
{
    Etcdserverpb__AuthUserListRequest list = ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;

    enable();
    cr_assert_eq(sign_in("alice", "wonder"), GRPC_OK);
    cr_expect_eq(get_user("alice"), GRPC_OK);
    cr_expect_eq(get_user("root"), GRPC_PERMISSION_DENIED);
    cr_expect_eq(call("Auth/UserList", &list, NULL), GRPC_PERMISSION_DENIED);
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    cr_expect_eq(get_user("alice"), GRPC_OK);
    cr_expect_eq(call("Auth/UserList", &list, NULL), GRPC_OK);
}

static int list_leases(void)
{
    Etcdserverpb__LeaseLeasesRequest req = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;

    return call("Lease/LeaseLeases", &req,
                &etcdserverpb__lease_leases_response__descriptor);
}

Test(rpc_auth, a_lease_list_of_several_pages_needs_permission_for_every_lease)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__PutRequest attach = ETCDSERVERPB__PUT_REQUEST__INIT;
    const int64_t n = LIMIT_RANGE_WALK + 1;

    grant.ttl = 3600;
    for (grant.id = 1; grant.id <= n; grant.id++) {
        cr_assert_eq(call("Lease/LeaseGrant", &grant, NULL), GRPC_OK, "%s", answer_text);
    }
    enable();
    cr_assert_eq(sign_in("alice", "wonder"), GRPC_OK);
    cr_assert_eq(list_leases(), GRPC_OK, "%s", answer_text);
    cr_expect_eq(((Etcdserverpb__LeaseLeasesResponse *)answer_reply)->n_leases,
                 (size_t)n);

    attach.key = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"k"};
    attach.lease = n;
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    cr_assert_eq(call("KV/Put", &attach, NULL), GRPC_OK, "%s", answer_text);

    cr_expect_eq(list_leases(), GRPC_OK, "%s", answer_text);
    cr_assert_eq(sign_in("alice", "wonder"), GRPC_OK);
    cr_expect_eq(list_leases(), GRPC_PERMISSION_DENIED);
}

Test(rpc_auth_three, a_waiting_read_survives_the_password_change_of_another_user)
{
    Etcdserverpb__RangeRequest req = ETCDSERVERPB__RANGE_REQUEST__INIT;
    uint32_t leader = leader_number();
    uint32_t behind = leader % 3 + 1;
    struct sim_net *net = sim_world_net(world);

    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    connect_to(leader);
    sim_net_cut(net, leader, behind, true);
    cr_assert_eq(change_password("alice", "other"), GRPC_OK, "%s", answer_text);
    connect_to(behind);
    req.key = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"k"};
    begin_with("/etcdserverpb.KV/Range", &req, NULL, 20000, shown);
    run_ms(5);
    sim_net_heal(net);
    cr_expect_eq(wait_answer(), GRPC_OK, "%s", answer_text);
}

/* ---- streams ---- */

static void open_watch_stream(void)
{
    struct sim_host *host = sim_host_new(world, WATCHING_HOST, NULL);

    sim_host_run(host, &client_program, NULL);
    sim_rpc_open(&watching, sim_host_env(host), &watch_scheduler_events, NULL);
    sim_rpc_connect(&watching, "10.0.0.1:2379");
    run_ms(20);
    watching.streaming = true;
    watching.call =
        wire_call(watching.wire, "/etcdserverpb.Watch/Watch", "test", -1, shown);
    cr_assert_not_null(watching.call);
}

/* Whether a stream can still create a watch after its token has expired. */
static bool stream_outlives_token(uint64_t ttl_s)
{
    Etcdserverpb__WatchCreateRequest req = create_of("k", NULL);
    bool created;

    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    open_watch_stream();
    create_with(&req);
    run_ms((ttl_s + 2) * 1000);
    cr_assert_eq(read_key(false), GRPC_UNAUTHENTICATED);
    send_create(&req);
    created = !next_heard()->canceled;
    sim_rpc_close(&watching);
    forget_heard();
    return created;
}

Test(rpc_auth, a_watch_ends_when_a_part_of_its_range_is_revoked)
{
    Etcdserverpb__AuthRoleGrantPermissionRequest grant =
        ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;
    Authpb__Permission permission = AUTHPB__PERMISSION__INIT;
    Etcdserverpb__PutRequest secret = ETCDSERVERPB__PUT_REQUEST__INIT;

    enable();
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    cr_assert_eq(add_role("readers"), GRPC_OK);
    cr_assert_eq(grant_role("alice", "readers"), GRPC_OK);
    grant.name = (char *)"readers";
    grant.perm = &permission;
    permission.key = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"k"};
    cr_assert_eq(call("Auth/RoleGrantPermission", &grant, NULL), GRPC_OK);
    permission.range_end = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)""};
    cr_assert_eq(call("Auth/RoleGrantPermission", &grant, NULL), GRPC_OK);
    cr_assert_eq(sign_in("alice", "wonder"), GRPC_OK);
    open_watch_stream();
    create("k", "", 0);

    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    permission.permtype = AUTHPB__PERMISSION__TYPE__WRITE; /* only "k" stays readable */
    cr_assert_eq(call("Auth/RoleGrantPermission", &grant, NULL), GRPC_OK);
    secret.key = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"s"};
    cr_assert_eq(call("KV/Put", &secret, NULL), GRPC_OK);

    cr_expect_not_null(strstr(next_heard()->cancel_reason, "permission denied"));
    sim_rpc_close(&watching);
    forget_heard();
}

Test(rpc_auth, a_stream_outlives_its_simple_token)
{
    cr_expect(stream_outlives_token(TTL));
}

Test(rpc_auth_signed, a_stream_gets_no_new_watch_with_an_expired_token)
{
    cr_expect_not(stream_outlives_token(members[1].config.token.ttl_s));
}

Test(rpc_auth, a_stream_needs_no_token_while_auth_is_disabled)
{
    open_watch_stream();
    create("k", NULL, 0);
    sim_rpc_close(&watching);
    forget_heard();
}

/* ---- quorum loss ---- */

static bool is_privileged(struct stream *stream)
{
    return true;
}

static void lose_quorum(void)
{
    kill_member(2);
    kill_member(3);
    run_ms(3000);
    cr_assert_eq(members[1].node->status.leader, 0);
}

Test(rpc_auth_three, only_root_on_a_privileged_connection_logs_in_without_a_leader)
{
    static struct net_ops ops;
    struct net *net = sim_host_env(members[1].host)->net;

    enable();
    lose_quorum();
    cr_expect_eq(sign_in("root", "toor"), GRPC_UNAVAILABLE, "%s", answer_text);
    ops = *net->ops;
    ops.peer_is_privileged = is_privileged;
    net->ops = &ops;
    cr_expect_eq(sign_in("root", "wrong"), GRPC_UNAVAILABLE, "%s", answer_text);
    cr_expect_eq(sign_in("alice", "wonder"), GRPC_UNAVAILABLE, "%s", answer_text);
    cr_expect_eq(sign_in("root", "toor"), GRPC_OK, "%s", answer_text);
}

/* An isolated member learns of the new password while it compares the old one. */
Test(rpc_auth_three, a_login_without_a_leader_fails_if_its_password_changes_meanwhile)
{
    static struct net_ops ops;
    Etcdserverpb__AuthenticateRequest req = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    uint32_t leader = leader_number();
    uint32_t behind = leader % 3 + 1;
    struct net *net = sim_host_env(members[behind].host)->net;

    ops = *net->ops;
    ops.peer_is_privileged = is_privileged;
    net->ops = &ops;
    enable();
    connect_to(leader);
    cr_assert_eq(sign_in("root", "toor"), GRPC_OK);
    sim_net_cut(sim_world_net(world), leader, behind, true);
    sim_net_cut(sim_world_net(world), behind % 3 + 1, behind, true);
    change_own_password();
    run_ms(3000);

    connect_to(behind);
    hang_lane(behind, ENV_LANE_PASSWORDS);
    req.name = (char *)"root";
    req.password = (char *)"toor";
    begin("/etcdserverpb.Auth/Authenticate", &req, NULL, 20000);
    while (hung.n_jobs == 0 && !answered) {
        run_ms(10);
    }
    sim_net_heal(sim_world_net(world));
    run_ms(3000);
    cr_assert_not(answered, "%s", answer_text);
    resume_lane();

    cr_expect_eq(wait_answer(), GRPC_UNAVAILABLE, "%s", answer_text);
    cr_expect_eq(sign_in("root", "other"), GRPC_OK, "%s", answer_text);
}

Test(rpc_auth_three, the_audit_log_names_a_user_whose_call_ends_before_its_check)
{
    char line[2048];
    bool found = false;
    FILE *file;

    set_text(&members[1].config.audit_log, mem_printf("%s/audit", base_dir));
    kill_member(1);
    start_member(1);
    run_until_ready();
    connect_to(1);
    enable();
    cr_assert_eq(sign_in("alice", "wonder"), GRPC_OK);
    lose_quorum();
    cr_assert_eq(add_role("late"), GRPC_UNAVAILABLE, "%s", answer_text);
    run_ms(2000);
    file = fopen(members[1].config.audit_log, "r");
    cr_assert_not_null(file);
    while (fgets(line, sizeof(line), file) != NULL) {
        found |= strstr(line, "RoleAdd") != NULL && strstr(line, "alice") != NULL;
    }
    fclose(file);
    cr_expect(found);
}

/* ---- token issuers ---- */

static FILE *create_file(const char *name)
{
    char *path = mem_printf("%s/%s", base_dir, name);
    FILE *file = fopen(path, "w");

    cr_assert_not_null(file);
    free(path);
    return file;
}

/* The issuer's command prints only this key from now on. */
static void publish_key(EVP_PKEY *key)
{
    FILE *file = create_file("key");

    cr_assert(PEM_write_PUBKEY(file, key));
    fclose(file);
}

/* Simulated time does not advance while the issuer's command runs. */
static void run_with_commands_ms(int ms)
{
    for (int i = 0; i < ms; i++) {
        siginfo_t info;

        run_ms(1);
        waitid(P_ALL, 0, &info, WEXITED | WNOWAIT);
    }
}

static int status_with_key(const char *algorithm, EVP_PKEY *key)
{
    Etcdserverpb__StatusRequest req = ETCDSERVERPB__STATUS_REQUEST__INIT;
    char *claims = mem_printf(
        "{\"iss\":\"us\",\"aud\":\"kvd\",\"sub\":\"alice\",\"exp\":%" PRId64 "}",
        env_wall_ms(sim_host_env(members[1].host)) / 1000 + 60);
    struct buf text = BUF_INIT(4096);

    cr_assert(jws_sign(jws_find(algorithm), key, slice_str(claims), &text));
    buf_append(&text, "", 1);
    show((const char *)buf_slice(&text).ptr);
    buf_close(&text);
    free(claims);
    begin_with("/etcdserverpb.Maintenance/Status", &req, NULL, 20000, shown);
    run_with_commands_ms(2 * LIMIT_KEYS_GAP_MS);
    cr_assert(answered, "the call still waits for keys");
    return answer_code;
}

Test(rpc_auth, a_token_with_an_unknown_key_waits_for_the_issuers_command)
{
    EVP_PKEY *old_key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    EVP_PKEY *new_key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    FILE *file = create_file("issuers");

    fputs("- issuer: us\n  audience: kvd\n  keys_command: cat key\n  user: sub\n", file);
    fclose(file);
    publish_key(old_key);
    enable();
    kill_member(1);
    set_text(&members[1].config.token_issuers, mem_printf("%s/issuers", base_dir));
    start_member(1);
    run_with_commands_ms(3000);
    connect_to(1);
    publish_key(new_key);
    cr_expect_eq(status_with_key("EdDSA", new_key), GRPC_OK, "%s", answer_text);
    cr_expect_eq(status_with_key("ES256", old_key), GRPC_UNAUTHENTICATED, "%s",
                 answer_text);
    EVP_PKEY_free(new_key);
    EVP_PKEY_free(old_key);
}
