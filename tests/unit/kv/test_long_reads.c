/* Reads that need many pages: each step is bounded, a transaction sees one revision, and
 * a reply that cannot fit is rejected before it is built. */
#include "kv/pin.h"
#include "tests/unit/kv/draw.h"
#include "tests/unit/kv/fixture.h"

#define N_KEYS   3000
#define N_RANGES 8
#define GREATER  ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER

static struct fixture fx;
static struct arena arena; /* of the reply */
static int n_steps;

/* The values are in the opposite order of the keys, and the rows in neither. */
static void open_store(void)
{
    fixture_open(&fx);
    arena_init(&arena, GIB);
    fx.keeps_tail = true;
    for (int i = 0; i < N_KEYS; i++) {
        int number = i * 7 % N_KEYS;
        char key[16];
        char value[128];

        (void)snprintf(key, sizeof(key), "k%05d", number);
        (void)snprintf(value, sizeof(value), "%0100d", N_KEYS - number);
        put(&fx, key, value);
        if (i == N_KEYS - 100) {
            fixture_write(&fx);
        }
    }
}

static void close_store(void)
{
    arena_close(&arena);
    fixture_close(&fx);
}

TestSuite(long_reads, .init = open_store, .fini = close_store, .timeout = 120);

static enum api_status finish(struct kv_scan *scan, void *out, void (*between)(void))
{
    enum api_status status = API_OK;

    cr_assert_not_null(scan);
    for (n_steps = 1; kv_scan_step(scan, &status, out) == 0; n_steps++) {
        if (between != NULL) {
            between();
        }
        fixture_turn(&fx, 10);
    }
    kv_scan_close(scan);
    return status;
}

static enum api_status read_txn(const Etcdserverpb__TxnRequest *req,
                                Etcdserverpb__TxnResponse **out, void (*between)(void))
{
    struct kv_scan *scan = NULL;

    cr_assert_eq(kv_txn_read(fx.kv, req, &arena, out, &scan), API_OK);
    return finish(scan, out, between);
}

static Etcdserverpb__TxnRequest *ranges_of_all(void)
{
    void *ops[N_RANGES + 1] = {0};

    for (int i = 0; i < N_RANGES; i++) {
        ops[i] = op_get(&fx, "k", "l");
    }
    return txn_new(&fx, NULL, ops, NULL);
}

static void expect_all(const Etcdserverpb__RangeResponse *res)
{
    cr_assert_eq(res->n_kvs, N_KEYS);
    for (int i = 0; i < N_KEYS; i++) {
        char text[128];

        (void)snprintf(text, sizeof(text), "k%05d", i);
        cr_assert(slice_eq(api_slice(res->kvs[i]->key), slice_str(text)));
        (void)snprintf(text, sizeof(text), "%0100d", N_KEYS - i);
        cr_assert(slice_eq(api_slice(res->kvs[i]->value), slice_str(text)));
    }
}

static void change_keys(void)
{
    char key[16];

    (void)snprintf(key, sizeof(key), "k%05d", (int)draw(N_KEYS));
    remove_keys(&fx, key, NULL);
    (void)snprintf(key, sizeof(key), "k%05d+", (int)draw(N_KEYS));
    put(&fx, key, "");
}

static void compact(void)
{
    change_keys();
    cr_assert_eq(run_compact(&fx, kv_revision(fx.kv)), API_OK);
    fixture_turn(&fx, 0);
}

/* The read has delayed this compaction for too long. */
static void compact_late(void)
{
    put(&fx, "other", "");
    cr_assert_eq(run_compact(&fx, kv_revision(fx.kv)), API_OK);
    while (!kv_compaction_done(fx.kv)) {
        fixture_turn(&fx, PIN_LIMIT_MS);
    }
}

static void compact_late_once(void)
{
    if (n_steps == 2) {
        compact_late();
    }
}

Test(long_reads, a_list_is_in_key_order_wherever_its_rows_are)
{
    Etcdserverpb__RangeResponse *res = NULL;
    struct kv_scan *scan = NULL;

    kv_set_cold_reads(fx.kv, 300);
    cr_assert_eq(kv_range(fx.kv, range_new(&fx, "k", "l"), &arena, &res, &scan), API_OK);

    cr_assert_eq(finish(scan, &res, change_keys), API_OK);
    expect_all(res);
}

Test(long_reads, a_txn_of_sorted_ranges_takes_many_steps_and_little_memory)
{
    Etcdserverpb__TxnRequest *req = ranges_of_all();
    Etcdserverpb__TxnResponse *res = NULL;

    for (int i = 0; i < N_RANGES; i++) {
        req->success[i]->request_range->limit = 1;
        req->success[i]->request_range->sort_target =
            ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE;
        req->success[i]->request_range->sort_order =
            ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    }

    cr_assert_eq(read_txn(req, &res, NULL), API_OK);

    cr_expect_geq(n_steps, N_RANGES * N_KEYS / LIMIT_RANGE_FETCH);
    cr_expect_lt(arena.used, 16 * KIB);
    cr_expect(
        slice_eq(api_slice(res->responses[N_RANGES - 1]->response_range->kvs[0]->key),
                 slice_str("k02999")));
}

Test(long_reads, a_txn_sees_one_revision_while_keys_come_and_go)
{
    Etcdserverpb__TxnRequest *req = ranges_of_all();
    Etcdserverpb__Compare *not_empty = compare_value(&fx, "k", GREATER, "");
    Etcdserverpb__TxnResponse *res = NULL;
    int64_t revision = kv_revision(fx.kv);

    not_empty->range_end = bytes_of(&fx, "l");
    req->n_compare = 1;
    req->compare = &not_empty;

    cr_assert_eq(read_txn(req, &res, change_keys), API_OK);

    cr_assert(res->succeeded);
    cr_expect_eq(res->header->revision, revision);
    for (int i = 0; i < N_RANGES; i++) {
        expect_all(res->responses[i]->response_range);
    }
}

