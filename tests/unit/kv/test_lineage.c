/* Timelines, and advancing the revision. */
#include <stdlib.h>

#include "api/cluster_version.h"
#include "base/log.h"
#include "tests/unit/kv/watching.h"

#define NOW_MS INT64_C(1800000000000)
#define CLOCK  INT64_C(9646560000000) /* of cluster version 7, at NOW_MS */

static void drop_line(void *owner, const char *line)
{
}

static void open_store(void)
{
    log_redirect(drop_line, NULL);
    seen_open();
    s.fx.wall_ms = NOW_MS;
    raise_to(&s.fx, CLUSTER_VERSION_6);
}

TestSuite(lineage, .init = open_store, .fini = seen_close);

static enum api_status advance(struct fixture *fx, int64_t revision, bool lost)
{
    Kvd__V1__AdvanceRevisionRequest *req =
        message_new(fx, &kvd__v1__advance_revision_request__descriptor);

    req->revision = revision;
    req->lost_history = lost;
    req->compact = lost;
    return fixture_run(fx, KVD__COMMAND__COMMAND__REQUEST_ADVANCE_REVISION, req);
}

static void restore_past(int64_t past)
{
    static const char *const urls[] = {"http://p:1"};
    const struct kv_member member = {
        .id = 7, .name = "m1", .peer_urls = urls, .n_peer_urls = 1};
    const struct kv_restore how = {.members = &member,
                                   .n_members = 1,
                                   .configuration = slice_str("c"),
                                   .past = past};

    cr_assert_eq(kv_restore(s.fx.kv, &how, &s.fx.err), 0, "%s", s.fx.err.text);
}

Test(lineage, a_clock_step_begins_a_timeline_and_the_oldest_are_dropped)
{
    const struct timeline first = *timelines_last(kv_timelines(s.fx.kv));

    write_put(1);
    cr_assert_eq(kv_timelines(s.fx.kv)->n, 1);
    for (int i = 1; i <= TIMELINES_MAX; i++) {
        cr_assert(timelines_have_revision(kv_timelines(s.fx.kv), first.id, 2));
        s.fx.wall_ms += i % 2 == 0 ? 60000 : -20000;
        write_put(1);
        cr_assert_not(timelines_have_revision(kv_timelines(s.fx.kv), first.id, 3));
    }
    fixture_reopen(&s.fx); /* verifies the state hash */
    cr_expect_eq(kv_timelines(s.fx.kv)->n, TIMELINES_MAX);
    cr_expect_eq(kv_timelines(s.fx.kv)->origin, first.id);
    cr_expect_not(timelines_have_revision(kv_timelines(s.fx.kv), first.id, 2));
}

Test(lineage, a_rebuilt_store_has_another_origin)
{
    struct fixture other;

    fixture_open(&other);
    cr_expect_eq(advance(&other, 10, false), API_NEEDS_VERSION_6);
    fixture_close(&other);
    fixture_open(&other);
    other.wall_ms = NOW_MS + 1;
    raise_to(&other, CLUSTER_VERSION_6);
    cr_expect_neq(kv_timelines(other.kv)->origin, kv_timelines(s.fx.kv)->origin);
    fixture_close(&other);
}

Test(lineage, the_revision_never_decreases_and_stays_exact)
{
    cr_assert_eq(advance(&s.fx, 1000, false), API_OK);
    cr_assert_eq(advance(&s.fx, 10, false), API_OK);
    cr_expect_eq(kv_revision(s.fx.kv), 1000);
    cr_expect_eq(advance(&s.fx, -1, false), API_REVISION_RANGE);
    cr_expect_eq(advance(&s.fx, KV_REVISION_EXACT, true), API_REVISION_RANGE);
    cr_assert_eq(advance(&s.fx, 0, true), API_OK);
    cr_expect_eq(kv_revision(s.fx.kv), NOW_MS * 1000);
    s.fx.wall_ms = 1; /* an unset clock */
    cr_assert_eq(advance(&s.fx, 0, true), API_OK);
    cr_expect_eq(kv_revision(s.fx.kv), NOW_MS * 1000 + KV_REVISION_MARGIN);
    s.fx.wall_ms = INT64_C(1) << 50; /* an absurd one */
    cr_assert_eq(advance(&s.fx, 0, true), API_OK);
    cr_expect_eq(kv_revision(s.fx.kv), NOW_MS * 1000 + 2 * KV_REVISION_MARGIN);
}

Test(lineage, the_first_entry_after_a_restore_advances_to_its_time)
{
    uint64_t before = timelines_last(kv_timelines(s.fx.kv))->id;

    write_put(1);
    restore_past(0);
    fixture_reopen(&s.fx);
    cr_assert(kv_is_just_restored(s.fx.kv));
    s.fx.wall_ms += 7;
    write_put(1);
    cr_expect_not(kv_is_just_restored(s.fx.kv));
    cr_expect_eq(kv_revision(s.fx.kv), CLOCK + 7 * 150 + 1);
    cr_expect_eq(kv_compact_revision(s.fx.kv), CLOCK + 7 * 150);
    cr_expect(timelines_have_revision(kv_timelines(s.fx.kv), before, 2));
    cr_expect_not(timelines_have_revision(kv_timelines(s.fx.kv), before, 3));
}

