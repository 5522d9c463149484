/* HashKV: what it covers, and that it is independent of how a member reached its
 * state. */
#include "api/cluster_version.h"
#include "tests/unit/kv/fixture.h"

static struct fixture fx;
static struct fixture other;

static void open_stores(void)
{
    fixture_open(&fx);
    fixture_open(&other);
}

static void close_stores(void)
{
    fixture_close(&fx);
    fixture_close(&other);
}

TestSuite(sums, .init = open_stores, .fini = close_stores);

static const Etcdserverpb__HashKVResponse *hash(struct fixture *of, int64_t revision)
{
    ProtobufCMessage *out = NULL;
    struct kv_scan *scan = NULL;

    of->status = kv_hash(of->kv, revision, &of->arena, &out, &scan);
    while (scan != NULL && kv_scan_step(scan, &of->status, &out) == 0) {
    }
    kv_scan_close(scan);
    return (const Etcdserverpb__HashKVResponse *)out;
}

/* Runs the same updates, deletes and recreations on both stores. */
static void write_both(int rounds)
{
    static struct fixture *const both[] = {&fx, &other};

    for (int i = 0; i < rounds; i++) {
        char key[16];

        snprintf(key, sizeof(key), "k%d", i % 17);
        for (size_t k = 0; k < 2; k++) {
            if (i % 5 == 4) {
                run_delete(both[k], delete_new(both[k], key, NULL));
            } else {
                run_put(both[k], put_new(both[k], key, "v"));
            }
        }
    }
}

static void compact(struct fixture *of, int64_t revision)
{
    Etcdserverpb__CompactionRequest *req =
        message_new(of, &etcdserverpb__compaction_request__descriptor);

    req->revision = revision;
    cr_assert_eq(fixture_run(of, KVD__COMMAND__COMMAND__REQUEST_COMPACT, req), API_OK);
}

Test(sums, the_hash_is_independent_of_compaction_progress)
{
    uint32_t before;

    write_both(3000);
    before = hash(&fx, 0)->hash;
    cr_expect_eq(before, hash(&other, 0)->hash);
    for (int64_t rev = 2; rev < 2000; rev += 333) {
        compact(&fx, rev);
        compact(&other, rev);
        while (kv_upkeep(fx.kv) || fx.jobs != NULL) {
            fixture_work(&fx);
        }
        cr_expect_eq(hash(&fx, 0)->hash, hash(&other, 0)->hash, "at %" PRId64, rev);
        cr_expect_eq(hash(&fx, rev)->hash, hash(&other, rev)->hash, "at %" PRId64, rev);
        cr_expect_eq(hash(&fx, 0)->compact_revision, rev);
    }
    cr_expect_neq(hash(&fx, 0)->hash, before);
    fixture_reopen(&fx);
    cr_expect_eq(hash(&fx, 0)->hash, hash(&other, 0)->hash);
}

Test(sums, the_hash_depends_on_values_and_not_on_later_revisions)
{
    int64_t rev;
    uint32_t then;

    write_both(100);
    rev = kv_revision(fx.kv);
    then = hash(&fx, 0)->hash;
    run_put(&fx, put_new(&fx, "k", "1"));
    run_put(&other, put_new(&other, "k", "2"));
    cr_expect_eq(hash(&fx, rev)->hash, then);
    cr_expect_eq(hash(&fx, rev)->hash_revision, rev);
    cr_expect_neq(hash(&fx, 0)->hash, hash(&other, 0)->hash);
}

Test(sums, unavailable_revisions_are_rejected)
{
    write_both(100);
    compact(&fx, 50);
    hash(&fx, 49);
    cr_expect_eq(fx.status, API_COMPACTED);
    hash(&fx, 50);
    cr_expect_eq(fx.status, API_OK);
    hash(&fx, kv_revision(fx.kv) + 1);
    cr_expect_eq(fx.status, API_FUTURE_REV);
}

Test(sums, a_concurrent_compaction_restarts_the_sum)
{
    ProtobufCMessage *out = NULL;
    struct kv_scan *scan = NULL;

    write_both(3000);
    cr_assert_eq(kv_hash(fx.kv, 0, &fx.arena, &out, &scan), API_OK);
    cr_assert_not_null(scan);
    cr_assert_eq(kv_scan_step(scan, &fx.status, &out), 0);
    compact(&fx, 2000);
    compact(&other, 2000);
    while (kv_upkeep(fx.kv) || fx.jobs != NULL) {
        fixture_work(&fx);
    }
    while (kv_scan_step(scan, &fx.status, &out) == 0) {
    }
    cr_expect_eq(((const Etcdserverpb__HashKVResponse *)out)->hash,
                 hash(&other, 0)->hash);
}

Test(sums, partial_sums_locate_a_difference)
{
    struct fixture *const both[] = {&fx, &other};
    uint64_t parts[2][KV_SUMS_PARTS];
    int64_t width;
    int64_t rev;

    write_both(1000);
    run_put(&fx, put_new(&fx, "k", "1"));
    run_put(&other, put_new(&other, "k", "2"));
    rev = kv_revision(fx.kv);
    write_both(1000);
    width = kv_sums_width(0, kv_revision(fx.kv));
    for (size_t i = 0; i < 2; i++) {
        struct kv_sums *sums = kv_sums_begin(both[i]->kv, 0, kv_revision(fx.kv), -1);
        int64_t compacted;

        while (!kv_sums_step(sums)) {
        }
        kv_sums_take(sums, &compacted, parts[i]);
    }
    for (int64_t i = 0; i < KV_SUMS_PARTS; i++) {
        cr_expect_eq(parts[0][i] != parts[1][i], i == rev / width);
    }
}
