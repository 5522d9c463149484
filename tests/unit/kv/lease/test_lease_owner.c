/* Lease ownership: who may use a lease, and that owners are stored. */
#include "tests/unit/kv/auths.h"
#include "tests/unit/kv/quota/quotas.h"

static struct fixture fx;

static enum api_status set_ownership(bool enabled)
{
    Kvd__V1__SetLeaseOwnershipRequest *req =
        message_new(&fx, &kvd__v1__set_lease_ownership_request__descriptor);

    req->enabled = enabled;
    act_as(&fx, "root");
    return fixture_run(&fx, KVD__COMMAND__COMMAND__REQUEST_SET_LEASE_OWNERSHIP, req);
}

/* Ann and Bob may both write every key, so only ownership can stop them. */
static void open_store(void)
{
    open_at_version_6(&fx);
    user_with_role(&fx, "ann");
    user_with_role(&fx, "bob");
    role_grant_all(&fx, "ann", READWRITE);
    role_grant_all(&fx, "bob", READWRITE);
    auth_on(&fx);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(lease_owner, .init = open_store, .fini = close_store);

static void grant_to(const char *user, int64_t id)
{
    act_as(&fx, user);
    cr_assert_eq(run_grant(&fx, id, 10000), API_OK);
}

static const int64_t *renew_as(const char *user, int64_t *ids, size_t n)
{
    Kvd__Command__LeaseRenew *req =
        message_new(&fx, &kvd__command__lease_renew__descriptor);
    Kvd__Command__Renewer *by = message_new(&fx, &kvd__command__renewer__descriptor);

    by->user = (char *)user;
    by->n = (uint32_t)n;
    req->n_by = 1;
    req->by = &by;
    req->n_ids = n;
    req->ids = ids;
    cr_assert_eq(fixture_run(&fx, KVD__COMMAND__COMMAND__REQUEST_LEASE_RENEW, req),
                 API_OK);
    return ((const Kvd__Command__LeaseRenewed *)fx.response)->ttls;
}

/* Tries every use of a lease; the last one revokes it. */
static void expect_use(const char *user, int64_t id, enum api_status want)
{
    Etcdserverpb__RequestOp *op = op_put(&fx, "nested", "v");

    op->request_put->lease = id;
    act_as(&fx, user);
    cr_expect_eq(renew_as(user, &id, 1)[0], want == API_OK ? 10000 : -1);
    cr_expect_eq(run_put_lease(&fx, "key", id), want);
    cr_expect_eq(
        run_txn(&fx,
                txn_new(&fx, NULL, THEN(op_txn(&fx, txn_new(&fx, NULL, THEN(op), NULL))),
                        NULL)),
        want);
    cr_expect_eq(run_acquire(&fx, acquire_new(&fx, "l", id, "h", EXCLUSIVE, 0)), want);
    cr_expect_eq(run_revoke(&fx, id), want);
}

Test(lease_owner, only_the_owner_and_root_may_use_a_lease)
{
    set_ownership(true);
    grant_to("ann", 1);
    grant_to("ann", 2);
    grant_to("root", 3);

    expect_use("bob", 1, API_PERMISSION_DENIED);
    expect_use("bob", 3, API_PERMISSION_DENIED);
    expect_use("ann", 1, API_OK);
    expect_use("root", 2, API_OK);
}

Test(lease_owner, owners_are_recorded_and_enforced_only_while_it_is_on)
{
    grant_to("ann", 1);
    set_ownership(true);
    grant_to("ann", 2);
    expect_use("bob", 1, API_OK);

    set_ownership(false);
    fixture_reopen(&fx);
    expect_use("bob", 2, API_OK);
}

Test(lease_owner, only_a_lease_with_an_owner_reports_one)
{
    struct slice name;

    grant_to("ann", 1);
    set_ownership(true);
    grant_to("bob", 2);

    cr_assert(kv_auth_find_lease_owner(fx.kv, 2, &name));
    cr_expect(slice_eq(name, slice_str("bob")));
    cr_expect_not(kv_auth_find_lease_owner(fx.kv, 1, &name));
    cr_expect_not(kv_auth_find_lease_owner(fx.kv, 3, &name));
    set_ownership(false);
    cr_expect_not(kv_auth_find_lease_owner(fx.kv, 2, &name));
}

Test(lease_owner, a_reused_id_has_its_new_owner_after_a_restart_and_a_restore)
{
    set_ownership(true);
    grant_to("bob", 1);
    run_revoke(&fx, 1);
    grant_to("ann", 1);

    fixture_reopen(&fx);
    expect_use("bob", 1, API_PERMISSION_DENIED);
    restore_in_place(&fx);
    fixture_reopen(&fx);
    expect_use("bob", 1, API_PERMISSION_DENIED);
    expect_use("ann", 1, API_OK);
}

/* One lease without an owner makes the pairs of records straddle the end of a row. */
Test(lease_owner, owners_survive_the_rewriting_of_lease_rows_which_stay_bounded)
{
    enum { N = LIMIT_LEASE_RECORDS / 2 + 100 };
    int64_t ids[N];
    const int64_t *ttls;

    fx.keeps_tail = true;
    for (int i = 0; i < N; i++) {
        ids[i] = i + 1;
        grant_to("ann", ids[i]);
        if (i == 0) {
            set_ownership(true);
        }
    }
    for (int round = 0; round < 60; round++) {
        renew_as("ann", ids, N - 10);
        fixture_write(&fx);
    }
    cr_expect_lt(fx.kv->leases.n_records, 20 * N);
    fixture_reopen(&fx);

    ttls = renew_as("bob", ids, N);
    for (int i = 0; i < N; i++) {
        cr_assert_eq(ttls[i], i == 0 ? 10000 : -1, "lease %d", i + 1);
    }
}

Test(lease_owner, the_leases_of_each_owner_are_counted)
{
    grant_to("ann", 1);
    set_ownership(true);
    grant_to("ann", 2);
    grant_to("ann", 3);
    grant_to("bob", 4);
    cr_expect_eq(kv_auth_leases_owned(fx.kv, "ann"), 2);
    cr_expect_eq(run_revoke(&fx, 4), API_OK);

    fixture_reopen(&fx);
    cr_expect_eq(kv_auth_leases_owned(fx.kv, "ann"), 2);
    cr_expect_eq(kv_auth_leases_owned(fx.kv, "bob"), 0);
    set_ownership(false);
    cr_expect_eq(kv_auth_leases_owned(fx.kv, "ann"), 0);
}

Test(lease_owner, the_setting_needs_cluster_version_6)
{
    fixture_close(&fx);
    fixture_open(&fx);
    raise_to(&fx, CLUSTER_VERSION_5);

    cr_expect_eq(set_ownership(true), API_NEEDS_VERSION_6);
}
