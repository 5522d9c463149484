/* The reasons for the end of a lock or lease that the state machine reports. */
#include "kv/facts.h"

#include "tests/unit/kv/locks.h"

#define FACTS_MAX 16

static struct fixture fx;
static char told[FACTS_MAX][200];
static int64_t rows[FACTS_MAX];
static size_t n_told;

/* Formats a fact, as in "lost a expired idle 10000 of 10 by -". Its strings are only
 * valid during the call. */
static void hear(void *owner, const struct kv_fact *fact)
{
    static const char *const kinds[] = {"got", "lost", "ended"};
    static const char *const causes[] = {"client", "expired", "revoked", "forced"};

    cr_assert_lt(n_told, FACTS_MAX);
    rows[n_told] = fact->row;
    snprintf(told[n_told++], sizeof(told[0]), "%s %.*s%s%.*s %s by %s%s%s",
             kinds[fact->kind], (int)fact->name.len, (const char *)fact->name.ptr,
             fact->n_keys > 0 ? " key " : "",
             fact->n_keys > 0 ? (int)fact->keys[0].len : 0,
             fact->n_keys > 0 ? (const char *)fact->keys[0].ptr : "", causes[fact->cause],
             fact->client != NULL ? fact->client->address : "nobody",
             fact->reason != NULL ? ": " : "", fact->reason != NULL ? fact->reason : "");
}

static Kvd__Command__Client *client_at(const char *address)
{
    Kvd__Command__Client *client = message_new(&fx, &kvd__command__client__descriptor);

    client->address = (char *)address;
    return client;
}

static void open_store(void)
{
    fixture_prepare(&fx);
    fx.fact = hear;
    cr_assert_eq(fixture_try_open(&fx), 0, "%s", fx.err.text);
    grant_leases(&fx, 3);
    fx.client = client_at("10.0.0.7:99");
    n_told = 0;
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(facts, .init = open_store, .fini = close_store);

static void check_holder(size_t which, const char *address)
{
    struct kv_holder holder;

    cr_assert(kv_fact_holder(fx.kv, rows[which], true, &fx.arena, &holder));
    cr_expect_eq(holder.address.len, strlen(address));
    cr_expect_eq(memcmp(holder.address.ptr, address, holder.address.len), 0);
}

Test(facts, a_lock_is_acquired_released_and_passed_on)
{
    cr_assert(acquire(&fx, "a", 1, "h", EXCLUSIVE, 0));
    fx.client = client_at("10.0.0.8:1");
    cr_assert_not(acquire(&fx, "a", 2, "h", EXCLUSIVE, FOR_EVER));
    fx.client = client_at("10.0.0.7:99");
    cr_expect_eq(release(&fx, "a", 1, "h"), 0);

    cr_assert_eq(n_told, 3, "a waiter is not reported");
    cr_expect_eq(rows[0], 0, "an immediate grant belongs to the client");
    cr_expect_str_eq(told[0], "got a client by 10.0.0.7:99");
    cr_expect_str_eq(told[1], "lost a client by 10.0.0.7:99");
    cr_expect_str_eq(told[2], "got a client by 10.0.0.7:99");
    check_holder(1, "10.0.0.7");
    check_holder(2, "10.0.0.8");
}

Test(facts, a_lock_lost_with_its_lease_reports_the_cause)
{
    int64_t renewed = 1;

    cr_assert(acquire(&fx, "a", 1, "h", EXCLUSIVE, 0));
    cr_assert(acquire(&fx, "b", 2, "h", EXCLUSIVE, 0));
    run_renew(&fx, &renewed, 1);
    cr_assert_eq(run_revoke(&fx, 2), API_OK);
    cr_assert_eq(run_revoke(&fx, 3), API_OK);
    fx.passed_ms += 200000000;
    fixture_run(&fx, KVD__COMMAND__COMMAND__REQUEST_PUT, put_new(&fx, "x", "y"));

    cr_expect_str_eq(told[2], "lost b revoked by 10.0.0.7:99");
    cr_expect_str_eq(told[3], "ended  revoked by 10.0.0.7:99", "a lease without keys");
    cr_expect_str_eq(told[4], "lost a expired by nobody");
    check_holder(4, "10.0.0.7");
}

Test(facts, a_forced_release_reports_the_reason)
{
    Kvd__V1__ForceReleaseRequest *req =
        message_new(&fx, &kvd__v1__force_release_request__descriptor);

    cr_assert(acquire(&fx, "a", 1, "h", EXCLUSIVE, 0));
    req->name = bytes_of(&fx, "a");
    req->token = acquired(&fx)->token;
    req->reason = (char *)"burnt down";
    cr_assert_eq(fixture_run(&fx, KVD__COMMAND__COMMAND__REQUEST_LOCK_FORCE_RELEASE, req),
                 API_OK);

    cr_expect_str_eq(told[1], "lost a forced by 10.0.0.7:99: burnt down");
}

Test(facts, a_lease_is_reported_with_its_ordinary_keys)
{
    cr_assert_eq(run_put_lease(&fx, "/svc/x", 1), API_OK);
    cr_assert(acquire(&fx, "a", 2, "h", EXCLUSIVE, 0));
    n_told = 0;
    cr_assert_eq(run_revoke(&fx, 1), API_OK);
    cr_assert_eq(run_revoke(&fx, 2), API_OK);

    cr_assert_eq(n_told, 2);
    cr_expect_str_eq(told[0], "ended  key /svc/x revoked by 10.0.0.7:99");
    cr_expect_str_eq(told[1], "lost a revoked by 10.0.0.7:99");
}

Test(facts, loading_the_state_reports_no_events)
{
    cr_assert(acquire(&fx, "a", 1, "h", EXCLUSIVE, 0));
    n_told = 0;
    fixture_reopen(&fx);

    cr_expect_eq(n_told, 0);
}

/* A member with an apply backlog applies a release and a compaction in one go. */
Test(facts, a_holder_whose_row_was_compacted_is_unknown)
{
    struct kv_holder holder;

    cr_assert(acquire(&fx, "a", 1, "h", EXCLUSIVE, 0));
    cr_assert_eq(release(&fx, "a", 1, "h"), 0);
    cr_assert(acquire(&fx, "b", 1, "h", EXCLUSIVE, 0));
    compact_fully(&fx, kv_revision(fx.kv));

    cr_expect_not(kv_fact_holder(fx.kv, rows[1], true, &fx.arena, &holder));
    cr_expect_eq(holder.awaits, 0);
    cr_expect_eq(release(&fx, "b", 1, "h"), 0, "the store is not taken for damaged");
}
