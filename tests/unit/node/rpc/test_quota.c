#include "node/rpc/quota.h"

#include <criterion/criterion.h>

#include "api/bytes.h"
#include "base/limits.h"

static struct config config;
static struct quota quota;
static struct kv_stats stats;

static void open_quota(void)
{
    config.quota_bytes = 6000000;
    stats = (struct kv_stats){.db_bytes = 9000000, .db_bytes_in_use = 5000000};
    quota_init(&quota, &config);
}

TestSuite(quota, .init = open_quota);

static enum api_status ask(size_t bytes, bool passing)
{
    return quota_ask(&quota, &stats, (struct quota_need){bytes, passing});
}

static void use(int64_t bytes)
{
    stats.db_bytes_in_use = bytes;
    quota_update(&quota, &stats);
}

/* ---- the limit ---- */

Test(quota, a_request_that_fits_is_accepted)
{
    cr_assert_eq(ask(999999, false), API_OK);
    cr_assert_eq(ask(1000000, false), API_NO_SPACE);
}

Test(quota, zero_means_no_limit_and_free_requests_always_pass)
{
    config.quota_bytes = 0;
    cr_assert_eq(ask(1 << 30, false), API_OK);
    config.quota_bytes = 100;
    cr_assert_eq(ask(0, false), API_OK);
}

Test(quota, exempt_requests_may_use_the_reserve_and_no_more)
{
    use(config.quota_bytes);
    cr_assert_eq(ask(1, false), API_NO_SPACE);
    cr_assert_eq(ask(300, true), API_OK);
    use(config.quota_bytes + (int64_t)LIMIT_QUOTA_RESERVE - 300);
    cr_assert_eq(ask(299, true), API_OK);
    cr_assert_eq(ask(300, true), API_NO_SPACE);
    cr_assert_eq(ask(0, false), API_OK, "there is always a way out");
}

/* ---- the alarm ---- */

Test(quota, a_request_that_does_not_fit_raises_the_alarm)
{
    quota_update(&quota, &stats);
    cr_assert_not(quota_is_exceeded(&quota));
    ask(1000000, false);
    quota_update(&quota, &stats);
    cr_assert(quota_is_exceeded(&quota));
}

Test(quota, a_full_store_raises_the_alarm_without_a_request)
{
    use(config.quota_bytes);
    cr_assert(quota_is_exceeded(&quota));
}

Test(quota, the_alarm_stays_while_little_space_is_free)
{
    ask(1000000, false);
    for (int64_t used = 4990000; used > 4820000; used -= 10000) {
        use(used);
        cr_assert(quota_is_exceeded(&quota));
    }
    use(4800000);
    cr_assert_not(quota_is_exceeded(&quota));
}

Test(quota, one_huge_request_keeps_the_alarm_no_longer_than_a_large_one)
{
    ask((size_t)1 << 40, false);
    use(2500000);
    cr_assert_not(quota_is_exceeded(&quota));
}

Test(quota, removing_the_limit_clears_the_alarm)
{
    ask(1000000, false);
    config.quota_bytes = 0;
    quota_update(&quota, &stats);
    cr_assert_not(quota_is_exceeded(&quota));
}

Test(quota, a_disarmed_alarm_returns_with_its_cause)
{
    ask(1000000, false);
    quota_disarm(&quota);
    quota_update(&quota, &stats);
    cr_assert_not(quota_is_exceeded(&quota));
    ask(1000000, false);
    cr_assert(quota_is_exceeded(&quota));
}

/* ---- request sizes ---- */

static Etcdserverpb__PutRequest put;
static Etcdserverpb__RequestOp put_op;
static Etcdserverpb__RequestOp *two_puts[] = {&put_op, &put_op};

static void open_requests(void)
{
    etcdserverpb__put_request__init(&put);
    etcdserverpb__request_op__init(&put_op);
    put.key.len = 10;
    put.value.len = 90;
    put_op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    put_op.request_put = &put;
}

TestSuite(quota_need, .init = open_requests);

Test(quota_need, a_txn_costs_its_larger_branch_including_nested_puts)
{
    Etcdserverpb__TxnRequest inner = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__RequestOp txn_op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__RequestOp *txns[] = {&txn_op};
    Etcdserverpb__TxnRequest outer = ETCDSERVERPB__TXN_REQUEST__INIT;
    size_t one = quota_need_put(NULL, &put).bytes;

    inner.n_success = 2;
    inner.success = two_puts;
    txn_op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
    txn_op.request_txn = &inner;
    outer.n_success = 1;
    outer.success = two_puts;
    outer.n_failure = 1;
    outer.failure = txns;

    cr_assert_gt(one, 100);
    cr_assert_eq(quota_need_txn(NULL, &outer).bytes, 2 * one);
    cr_assert_not(quota_need_txn(NULL, &outer).passing);
    put.lease = 7;
    cr_assert(quota_need_txn(NULL, &outer).passing);
}

Test(quota_need, a_txn_without_puts_needs_nothing)
{
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;

    cr_assert_eq(quota_need_txn(NULL, &txn).bytes, 0);
}

Test(quota_need, only_small_leased_keys_are_exempt)
{
    cr_assert_not(quota_need_put(NULL, &put).passing);
    put.lease = 7;
    cr_assert(quota_need_put(NULL, &put).passing);
    put.value.len = LIMIT_QUOTA_SMALL;
    cr_assert_not(quota_need_put(NULL, &put).passing);
    cr_assert(quota_need_lease(100).passing);
}

Test(quota_need, one_permanent_key_cancels_the_exemption_of_a_txn)
{
    Etcdserverpb__PutRequest stays = put;
    Etcdserverpb__RequestOp stays_op = put_op;
    Etcdserverpb__RequestOp *both[] = {&put_op, &stays_op};
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;

    put.lease = 7;
    stays_op.request_put = &stays;
    txn.n_success = 2;
    txn.success = both;

    cr_assert_not(quota_need_txn(NULL, &txn).passing);
}

Test(quota_need, only_a_release_switch_is_exempt_without_a_lease)
{
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    Etcdserverpb__Compare *compares[] = {&compare};
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;

    compare.key = api_bytes(slice_str("/app/current"));
    compare.range_end = api_bytes(slice_str("/app/currenu"));
    put.key = api_bytes(slice_str("/app/current.log/1"));
    txn.n_success = 2;
    txn.success = two_puts;
    cr_assert_not(quota_need_txn(NULL, &txn).passing);
    txn.n_compare = 1;
    txn.compare = compares;
    cr_assert(quota_need_txn(NULL, &txn).passing);

    put.value.len = 64 * KIB;
    cr_assert_not(quota_need_txn(NULL, &txn).passing);
    put.value.len = 90;
    put.key = api_bytes(slice_str("/app/current@eu"));
    cr_assert(quota_need_txn(NULL, &txn).passing);
    put.key = api_bytes(slice_str("/app/current/job-1"));
    cr_assert_not(quota_need_txn(NULL, &txn).passing);
    put.key = api_bytes(slice_str("/app/releases/v1/a"));
    cr_assert_not(quota_need_txn(NULL, &txn).passing);
    compare.key = api_bytes(slice_str("/app/releases"));
    cr_assert_not(quota_need_txn(NULL, &txn).passing);
}
