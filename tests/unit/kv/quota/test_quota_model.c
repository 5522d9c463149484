/* Random writes under nested quotas. A model applies each command to a copy of its keys
 * and derives the verdict from the usage before and after. A second store replays the
 * entries in other batches, with pauses and without restarts, and must hash the same. */
#include "tests/unit/kv/draw.h"
#include "tests/unit/kv/quota/quotas.h"

#define N_STEPS    2500
#define N_KEYS     39 /* all names of one to three letters out of three */
#define N_PREFIXES 12 /* the names of one and two letters */
#define LEASE      9

struct state {
    int len[N_KEYS]; /* of the value; -1: the key does not exist */
    bool leased[N_KEYS];
};

struct usage {
    uint64_t bytes;
    uint64_t keys;
};

static struct fixture fx;
static struct fixture replica;
static char names[N_KEYS][4];
static struct state now;
static struct state next;
static bool is_set[N_PREFIXES];
static struct usage limits[N_PREFIXES];
static bool touched[N_KEYS]; /* by a put or a delete of this command */
static bool written[N_KEYS];
static int n_rejected;
static int n_saved_by_deletes;

static void open_stores(void)
{
    size_t n = 0;

    draw_seed();
    for (int len = 1, count = 3; len <= 3; len++, count *= 3) {
        for (int i = 0; i < count; i++, n++) {
            for (int at = 0, rest = i; at < len; at++, rest /= 3) {
                names[n][at] = (char)('a' + rest % 3);
            }
            now.len[n] = -1;
        }
    }
    open_at_version_6(&fx);
    open_at_version_6(&replica);
}

static void close_stores(void)
{
    fixture_close(&fx);
    fixture_close(&replica);
}

TestSuite(quota_model, .init = open_stores, .fini = close_stores);

/* ---- the model ---- */

static struct usage usage_of(const struct state *state, size_t prefix)
{
    struct usage usage = {0};

    for (size_t i = 0; i < N_KEYS; i++) {
        if (state->len[i] >= 0 &&
            strncmp(names[i], names[prefix], strlen(names[prefix])) == 0) {
            usage.bytes += strlen(names[i]) + (size_t)state->len[i];
            usage.keys++;
        }
    }
    return usage;
}

static bool is_admitted(const struct state *state)
{
    for (size_t i = 0; i < N_PREFIXES; i++) {
        struct usage before = usage_of(&now, i);
        struct usage after = usage_of(state, i);

        if (is_set[i] && ((limits[i].bytes != 0 && after.bytes > limits[i].bytes &&
                           after.bytes > before.bytes) ||
                          (limits[i].keys != 0 && after.keys > limits[i].keys &&
                           after.keys > before.keys))) {
            return false;
        }
    }
    return true;
}

/* ---- random commands ---- */

/* NULL where the API would reject the request for naming a key twice. */
static Etcdserverpb__PutRequest *random_put(bool runs)
{
    size_t key = draw(N_KEYS);
    Etcdserverpb__PutRequest *req =
        put_sized(&fx, names[key], draw(30), draw(4) == 0 ? LEASE : 0);

    if (!runs) {
        return req;
    }
    if (touched[key]) {
        return NULL;
    }
    touched[key] = written[key] = true;
    req->ignore_value = now.len[key] >= 0 && draw(4) == 0;
    req->value.len = req->ignore_value ? 0 : req->value.len;
    next.len[key] = req->ignore_value ? now.len[key] : (int)req->value.len;
    next.leased[key] = req->lease != 0;
    return req;
}

/* Deletes may overlap each other. */
static Etcdserverpb__DeleteRangeRequest *random_delete(bool runs)
{
    const char *from = names[draw(N_KEYS)];
    const char *to = draw(3) != 0 ? NULL : draw(8) == 0 ? "" : names[draw(N_KEYS)];
    bool inside[N_KEYS];

    for (size_t i = 0; i < N_KEYS; i++) {
        int order = strcmp(names[i], from);

        inside[i] = runs && (to == NULL ? order == 0
                                        : order >= 0 &&
                                              (*to == '\0' || strcmp(names[i], to) < 0));
        if (inside[i] && written[i]) {
            return NULL;
        }
    }
    for (size_t i = 0; i < N_KEYS; i++) {
        touched[i] |= inside[i];
        next.len[i] = inside[i] ? -1 : next.len[i];
    }
    return delete_new(&fx, from, to);
}

static Etcdserverpb__TxnRequest *random_txn(bool runs, int depth);

static void random_ops(void **ops, bool runs, int depth)
{
    for (uint64_t n = 1 + draw(6); n > 0; n--) {
        Etcdserverpb__RequestOp *op = op_get(&fx, "a", NULL);
        uint64_t kind = draw(8);

        if (kind < 4) {
            op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
            op->request_put = random_put(runs);
        } else if (kind < 6) {
            op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
            op->request_delete_range = random_delete(runs);
        } else if (kind == 6 && depth < 2) {
            op = op_txn(&fx, random_txn(runs, depth + 1));
        }
        if (op->request_put != NULL) {
            *ops++ = op;
        }
    }
}

static Etcdserverpb__TxnRequest *random_txn(bool runs, int depth)
{
    bool succeeds = draw(2) == 0;
    void *success[8] = {0};
    void *failure[8] = {0};

    random_ops(success, runs && succeeds, depth);
    random_ops(failure, runs && !succeeds, depth);
    return txn_new(
        &fx,
        IF(compare_number(&fx, "missing", 0, ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL,
                          succeeds ? 0 : 1)),
        success, failure);
}