Test(lineage, version_7_stays_below_15_digits_until_2046)
{
    raise_to(&s.fx, CLUSTER_VERSION_7);
    cr_assert_eq(advance(&s.fx, 0, true), API_OK);
    cr_expect_eq(kv_revision(s.fx.kv), CLOCK);
    cr_assert_eq(advance(&s.fx, 0, true), API_OK);
    cr_expect_eq(kv_revision(s.fx.kv), CLOCK, "the same instant needs no margin");
    s.fx.wall_ms = 1; /* an unset clock */
    cr_assert_eq(advance(&s.fx, 0, true), API_OK);
    cr_expect_eq(kv_revision(s.fx.kv), CLOCK + KV_REVISION_MARGIN);
    s.fx.wall_ms = INT64_C(2398377600000); /* 2046-01-01 */
    cr_assert_eq(advance(&s.fx, 0, true), API_OK);
    cr_expect_gt(kv_revision(s.fx.kv), CLOCK + 2 * KV_REVISION_MARGIN);
    cr_expect_lt(kv_revision(s.fx.kv), INT64_C(100000000000000));
}

Test(lineage, a_history_that_advanced_to_microseconds_keeps_that_clock)
{
    cr_assert_eq(advance(&s.fx, 0, true), API_OK);
    restore_past(0);
    s.fx.wall_ms += 7;
    write_put(1);
    cr_expect_eq(kv_cluster_version(s.fx.kv), CLUSTER_VERSION_MAX);
    cr_expect_eq(kv_revision(s.fx.kv), (NOW_MS + 7) * 1000 + 1);
}

Test(lineage, a_restore_from_before_that_advance_is_told_of_it)
{
    restore_past(REVISION_MICROSECONDS);
    write_put(1);
    cr_expect_eq(kv_revision(s.fx.kv), NOW_MS * 1000 + 1);
}

/* Writes of one to three keys, advances and clock steps; returns how many writes. */
static size_t write_randomly(int64_t *revisions, int steps, unsigned seed)
{
    size_t n = 0;

    for (int i = 0; i < steps; i++) {
        int choice = rand_r(&seed) % 10;

        if (choice == 0) {
            int64_t skipped = rand_r(&seed) % 2 == 0 ? 2 : 1000000;

            cr_assert_eq(advance(&s.fx, kv_revision(s.fx.kv) + skipped, false), API_OK);
        } else if (choice == 1) {
            s.fx.wall_ms += 60000;
        } else {
            int64_t before = kv_revision(s.fx.kv);

            if (choice == 2) {
                cr_assert_eq(run_delete(&s.fx, delete_new(&s.fx, "a", "z")), API_OK);
            } else {
                cr_assert_eq(run_put(&s.fx, put_new(&s.fx, &"abc"[choice % 3], "v")),
                             API_OK);
            }
            revisions[n] = kv_revision(s.fx.kv);
            n += revisions[n] != before;
        }
    }
    return n;
}

Test(lineage, retention_counts_only_revisions_that_were_written)
{
    int64_t revisions[300];
    size_t n = write_randomly(revisions, ARRAY_LEN(revisions), 1);

    for (size_t keep = 1; keep < n; keep++) {
        int64_t due = kv_revision_before(s.fx.kv, keep);

        cr_assert_lt(due, revisions[n - keep], "keeping %zu", keep);
        cr_assert_geq(due, revisions[n - keep - 1], "keeping %zu", keep);
    }
    cr_expect_lt(kv_revision_before(s.fx.kv, n + 1), revisions[0]);
}

Test(lineage, retention_survives_an_advance_that_is_no_longer_listed)
{
    for (int i = 0; i < 20; i++) {
        write_put(1); /* revisions 2 to 21 */
    }
    cr_assert_eq(advance(&s.fx, 1000000, false), API_OK);
    for (int i = 0; i <= TIMELINES_MAX; i++) {
        s.fx.wall_ms += 60000;
        write_put(1);
    }
    cr_expect_eq(kv_revision_before(s.fx.kv, TIMELINES_MAX + 1 + 5), 21 - 5);
}

Test(lineage, a_share_of_the_history_ignores_skipped_revisions)
{
    for (int i = 0; i < 100; i++) {
        write_put(1); /* revisions 2 to 91, then 1000001 to 1000010 */
        if (i == 89) {
            cr_assert_eq(advance(&s.fx, 1000000, false), API_OK);
        }
    }
    cr_expect_eq(kv_revision_after_share(s.fx.kv, 0.5), 52);
    cr_expect_eq(kv_revision_after_share(s.fx.kv, 1), 1000010);
}

Test(lineage, a_watch_catches_up_from_any_revision_across_jumps)
{
    for (int i = 0; i < 30; i++) {
        write_put(i % 5);
        if (i % 10 == 4) {
            cr_assert_eq(advance(&s.fx, kv_revision(s.fx.kv) + 1000000, false), API_OK);
        }
    }
    for (size_t i = 0; i < s.n; i++) {
        struct spy spy;

        spy_open(&spy, 0, 10, s.events[i].rev, 0);
        spy_drain(&spy);
        cr_expect_eq(spy.at, s.n, "from event %zu", i);
        spy_close(&spy);
    }
}
