/* Revision ages: which samples are kept, for how long, and how precisely. */
#include "api/cluster_version.h"
#include "tests/unit/kv/fixture.h"

#define MINUTE_MS 60000
#define DAY_MS    (24 * 60 * (uint64_t)MINUTE_MS)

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

TestSuite(ages, .init = open_store, .fini = close_store);

static void put_after(uint64_t ms)
{
    fx.passed_ms += ms;
    put(&fx, "a", "1");
}

Test(ages, a_revision_is_found_within_a_tenth_of_its_age)
{
    enum { MINUTES = 3 * 24 * 60 };
    static uint64_t put_at[MINUTES + 2];

    for (int i = 2; i <= MINUTES; i++) {
        put_after(MINUTE_MS);
        put_at[i] = kv_cluster_ms(fx.kv);
        cr_assert_eq(kv_revision(fx.kv), i);
    }
    for (uint64_t age = 10 * MINUTE_MS; age < 2 * DAY_MS; age += age / 3) {
        uint64_t at = kv_cluster_ms(fx.kv) - age;
        int64_t revision = kv_revision_at(fx.kv, at);

        cr_assert_gt(revision, 1);
        cr_expect_leq(put_at[revision], at, "no newer revision is returned");
        cr_expect_geq(put_at[revision], at - age / 5, "age %" PRIu64, age);
    }
    cr_expect_eq(kv_revision_at(fx.kv, 0), -1);
}

Test(ages, the_last_write_ages_without_further_entries)
{
    put_after(0);
    put(&fx, "a", "2");
    cr_expect_eq(kv_revision_at(fx.kv, kv_cluster_ms(fx.kv) - 1), 2);
    cr_expect_eq(kv_revision_at(fx.kv, kv_cluster_ms(fx.kv)), 3);
}

Test(ages, samples_are_part_of_the_state)
{
    uint64_t at;

    for (int i = 0; i < 100; i++) {
        put_after(MINUTE_MS);
    }
    at = kv_cluster_ms(fx.kv) - 50 * MINUTE_MS;
    compact_fully(&fx, 20);
    put_after(MINUTE_MS);
    cr_expect_eq(kv_revision_at(fx.kv, kv_cluster_ms(fx.kv) - 95 * MINUTE_MS), -1,
                 "compacted");
    for (int i = 0; i < 2; i++) {
        int64_t revision = kv_revision_at(fx.kv, at);
        uint64_t hash = kv_state_hash(fx.kv);

        cr_expect(revision > 40 && revision <= 52, "%" PRId64, revision);
        while (!kv_idle(fx.kv)) {
            fixture_work(&fx);
        }
        for (int k = 0; k < 10; k++) {
            cr_assert(kv_rescan_step(fx.kv), "its row counts in the state hash");
        }
        fixture_reopen(&fx);
        cr_expect_eq(kv_state_hash(fx.kv), hash);
        cr_expect_eq(kv_revision_at(fx.kv, at), revision);
    }
}

/* One sample per second for a long time: the array is bounded. */
Test(ages, a_few_hundred_samples_cover_any_age)
{
    for (uint64_t ms = 1000; ms < UINT64_MAX / 64; ms += ms / 16) {
        put_after(ms);
        put_after(1000);
    }
    cr_expect_gt(kv_revision_at(fx.kv, kv_cluster_ms(fx.kv) - DAY_MS), 1);
}

Test(ages, a_cluster_records_whether_it_compacts_by_default)
{
    Kvd__Command__Raise *req = message_new(&fx, &kvd__command__raise__descriptor);

    cr_expect_not(kv_compacts_itself(fx.kv), "it was raised with data, or manually");
    fixture_close(&fx);
    fixture_open(&fx);
    put_after(MINUTE_MS);
    put_after(MINUTE_MS);
    cr_expect_eq(kv_revision_at(fx.kv, kv_cluster_ms(fx.kv) - 1), -1,
                 "the version before knows none of this");
    req = message_new(&fx, &kvd__command__raise__descriptor);
    req->version = CLUSTER_VERSION_5;
    req->founds = true;
    fixture_run(&fx, KVD__COMMAND__COMMAND__REQUEST_RAISE, req);
    cr_expect(kv_compacts_itself(fx.kv));
    fixture_reopen(&fx);
    cr_expect(kv_compacts_itself(fx.kv));
}