Test(long_reads, a_txn_that_compaction_overtakes_begins_again_but_not_for_ever)
{
    Etcdserverpb__TxnResponse *res = NULL;

    cr_assert_eq(read_txn(ranges_of_all(), &res, compact_late_once), API_OK);
    cr_expect_eq(res->header->revision, kv_revision(fx.kv));
    expect_all(res->responses[0]->response_range);

    cr_expect_eq(read_txn(ranges_of_all(), &res, compact_late), API_TIMEOUT);
}

Test(long_reads, a_txn_keeps_its_revision_through_compactions)
{
    Etcdserverpb__TxnResponse *res = NULL;
    int64_t revision = kv_revision(fx.kv);

    cr_assert_eq(read_txn(ranges_of_all(), &res, compact), API_OK);

    cr_expect_eq(res->header->revision, revision);
    expect_all(res->responses[N_RANGES - 1]->response_range);
}

Test(long_reads, a_txn_can_be_closed_midway)
{
    Etcdserverpb__TxnResponse *res = NULL;
    struct kv_scan *scan = NULL;
    enum api_status status;

    cr_assert_eq(kv_txn_read(fx.kv, ranges_of_all(), &arena, &res, &scan), API_OK);
    cr_assert_eq(kv_scan_step(scan, &status, (ProtobufCMessage **)&res), 0);
    kv_scan_close(scan);

    expect_get(&fx, "none", NULL, 0, "@3001 #0");
}

Test(long_reads, a_range_over_the_limit_is_rejected_before_its_values_are_read)
{
    Etcdserverpb__RangeResponse *res = NULL;
    struct kv_scan *scan = NULL;

    arena.reply_max = 90 * N_KEYS;
    cr_expect_eq(kv_range(fx.kv, range_new(&fx, "k", "l"), &arena, &res, &scan),
                 API_RESPONSE_TOO_LARGE);
    cr_expect_lt(arena.used, 20 * N_KEYS, "only the keys were copied");

    arena.reply_max = 256 * N_KEYS; /* with the structs */
    cr_assert_eq(kv_range(fx.kv, range_new(&fx, "k", "l"), &arena, &res, &scan), API_OK);
    cr_assert_eq(finish(scan, &res, NULL), API_OK);
    expect_all(res);
}

Test(long_reads, a_txn_over_the_limit_is_rejected_although_each_range_fits)
{
    Etcdserverpb__TxnResponse *res = NULL;

    arena.reply_max = 90 * N_RANGES * N_KEYS;
    cr_expect_eq(read_txn(ranges_of_all(), &res, NULL), API_RESPONSE_TOO_LARGE);

    arena.reply_max = 256 * N_RANGES * N_KEYS; /* with the structs */
    cr_assert_eq(read_txn(ranges_of_all(), &res, NULL), API_OK);
    expect_all(res->responses[N_RANGES - 1]->response_range);
}

/* ---- compares of the values in a range ---- */

#define N_COMPARES 64

static Etcdserverpb__Compare *values_above(int from, int to, int value)
{
    Etcdserverpb__Compare *compare;
    char key[16];
    char text[128];

    (void)snprintf(key, sizeof(key), "k%05d", from);
    (void)snprintf(text, sizeof(text), "%0100d", value);
    compare = compare_value(&fx, key, GREATER, text);
    (void)snprintf(key, sizeof(key), "k%05d", to);
    compare->range_end = bytes_of(&fx, key);
    return compare;
}

static bool all_hold(Etcdserverpb__Compare **compares, size_t n)
{
    Etcdserverpb__TxnRequest *req = txn_new(&fx, NULL, NULL, NULL);
    Etcdserverpb__TxnResponse *res = NULL;
    struct kv_scan *scan = NULL;

    req->compare = compares;
    req->n_compare = n;
    cr_assert_eq(kv_txn_read(fx.kv, req, &arena, &res, &scan), API_OK);
    cr_assert(scan == NULL || finish(scan, &res, NULL) == API_OK);
    return res->succeeded;
}

Test(long_reads, overlapping_compares_read_each_value_once)
{
    Etcdserverpb__Compare *compares[N_COMPARES];

    for (int i = 0; i < N_COMPARES; i++) {
        compares[i] = values_above(N_COMPARES - i, N_KEYS - N_COMPARES + i, 0);
    }

    cr_assert(all_hold(compares, N_COMPARES));

    cr_expect_leq(n_steps, 2 * N_KEYS / LIMIT_RANGE_FETCH);
}

Test(long_reads, overlapping_compares_hold_if_each_of_them_does)
{
    int n_held = 0;

    kv_set_cold_reads(fx.kv, 50);
    for (int round = 0; round < 200; round++) {
        Etcdserverpb__Compare *compares[6];
        bool expected = true;

        for (size_t i = 0; i < ARRAY_LEN(compares); i++) {
            int from = N_KEYS - 30 + (int)draw(31);
            int to = from + 1 + (int)draw(12);
            int least = N_KEYS + 1 - (to < N_KEYS ? to : N_KEYS);
            bool fails = draw(12) == 0;

            compares[i] = values_above(from, to, fails ? least : least - 1);
            expected &= !fails && from < N_KEYS;
        }
        cr_assert_eq(all_hold(compares, ARRAY_LEN(compares)), expected, "%d", round);
        n_held += expected;
    }
    cr_assert(n_held > 20 && n_held < 180);
}
