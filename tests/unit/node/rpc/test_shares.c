/* One user cannot exhaust what the users of a member share. Large budgets are not filled:
 * the tests charge the careless user as if they were. */
#include "api/bytes.h"
#include "node/propose/proposals_private.h"
#include "tests/unit/node/members.h"
#include "v3lock.pb-c.h"

#define N_FLOOD    10
#define SHARE(max) ((max) / 4 * 3)

static char careless[SIGNER_TOKEN_MAX];
static char careful[SIGNER_TOKEN_MAX];
static char root[SIGNER_TOKEN_MAX];
static struct node *node;
static struct account *account; /* of the careless user */

static void begin_as(const char *token, const char *path, const void *request,
                     const ProtobufCMessageDescriptor *reply)
{
    const char *const metadata[] = {"token", token, NULL};

    begin_with(path, request, reply, 20000, metadata);
}

static int ask_as(const char *token, const char *path, const void *request)
{
    begin_as(token, path, request, NULL);
    return wait_answer();
}

static void add_user(const char *name, const char *role)
{
    Etcdserverpb__AuthUserAddRequest add = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant =
        ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;

    add.name = add.password = grant.user = (char *)name;
    grant.role = (char *)role;
    cr_assert_eq(ask("/etcdserverpb.Auth/UserAdd", &add, NULL), GRPC_OK);
    cr_assert_eq(ask("/etcdserverpb.Auth/UserGrantRole", &grant, NULL), GRPC_OK);
}

static void add_team_role(void)
{
    Etcdserverpb__AuthRoleAddRequest add = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    Etcdserverpb__AuthRoleGrantPermissionRequest grant =
        ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;
    Authpb__Permission permission = AUTHPB__PERMISSION__INIT;

    permission.permtype = AUTHPB__PERMISSION__TYPE__READWRITE;
    permission.key = api_bytes(slice_str("a"));
    permission.range_end = api_bytes(slice_str("z"));
    add.name = grant.name = (char *)"team";
    grant.perm = &permission;
    cr_assert_eq(ask("/etcdserverpb.Auth/RoleAdd", &add, NULL), GRPC_OK);
    cr_assert_eq(ask("/etcdserverpb.Auth/RoleGrantPermission", &grant, NULL), GRPC_OK);
}

static void sign_in(const char *name, char token[SIGNER_TOKEN_MAX])
{
    Etcdserverpb__AuthenticateRequest req = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;

    req.name = req.password = (char *)name;
    cr_assert_eq(ask("/etcdserverpb.Auth/Authenticate", &req,
                     &etcdserverpb__authenticate_response__descriptor),
                 GRPC_OK);
    (void)snprintf(token, SIGNER_TOKEN_MAX, "%s",
                   ((Etcdserverpb__AuthenticateResponse *)answer_reply)->token);
}

static void open_teams(void)
{
    Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;

    open_world(1);
    node = members[1].node;
    members[1].config.bcrypt_cost = node->authn.passwords.cost = 4;
    members[1].config.token_ttl_s = 300;
    run_until_ready();
    connect_to(1);
    add_team_role();
    add_user("root", "root");
    add_user("careless", "team");
    add_user("careful", "team");
    cr_assert_eq(ask("/etcdserverpb.Auth/AuthEnable", &enable, NULL), GRPC_OK);
    sign_in("root", root);
    sign_in("careless", careless);
    sign_in("careful", careful);
    account = accounts_hold(&node->calls.accounts, "careless");
}

static void close_teams(void)
{
    account_drop(account);
    close_world();
}

TestSuite(shares, .init = open_teams, .fini = close_teams);

/* ---- further connections ---- */

struct other {
    struct sim_rpc rpc;
    int code; /* -1: not answered */
    bool is_watching;
    char reason[256];
};

static void other_heard(void *owner, struct slice message)
{
    struct other *other = owner;
    Etcdserverpb__WatchResponse *res =
        etcdserverpb__watch_response__unpack(NULL, message.len, message.ptr);

    other->is_watching = res->created && !res->canceled;
    (void)snprintf(other->reason, sizeof(other->reason), "%s", res->cancel_reason);
    etcdserverpb__watch_response__free_unpacked(res, NULL);
}

