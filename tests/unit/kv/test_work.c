/* The work limit rejects a command before it changes anything, and equally on every
 * member. */
#include "kv/work.h"

#include "api/cluster_version.h"
#include "tests/unit/kv/draw.h"
#include "tests/unit/kv/fixture.h"

#define N_KEYS   1200 /* so that LIMIT_TXN_OPS reads of them exceed the limit */
#define N_DRAWN  300  /* keys of the random test */
#define BY_VALUE ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE
#define GREATER  ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER
#define MOD      ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD

static struct fixture fx;

static void open_store(void)
{
    fixture_open(&fx);
    raise_to(&fx, CLUSTER_VERSION_6);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(work, .init = open_store, .fini = close_store, .timeout = 120);

static const char *name_of(uint64_t number)
{
    char name[16];

    (void)snprintf(name, sizeof(name), "k%05" PRIu64, number);
    return arena_text(&fx.arena, name);
}

static const char *value_of(size_t len)
{
    char *value = arena_zero(&fx.arena, len + 1);

    return memset(value, 'v', len);
}

static void fill(void)
{
    void *ops[N_KEYS + 1] = {0};

    for (size_t i = 0; i < N_KEYS; i++) {
        ops[i] = op_put(&fx, name_of(i), "v");
    }
    cr_assert_eq(run_txn(&fx, txn_new(&fx, NULL, ops, NULL)), API_OK);
}

/* One put, then the operation n times. */
static Etcdserverpb__TxnRequest *repeat(Etcdserverpb__RequestOp *op, size_t n)
{
    void **ops = arena_zero(&fx.arena, (n + 2) * sizeof(ops[0]));

    ops[0] = op_put(&fx, "written", "");
    for (size_t i = 1; i <= n; i++) {
        ops[i] = op;
    }
    return txn_new(&fx, NULL, ops, NULL);
}

static Etcdserverpb__RequestOp *nested(Etcdserverpb__Compare *compare)
{
    compare->range_end = bytes_of(&fx, "l");
    return op_txn(&fx, txn_new(&fx, IF(compare), NULL, NULL));
}

static Etcdserverpb__RequestOp *sorted_range(void)
{
    Etcdserverpb__RequestOp *op = op_get(&fx, "k", "l");

    op->request_range->sort_target = BY_VALUE;
    op->request_range->limit = 1;
    return op;
}

static void expect_rejected(Etcdserverpb__TxnRequest *txn)
{
    int64_t seq = fx.kv->meta.seq;

    cr_assert_gt(kv_estimate_work(fx.kv, &txn->base), LIMIT_WORK_BYTES);
    cr_assert_eq(run_txn(&fx, txn), API_TOO_MUCH_WORK);
    cr_assert_eq(fx.kv->meta.seq, seq);
}

Test(work, repeated_reads_of_a_range_are_rejected_in_every_form)
{
    Etcdserverpb__RequestOp *with_prev = op_delete(&fx, "k", "l");
    Etcdserverpb__RequestOp *old_count = op_get(&fx, "k", "l");

    fill();
    with_prev->request_delete_range->prev_kv = true;
    old_count->request_range->count_only = true;
    old_count->request_range->revision = fx.kv->meta.revision;

    expect_rejected(repeat(sorted_range(), 128));
    expect_rejected(repeat(op_get(&fx, "k", "l"), 128));
    expect_rejected(repeat(with_prev, 128));
    expect_rejected(repeat(nested(compare_value(&fx, "k", GREATER, "")), 128));
    expect_rejected(repeat(nested(compare_number(&fx, "k", MOD, GREATER, 0)), 2000));
    remove_keys(&fx, "k", "l");
    expect_rejected(repeat(old_count, 128));
}

Test(work, cheap_forms_are_accepted)
{
    Etcdserverpb__RequestOp *first = op_get(&fx, "k", "l");
    Etcdserverpb__RequestOp *count = op_get(&fx, "k", "l");
    void *compares[129] = {0};

    fill();
    put(&fx, "large", value_of(MIB)); /* the first pass overestimates all values */
    first->request_range->limit = 1;
    count->request_range->count_only = true;
    for (size_t i = 0; i < 128; i++) {
        compares[i] =
            nested(compare_value(&fx, "k", GREATER, ""))->request_txn->compare[0];
    }

    cr_expect_eq(run_txn(&fx, repeat(sorted_range(), 2)), API_OK);
    cr_expect_eq(run_txn(&fx, repeat(first, 128)), API_OK);
    cr_expect_eq(run_txn(&fx, repeat(count, 128)), API_OK);
    cr_expect_eq(run_txn(&fx, txn_new(&fx, compares, THEN(op_put(&fx, "a", "")), NULL)),
                 API_OK);
    cr_expect_eq(run_txn(&fx, repeat(op_delete(&fx, "k", "l"), 128)), API_OK);
    cr_expect_eq(work_bound(fx.kv, &delete_new(&fx, "a", "")->base), 0);
}

Test(work, the_limit_is_exact)
{
    size_t each = LIMIT_WORK_BYTES / 128 - WORK_READ_BYTES - strlen("k");

    put(&fx, "k", value_of(each));
    put(&fx, "l", value_of(each + 1));

    cr_expect_eq(run_txn(&fx, repeat(op_get(&fx, "k", NULL), 128)), API_OK);
    expect_rejected(repeat(op_get(&fx, "l", NULL), 128));
}

Test(work, rewritten_values_and_own_puts_count)
{
    const char *large = value_of(MIB);
    Etcdserverpb__TxnRequest *reads_back = repeat(op_get(&fx, "written", NULL), 128);
    void *rewrites[17] = {0};

    reads_back->success[0] = op_put(&fx, "written", large);
    for (size_t i = 0; i < 16; i++) {
        Etcdserverpb__RequestOp *op = op_put(&fx, name_of(i), "");

        put(&fx, name_of(i), large);
        op->request_put->ignore_value = true;
        rewrites[i] = op;
    }

    expect_rejected(reads_back);
    expect_rejected(txn_new(&fx, NULL, rewrites, NULL));
    cr_expect_eq(run_txn(&fx, txn_new(&fx, NULL, rewrites + 1, NULL)), API_OK);
}

Test(work, earlier_cluster_versions_have_no_limit)
{
    fixture_close(&fx);
    fixture_open(&fx);
    raise_to(&fx, CLUSTER_VERSION_5);
    fill();

    cr_expect_eq(run_txn(&fx, repeat(sorted_range(), 128)), API_OK);
}

/* ---- members whose upkeep differs ---- */

static Etcdserverpb__RequestOp *draw_range(const char *key, const char *end)
{
    Etcdserverpb__RequestOp *op = op_get(&fx, key, end);
    Etcdserverpb__RangeRequest *req = op->request_range;

    req->revision = draw(2) ? 0 : fx.kv->meta.revision + 1 - (int64_t)draw(40);
    req->limit = (int64_t)draw(4);
    req->sort_target = draw(2) ? 0 : draw(5);
    req->sort_order = draw(3);
    req->keys_only = draw(4) == 0;
    req->count_only = draw(4) == 0;
    req->min_mod_revision = draw(4) == 0;
    return op;
}

static Etcdserverpb__RequestOp *draw_op(void)
{
    const char *key = name_of(draw(N_DRAWN));
    const char *end = draw(3) == 0 ? NULL : name_of(draw(N_DRAWN));
    Etcdserverpb__RequestOp *op;

    switch (draw(6)) {
    case 0:
        op = op_put(&fx, key, value_of(draw(2) * draw(3000)));
        op->request_put->prev_kv = draw(2) == 0;
        op->request_put->ignore_value = op->request_put->value.len == 0;
        return op;
    case 1:
        op = op_delete(&fx, key, end);
        op->request_delete_range->prev_kv = draw(2) == 0;
        return op;
    case 2:
        return nested(draw(2) ? compare_value(&fx, key, GREATER, "")
                              : compare_number(&fx, key, MOD, GREATER, 0));
    default:
        return draw_range(key, end);
    }
}

static void change_both(struct fixture *other)
{
    uint64_t first = draw(N_DRAWN);
    void *ops[N_DRAWN + 1] = {0};

    if (draw(3) == 0) {
        ops[0] = op_delete(&fx, name_of(first), name_of(first + draw(N_DRAWN)));
    } else {
        for (uint64_t i = 0, n = draw(N_DRAWN - first); i <= n; i++) {
            ops[i] = op_put(&fx, name_of(first + i), value_of(draw(200)));
        }
    }
    cr_assert_eq(run_txn(&fx, txn_new(&fx, NULL, ops, NULL)), API_OK);
    cr_assert_eq(run_txn(other, txn_new(&fx, NULL, ops, NULL)), API_OK);
}

/* One member keeps its rows in the tail and its compacted tombstones. The other one
 * removes them, and restarts. */
Test(work, all_members_count_the_same_and_no_bound_is_lower)
{
    struct fixture other;

    draw_seed();
    fixture_open(&other);
    raise_to(&other, CLUSTER_VERSION_6);
    fx.keeps_tail = true;
    for (int round = 1; round <= 60; round++) {
        change_both(&other);
        if (round % 20 == 0) {
            int64_t revision = fx.kv->meta.revision - (int64_t)draw(5);

            cr_assert_eq(run_compact(&fx, revision), API_OK);
            compact_fully(&other, revision);
            fixture_reopen(&other);
        }
        for (int i = 0; i < 20; i++) {
            Etcdserverpb__TxnRequest *txn =
                txn_new(&fx, NULL, THEN(draw_op()), draw(2) ? NULL : ELSE(draw_op()));
            uint64_t work = work_count(fx.kv, &txn->base);

            cr_assert_eq(work_count(other.kv, &txn->base), work);
            cr_assert_geq(work_bound(fx.kv, &txn->base), work);
            cr_assert_geq(work_bound(other.kv, &txn->base), work);
        }
        history_unpin(fx.kv);
        history_unpin(other.kv);
    }
    fixture_close(&other);
}
