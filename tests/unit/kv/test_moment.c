/* Finding the revision that was current at a given time. */
#include "api/cluster_version.h"
#include "tests/unit/kv/fixture.h"

#define HOUR_MS  3600000
#define BEGAN_MS 1700000000000
#define MANY     5000 /* more than one iteration scans */

static struct fixture fx;

static void open_store(void)
{
    fixture_open(&fx);
    raise_to(&fx, CLUSTER_VERSION_5);
    fx.wall_ms = BEGAN_MS;
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(moment, .init = open_store, .fini = close_store);

static void hours_pass(int n)
{
    fx.wall_ms += (int64_t)n * HOUR_MS;
    fx.passed_ms += (uint64_t)n * HOUR_MS;
}

/* Returns 0 if it is compacted. */
static int64_t revision_at(int64_t at_ms)
{
    Kvd__V1__RevisionAtRequest *req =
        message_new(&fx, &kvd__v1__revision_at_request__descriptor);
    Kvd__V1__RevisionAtResponse *res = NULL;
    struct kv_scan *scan = NULL;
    enum api_status status;

    req->at_ms = at_ms;
    status = kv_moment(fx.kv, req, &fx.arena, &res, &scan);
    cr_assert_null(scan);
    cr_assert(status == API_OK || status == API_COMPACTED);
    return status == API_OK ? res->revision : 0;
}

Test(moment, is_the_revision_of_the_last_earlier_change)
{
    for (int i = 0; i < 100; i++) { /* revisions 2 to 101 */
        hours_pass(1);
        put(&fx, "a", "1");
    }
    cr_expect_eq(revision_at(BEGAN_MS), 1, "nothing was there yet");
    cr_expect_eq(revision_at(BEGAN_MS + HOUR_MS), 2);
    cr_expect_eq(revision_at(BEGAN_MS + 2 * HOUR_MS - 1), 2);
    cr_expect_eq(revision_at(BEGAN_MS + 50 * HOUR_MS), 51);
    cr_expect_eq(revision_at(BEGAN_MS + 500 * (int64_t)HOUR_MS), 101);
}

Test(moment, reaches_back_to_the_last_compaction)
{
    for (int i = 0; i < 20; i++) {
        hours_pass(1);
        put(&fx, i % 2 == 0 ? "a" : "b", "1");
    }
    compact_fully(&fx, 11);
    cr_expect_eq(revision_at(BEGAN_MS + 12 * HOUR_MS), 13);
    cr_expect_eq(revision_at(BEGAN_MS + 10 * HOUR_MS), 11, "which can still be read");
    cr_expect_eq(revision_at(BEGAN_MS + 10 * HOUR_MS - 1), 0);
    cr_expect_eq(revision_at(BEGAN_MS), 0);
}

/* The last compacted revision was a delete, so its row is gone. */
Test(moment, is_known_while_the_store_is_idle)
{
    int64_t deleted_ms;

    hours_pass(1);
    put(&fx, "a", "1");
    put(&fx, "b", "1");
    hours_pass(1);
    remove_keys(&fx, "a", NULL); /* revision 4 */
    deleted_ms = fx.wall_ms;
    hours_pass(24);
    compact_fully(&fx, 4);
    cr_expect_eq(revision_at(fx.wall_ms), 4);
    cr_expect_eq(revision_at(fx.wall_ms - 2 * HOUR_MS), 4);
    cr_expect_eq(revision_at(deleted_ms - HOUR_MS / 2), 0);
    hours_pass(1);
    put(&fx, "a", "1");
    cr_expect_eq(revision_at(fx.wall_ms - 2 * HOUR_MS), 4);
    cr_expect_eq(revision_at(deleted_ms - HOUR_MS / 2), 0);
}

/* As if the new leader's clock were behind the previous leader's. */
Test(moment, a_clock_that_went_back_is_treated_as_stopped)
{
    for (int i = 0; i < 1000; i++) { /* one a second, and five seconds twice */
        fx.wall_ms += i == 500 ? -5000 : 1000;
        put(&fx, "a", "1");
    }
    for (int again = 0; again < 2; again++) {
        cr_expect_eq(revision_at(BEGAN_MS + 400 * 1000), 401);
        cr_expect_eq(revision_at(BEGAN_MS + 490 * 1000), 491);
        cr_expect_eq(revision_at(BEGAN_MS + 495 * 1000), 496);
        cr_expect_eq(revision_at(BEGAN_MS + 499 * 1000), 500);
        cr_expect_eq(revision_at(BEGAN_MS + 500 * 1000), 507);
        cr_expect_eq(revision_at(BEGAN_MS + 600 * 1000), 607);
        fixture_reopen(&fx);
    }
}

/* This needs a long scan, in slices. */
Test(moment, is_found_after_a_clock_was_far_ahead)
{
    Kvd__V1__RevisionAtRequest *req =
        message_new(&fx, &kvd__v1__revision_at_request__descriptor);
    Kvd__V1__RevisionAtResponse *res = NULL;
    struct kv_scan *scan = NULL;
    enum api_status status = API_OK;

    for (int i = 0; i < MANY + 100; i++) {
        fx.wall_ms += 1000;
        put(&fx, "a", "1");
        arena_reset(&fx.arena);
    }
    req = message_new(&fx, &kvd__v1__revision_at_request__descriptor);
    req->at_ms = fx.wall_ms;
    fx.wall_ms += 1000000000000;
    put(&fx, "a", "1");
    fx.wall_ms -= 1000000000000;
    put(&fx, "a", "1");
    cr_assert_eq(kv_moment(fx.kv, req, &fx.arena, &res, &scan), API_OK);
    cr_assert_not_null(scan);
    while (kv_scan_step(scan, &status, (ProtobufCMessage **)&res) == 0) {
    }
    kv_scan_close(scan);
    cr_assert_eq(status, API_OK);
    cr_expect_eq(res->revision, MANY + 101);
}

static void minutes_pass(int n)
{
    fx.wall_ms += n * 60000;
    fx.passed_ms += (uint64_t)n * 60000;
}

/* One change a minute. For a few of them, the clock is off by an amount that varies. */
Test(moment, is_right_or_ambiguous_after_a_clock_step)
{
    static const int steps[] = {5, -5, 600, -600, 30, -30};
    int64_t true_ms[100];
    size_t ambiguous = 0;

    raise_to(&fx, CLUSTER_VERSION_6);
    for (size_t i = 0; i < 100; i++) { /* revision i + 2 */
        int64_t error_ms = i % 16 == 8 ? steps[i / 16] * INT64_C(60000) : 0;

        minutes_pass(1);
        true_ms[i] = fx.wall_ms;
        fx.wall_ms += error_ms;
        put(&fx, "a", "1");
        fx.wall_ms -= error_ms;
    }
    for (size_t i = 0; i < 100; i++) {
        Kvd__V1__RevisionAtRequest req = KVD__V1__REVISION_AT_REQUEST__INIT;
        Kvd__V1__RevisionAtResponse *res = NULL;
        struct kv_scan *scan = NULL;
        enum api_status status;

        req.at_ms = true_ms[i] + 30000;
        status = kv_moment(fx.kv, &req, &fx.arena, &res, &scan);
        if (status == API_TIME_AMBIGUOUS) {
            ambiguous++;
        } else {
            bool was_ahead =
                i % 16 == 8 && steps[i / 16] > 0; /* counts from the next one */

            cr_assert_eq(status, API_OK);
            cr_expect_eq(res->revision, (int64_t)i + 2 - was_ahead, "minute %zu", i);
        }
    }
    cr_expect_eq(ambiguous, 3, "the minutes that the clock showed twice");
}