static void other_answered(void *owner, int code, const char *text, struct slice reply)
{
    ((struct other *)owner)->code = code;
}

static void other_lost(void *owner)
{
}

static void other_changed(void *owner, bool up)
{
}

static void other_open(struct other *other, const char *token)
{
    static const struct sim_rpc_events events = {.heard = other_heard,
                                                 .answered = other_answered,
                                                 .lost = other_lost,
                                                 .changed = other_changed};

    *other = (struct other){.code = -1};
    sim_rpc_open(&other->rpc, sim_host_env(client_host), &events, other);
    sim_rpc_connect(&other->rpc, "10.0.0.1:2379");
    run_ms(20);
    (void)snprintf(other->rpc.token, sizeof(other->rpc.token), "%.63s", token);
}

/* ---- watches ---- */

static bool may_watch(const char *token)
{
    Etcdserverpb__WatchRequest req = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    struct other other;

    create.key = api_bytes(slice_str("key"));
    req.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    req.create_request = &create;
    other_open(&other, token);
    sim_rpc_begin(&other.rpc, "/etcdserverpb.Watch/Watch", false);
    sim_rpc_send(&other.rpc, &req.base);
    run_ms(100);
    cr_expect(other.is_watching || strstr(other.reason, "reached its share") != NULL,
              "%s", other.reason);
    sim_rpc_close(&other.rpc);
    run_ms(100);
    return other.is_watching;
}

Test(shares, a_user_leaves_a_quarter_of_the_watchers)
{
    account->n_watchers = node->watching.n_watchers = SHARE(LIMIT_WATCHERS) - 1;
    cr_expect(may_watch(careless));
    cr_expect_eq(account->n_watchers, SHARE(LIMIT_WATCHERS) - 1, "it was released");
    cr_expect_eq(account->watched_bytes, 0);

    account->n_watchers = node->watching.n_watchers = SHARE(LIMIT_WATCHERS);
    cr_expect_not(may_watch(careless));
    cr_expect(may_watch(careful));
    account->n_watchers = node->watching.n_watchers = 0;
}

/* Watchers of one range share its memory, but each is charged for its key. */
Test(shares, the_keys_that_a_user_watches_are_limited)
{
    account->watched_bytes = POOL_USER_FACTOR * LIMIT_WATCH_RANGES;
    cr_expect_not(may_watch(careless));
    cr_expect(may_watch(careful));
    account->watched_bytes = 0;
    cr_expect(may_watch(careless));
}

/* ---- writes ---- */

static Etcdserverpb__PutRequest put_of(size_t size)
{
    static uint8_t value[MIB];
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;

    req.key = api_bytes(slice_str("key"));
    req.value = api_bytes(slice_of(value, size));
    return req;
}

static void expect_write_share(size_t *own, size_t *all, size_t max)
{
    Etcdserverpb__PutRequest req = put_of(1);

    *own = *all = SHARE(max) - 1;
    cr_expect_eq(ask_as(careless, "/etcdserverpb.KV/Put", &req), GRPC_OK);
    cr_expect_eq(*own, SHARE(max) - 1, "it was released");

    *own = *all = SHARE(max);
    cr_expect_eq(ask_as(careless, "/etcdserverpb.KV/Put", &req), GRPC_RESOURCE_EXHAUSTED);
    cr_expect_eq(ask_as(careful, "/etcdserverpb.KV/Put", &req), GRPC_OK);
    *own = *all = 0;
}

Test(shares, a_user_leaves_a_quarter_of_the_pending_writes_and_of_their_bytes)
{
    expect_write_share(&account->n_commands, &node->proposals->n_ops,
                       LIMIT_PENDING_CALLS);
    expect_write_share(&account->command_bytes, &node->proposals->bytes,
                       LIMIT_PENDING_BYTES);
}