static void random_write(uint64_t kind)
{
    struct state only_puts = now;
    enum api_status status;

    next = now;
    memset(touched, 0, sizeof(touched));
    memset(written, 0, sizeof(written));
    status = kind < 40   ? run_put(&fx, random_put(true))
             : kind < 43 ? run_delete(&fx, random_delete(true))
                         : run_txn(&fx, random_txn(true, 0));
    cr_assert_eq(status, is_admitted(&next) ? API_OK : API_PREFIX_QUOTA);
    for (size_t i = 0; i < N_KEYS; i++) {
        only_puts.len[i] = written[i] ? next.len[i] : now.len[i];
    }
    n_rejected += status != API_OK;
    n_saved_by_deletes += status == API_OK && !is_admitted(&only_puts);
    now = status == API_OK ? next : now;
}

static void random_quota(void)
{
    size_t i = draw(N_PREFIXES);
    uint64_t n_keys = i < 3 ? 13 : 4;

    if (draw(3) == 0) {
        cr_assert_eq(delete_quota(&fx, names[i]),
                     is_set[i] ? API_OK : API_QUOTA_NOT_FOUND);
        is_set[i] = false;
        return;
    }
    is_set[i] = true;
    limits[i] = (struct usage){draw(2) * draw(n_keys * 20), draw(n_keys)};
    cr_assert_eq(set_quota(&fx, names[i], limits[i].bytes, limits[i].keys), API_OK);
}

/* ---- the comparison ---- */

static bool pause_sometimes(void *owner, size_t steps)
{
    return draw(3) == 0;
}

static void replay(void)
{
    const struct kv_waiters waiters = {.pause = pause_sometimes};
    const struct kv_entry entry = {.index = kv_applied_index(fx.kv),
                                   .term = 1,
                                   .cluster_ms = kv_cluster_ms(fx.kv),
                                   .payload = fx.payload};

    if (!replica.kv->in_batch) {
        kv_begin(replica.kv);
    }
    for (bool done = kv_apply(replica.kv, &entry, &waiters); !done;) {
        done = kv_resume(replica.kv);
    }
    cr_assert_eq(kv_state_hash(replica.kv), kv_state_hash(fx.kv));
    if (draw(10) == 0) {
        kv_commit(replica.kv);
    }
}

static void compare_usage(void)
{
    for (size_t i = 0; i < N_PREFIXES; i++) {
        const struct kv_quota *quota = quota_of(&fx, names[i]);
        struct usage usage = usage_of(&now, i);

        if (is_set[i] ? quota == NULL || quota->bytes != usage.bytes ||
                            quota->keys != usage.keys
                      : quota != NULL) {
            cr_assert_fail("the usage of %s differs from the model", names[i]);
        }
    }
}

static void replace_lease(void)
{
    cr_assert_eq(run_revoke(&fx, LEASE), API_OK);
    replay();
    cr_assert_eq(run_grant(&fx, LEASE, 100000), API_OK);
    for (size_t i = 0; i < N_KEYS; i++) {
        now.len[i] = now.leased[i] ? -1 : now.len[i];
    }
}

Test(quota_model, verdicts_usage_and_hashes_match)
{
    cr_assert_eq(run_grant(&fx, LEASE, 100000), API_OK);
    replay();
    for (int step = 0; step < N_STEPS; step++) {
        uint64_t kind = draw(100);

        if (kind < 90) {
            random_write(kind);
        } else if (kind < 96) {
            random_quota();
        } else if (kind < 98) {
            replace_lease();
        } else {
            run_compact(&fx, 1 + (int64_t)draw((uint64_t)kv_revision(fx.kv)));
        }
        replay();
        kv_upkeep(fx.kv);
        if (draw(300) == 0) {
            fixture_reopen(&fx);
        }
        compare_usage();
    }
    if (replica.kv->in_batch) {
        kv_commit(replica.kv);
    }
    fixture_reopen(&replica);

    cr_expect_eq(kv_state_hash(replica.kv), kv_state_hash(fx.kv));
    cr_expect_gt(n_rejected, 0);
    cr_expect_gt(n_saved_by_deletes, 0);
}

Test(quota_model, the_history_estimate_is_never_low_and_at_most_an_eighth_high)
{
    static uint64_t added[N_STEPS + 1];
    struct quota_history history = {0};
    uint64_t exact = 0;
    uint64_t peak = 0;
    int64_t compacted = 0;

    for (int64_t revision = 1; revision <= N_STEPS; revision++) {
        added[revision] = 1 + draw(draw(50) == 0 ? 100000 : 1000);
        exact += added[revision];
        peak = exact > peak ? exact : peak;
        quota_history_add(&history, revision, added[revision]);
        if (draw(200) == 0) {
            for (uint64_t n = draw((uint64_t)(revision - compacted)); n > 0; n--) {
                exact -= added[++compacted];
            }
            quota_history_compact(&history, compacted);
            cr_assert_geq(history.total, exact);
            cr_assert_leq(history.total, exact + peak / 8);
        }
    }
    quota_history_compact(&history, N_STEPS);
    cr_expect_eq(history.total, 0);
}
