/* Manually raised alarms: what they forbid, and that they are part of the state. */
#include "api/cluster_version.h"
#include "tests/unit/kv/locks.h"

#define NO_SPACE ETCDSERVERPB__ALARM_TYPE__NOSPACE
#define CORRUPT  ETCDSERVERPB__ALARM_TYPE__CORRUPT
#define ON       ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE
#define OFF      ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE

static struct fixture fx;

static void open_store(void)
{
    fixture_open(&fx);
    raise_to(&fx, CLUSTER_VERSION_5);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(alarm, .init = open_store, .fini = close_store);

static enum api_status run_alarm(int action, uint64_t member, int type)
{
    Etcdserverpb__AlarmRequest *req =
        message_new(&fx, &etcdserverpb__alarm_request__descriptor);

    req->action = action;
    req->memberid = member;
    req->alarm = type;
    return fixture_run(&fx, KVD__COMMAND__COMMAND__REQUEST_ALARM, req);
}

static size_t n_listed(void)
{
    return ((const Etcdserverpb__AlarmResponse *)fx.response)->n_alarms;
}

static size_t n_raised(void)
{
    const struct kv_alarm *list;

    return kv_alarms(fx.kv, &list);
}

Test(alarm, is_listed_until_cleared)
{
    const struct kv_alarm *list;

    cr_assert_eq(run_alarm(ON, 9, CORRUPT), API_OK);
    cr_expect_eq(n_listed(), 1);
    cr_assert_eq(run_alarm(ON, 5, NO_SPACE), API_OK);
    cr_assert_eq(run_alarm(ON, 5, NO_SPACE), API_OK);
    cr_assert_eq(kv_alarms(fx.kv, &list), 2);
    cr_expect_eq(list[0].member, 5);
    cr_expect_eq(list[1].type, CORRUPT);

    cr_assert_eq(run_alarm(OFF, 5, CORRUPT), API_OK);
    cr_expect_eq(n_listed(), 0, "another kind");
    cr_assert_eq(run_alarm(OFF, 9, CORRUPT), API_OK);
    cr_expect_eq(n_listed(), 1);
    cr_expect_eq(n_raised(), 1);
}

Test(alarm, nospace_rejects_new_keys_and_locks)
{
    struct reply_case {
        const char *what;
        void *txn;
        enum api_status status;
    } txns[] = {
        {"reads", txn_new(&fx, NULL, THEN(op_get(&fx, "k", NULL)), NULL), API_OK},
        {"deletes", txn_new(&fx, NULL, THEN(op_delete(&fx, "x", NULL)), NULL), API_OK},
        {"puts", txn_new(&fx, NULL, NULL, ELSE(op_put(&fx, "k", "v"))), API_NO_SPACE},
        {"puts inside",
         txn_new(&fx, NULL,
                 THEN(op_txn(&fx, txn_new(&fx, NULL, THEN(op_put(&fx, "k", "v")), NULL))),
                 NULL),
         API_NO_SPACE},
    };

    cr_assert_eq(run_grant(&fx, 1, 60), API_OK);
    cr_assert(acquire(&fx, "held", 1, "h", EXCLUSIVE, 0));
    cr_assert_eq(run_alarm(ON, 0, NO_SPACE), API_OK);
    cr_expect_eq(run_put(&fx, put_new(&fx, "k", "v")), API_NO_SPACE);
    cr_expect_eq(run_grant(&fx, 2, 60), API_NO_SPACE);
    cr_expect_eq(run_acquire(&fx, acquire_new(&fx, "n", 1, "h", EXCLUSIVE, 0)),
                 API_NO_SPACE);
    for (size_t i = 0; i < ARRAY_LEN(txns); i++) {
        cr_expect_eq(run_txn(&fx, txns[i].txn), txns[i].status, "%s", txns[i].what);
    }
    cr_expect_eq(run_renew_one(&fx, 1), 60);
    cr_expect_eq(run_delete(&fx, delete_new(&fx, "k", NULL)), API_OK);
    cr_expect_eq(run_revoke(&fx, 1), API_OK);

    cr_assert_eq(run_alarm(OFF, 0, NO_SPACE), API_OK);
    cr_expect_eq(run_put(&fx, put_new(&fx, "k", "v")), API_OK);
}

Test(alarm, corrupt_rejects_all_changes_but_leases_expire)
{
    cr_assert_eq(run_grant(&fx, 1, 2), API_OK);
    cr_assert_eq(run_put_lease(&fx, "leased", 1), API_OK);
    cr_assert_eq(run_alarm(ON, 0, CORRUPT), API_OK);
    cr_expect_eq(run_put(&fx, put_new(&fx, "k", "v")), API_CORRUPT);
    cr_expect_eq(run_delete(&fx, delete_new(&fx, "k", NULL)), API_CORRUPT);
    cr_expect_eq(run_revoke(&fx, 1), API_CORRUPT);
    fx.passed_ms += 5000;
    cr_expect_eq(run_put(&fx, put_new(&fx, "k", "v")), API_CORRUPT);
    cr_expect_not(kv_lease_exists(fx.kv, 1));
}

Test(alarm, is_part_of_the_state_and_survives_a_restore)
{
    static const char *const urls[] = {"http://p:1"};
    const struct kv_member members[] = {
        {.id = 7, .name = "m1", .peer_urls = urls, .n_peer_urls = 1}};
    const struct kv_restore how = {.members = members, .n_members = 1, .bump = 1000};
    uint64_t before = kv_state_hash(fx.kv);

    cr_assert_eq(run_alarm(ON, 3, NO_SPACE), API_OK);
    cr_expect_neq(kv_state_hash(fx.kv), before);
    fixture_reopen(&fx); /* which compares all rows with the state hash */
    cr_expect_eq(n_raised(), 1);
    for (int i = 0; i < 10; i++) {
        cr_assert(kv_rescan_step(fx.kv));
    }
    cr_assert_eq(kv_restore(fx.kv, &how, &fx.err), 0, "%s", fx.err.text);
    fixture_reopen(&fx);
    cr_expect_eq(n_raised(), 1);
    cr_expect_eq(run_put(&fx, put_new(&fx, "k", "v")), API_NO_SPACE);
}

Test(alarm, the_number_of_alarms_is_limited)
{
    for (uint64_t member = 1; member <= LIMIT_ALARMS; member++) {
        cr_assert_eq(run_alarm(ON, member, NO_SPACE), API_OK);
    }
    cr_expect_eq(run_alarm(ON, 1, NO_SPACE), API_OK);
    cr_expect_eq(run_alarm(ON, 1000, NO_SPACE), API_TOO_MANY_ALARMS);
    cr_expect_eq(n_raised(), LIMIT_ALARMS);
}

Test(alarm_of_an_earlier_version, cannot_be_raised)
{
    fixture_open(&fx);
    cr_expect_eq(run_alarm(ON, 0, NO_SPACE), API_ALARMS_LATER);
    cr_expect_eq(run_put(&fx, put_new(&fx, "k", "v")), API_OK);
    fixture_close(&fx);
}

Test(alarm, a_read_only_cluster_rejects_deletes_from_version_6_on)
{
    void *deletes = txn_new(&fx, NULL, THEN(op_delete(&fx, "k", NULL)), NULL);

    cr_assert_eq(run_grant(&fx, 1, 60), API_OK);
    cr_assert_eq(run_alarm(ON, ALARM_MEMBER_READ_ONLY, NO_SPACE), API_OK);
    cr_expect_eq(run_delete(&fx, delete_new(&fx, "k", NULL)), API_OK);
    raise_to(&fx, CLUSTER_VERSION_6);
    cr_expect_eq(run_put(&fx, put_new(&fx, "k", "v")), API_READ_ONLY);
    cr_expect_eq(run_delete(&fx, delete_new(&fx, "k", NULL)), API_READ_ONLY);
    cr_expect_eq(run_txn(&fx, deletes), API_READ_ONLY);
    cr_expect_eq(run_renew_one(&fx, 1), 60);
    cr_expect_eq(run_revoke(&fx, 1), API_OK);
    cr_assert_eq(run_alarm(OFF, ALARM_MEMBER_READ_ONLY, NO_SPACE), API_OK);
    cr_expect_eq(run_txn(&fx, deletes), API_OK);
}