Test(shares, a_large_write_passes_the_flood_of_another_user)
{
    Etcdserverpb__PutRequest req = put_of(MIB);
    int64_t before = kv_revision(node->kv);
    struct other flood[N_FLOOD];

    for (size_t i = 0; i < N_FLOOD; i++) {
        other_open(&flood[i], careless);
    }
    for (size_t i = 0; i < N_FLOOD; i++) {
        sim_rpc_call(&flood[i].rpc, "/etcdserverpb.KV/Put", &req.base, 60000);
    }
    run_stalled_ms(1, 1000);
    cr_assert_eq(account->n_commands, N_FLOOD);
    begin_as(careful, "/etcdserverpb.KV/Put", &req,
             &etcdserverpb__put_response__descriptor);
    run_stalled_ms(1, 1000);

    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
    cr_expect_eq(((Etcdserverpb__PutResponse *)answer_reply)->header->revision,
                 before + 5, "two are not paced, and two of the backlog are submitted");
    run_ms(2000);
    for (size_t i = 0; i < N_FLOOD; i++) {
        cr_expect_eq(flood[i].code, GRPC_OK);
        sim_rpc_close(&flood[i].rpc);
    }
    cr_expect_eq(account->command_bytes, 0);
}

Test(shares, a_revocation_passes_the_flood_of_its_own_user)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Etcdserverpb__PutRequest req = put_of(MIB);
    int64_t before = kv_revision(node->kv);
    struct other flood[N_FLOOD];

    grant.id = revoke.id = 1;
    grant.ttl = 3600;
    cr_assert_eq(ask_as(careless, "/etcdserverpb.Lease/LeaseGrant", &grant), GRPC_OK);
    for (size_t i = 0; i < N_FLOOD; i++) {
        other_open(&flood[i], careless);
    }
    for (size_t i = 0; i < N_FLOOD; i++) {
        sim_rpc_call(&flood[i].rpc, "/etcdserverpb.KV/Put", &req.base, 60000);
    }
    run_stalled_ms(1, 1000);
    begin_as(careless, "/etcdserverpb.Lease/LeaseRevoke", &revoke,
             &etcdserverpb__lease_revoke_response__descriptor);
    run_stalled_ms(1, 1000);

    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);
    cr_expect_eq(((Etcdserverpb__LeaseRevokeResponse *)answer_reply)->header->revision,
                 before + 4);
    run_ms(2000);
    for (size_t i = 0; i < N_FLOOD; i++) {
        sim_rpc_close(&flood[i].rpc);
    }
}

/* ---- leases ---- */

static int grant_as(const char *token, int64_t id)
{
    Etcdserverpb__LeaseGrantRequest req = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

    req.id = id;
    req.ttl = 3600;
    return ask_as(token, "/etcdserverpb.Lease/LeaseGrant", &req);
}

Test(shares, the_leases_of_one_owner_leave_the_reserve_to_others)
{
    enum { ALLOWED = 4 };
    Kvd__V1__SetLeaseOwnershipRequest own = KVD__V1__SET_LEASE_OWNERSHIP_REQUEST__INIT;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    V3lockpb__LockRequest lock = V3LOCKPB__LOCK_REQUEST__INIT;

    own.enabled = true;
    cr_assert_eq(ask_as(root, "/kvd.v1.Sharing/SetLeaseOwnership", &own), GRPC_OK, "%s",
                 answer_text);
    members[1].config.quota_bytes = (int64_t)ALLOWED * 4096; /* the database is full */
    for (int64_t id = 1; id <= ALLOWED; id++) {
        cr_assert_eq(grant_as(careless, id), GRPC_OK, "%s", answer_text);
    }

    cr_expect_eq(grant_as(careless, 0), GRPC_RESOURCE_EXHAUSTED);
    cr_expect_not_null(strstr(answer_text, "owns 4, and the free space allows 4"));
    lock.name = api_bytes(slice_str("job"));
    cr_expect_eq(ask_as(careless, "/v3lockpb.Lock/Lock", &lock), GRPC_RESOURCE_EXHAUSTED);
    cr_expect_eq(ask_as(careful, "/v3lockpb.Lock/Lock", &lock), GRPC_OK);
    for (int i = 0; i <= ALLOWED; i++) {
        cr_expect_eq(grant_as(root, 0), GRPC_OK);
    }
    revoke.id = 1;
    cr_assert_eq(ask_as(careless, "/etcdserverpb.Lease/LeaseRevoke", &revoke), GRPC_OK);
    cr_expect_eq(grant_as(careless, 0), GRPC_OK);
}
