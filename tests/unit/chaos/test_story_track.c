/* Which delay of a lease's expiry the latency of the recorded writes explains. */
/* STAGE = 3 */
#include <criterion/criterion.h>
#include <string.h>

#include "tests/chaos/story.h"
#include "tests/checkers/times.h"

#define END_MS 60000

static struct story story;
static struct lease_life life = {.id = 7, .ttl = 6};
static uint64_t elected_ms = END_MS; /* the second term begins */
static uint64_t joined_ms = END_MS;  /* a new member responds from then on */

static void teardown(void)
{
    lease_life_close(&life);
    story_close(&story);
}

TestSuite(story_track, .fini = teardown);

/* A write begins every period_ms. A lease of 6 s is granted at 10 s. */
static void run(uint64_t election_ms, uint64_t period_ms, uint64_t latency_ms)
{
    chronicle_init(&story.chronicle);
    story.election = election_ms * TIME_MS;
    story.end = END_MS * TIME_MS;
    for (uint64_t at = 0; at < END_MS; at += period_ms) {
        story_sign(&story, &(struct sign){.invoked = at * TIME_MS,
                                          .answered = (at + latency_ms) * TIME_MS,
                                          .term = at >= elected_ms,
                                          .member = at >= joined_ms,
                                          .wrote = true});
    }
    story_know_times(&story);
    lease_life_answer(&life, lease_life_ask(&life, LEASE_GRANT, 10 * TIME_S), 10 * TIME_S,
                      LEASE_DONE);
}

/* The checker's objection to a read with this result, or "". */
static const char *objection(uint64_t at_ms, int64_t ttl)
{
    static struct err err;
    struct lease_bounds bounds = {.chronicle = &story.chronicle,
                                  .track = &story.track,
                                  .expiry = &story.expiry,
                                  .end = story.end};
    size_t read = lease_life_ask(&life, LEASE_READ, at_ms * TIME_MS);

    lease_life_answer(&life, read, at_ms * TIME_MS, ttl < 0 ? LEASE_GONE : LEASE_DONE);
    life.asks[read].ttl = ttl;
    return lease_check(&bounds, &life, &err) == 0 ? "" : err.text;
}

Test(story_track, writes_of_a_quarter_election_timeout_explain_nothing)
{
    run(500, 125, 125);
    cr_assert_str_eq(objection(20000, 1), "");
    cr_assert(strstr(objection(20001, 1), "should have been gone"));
}

Test(story_track, a_new_member_may_be_a_lagging_leader_until_it_responds)
{
    elected_ms = 12000;
    joined_ms = 19000;
    run(500, 100, 10);
    cr_assert_str_eq(objection(28000, 1), "");
    cr_assert(strstr(objection(29000, 1), "should have been gone"));
}

Test(story_track, a_new_member_explains_nothing_without_an_election)
{
    joined_ms = 9000;
    run(500, 100, 10);
    cr_assert(strstr(objection(20001, 1), "should have been gone"));
}

Test(story_track, a_member_that_joins_long_after_an_election_explains_nothing)
{
    elected_ms = 5000;
    joined_ms = 19000;
    run(500, 100, 10);
    cr_assert(strstr(objection(20001, 1), "should have been gone"));
}

Test(story_track, rare_fast_writes_explain_nothing)
{
    run(500, 1000, 10);
    cr_assert(strstr(objection(20001, 1), "should have been gone"));
}

Test(story_track, overlapping_writes_keep_lease_time_running)
{
    run(500, 20, 200);
    cr_assert(strstr(objection(20001, 1), "should have been gone"));
}

/* Each write shows that lease time ran for the 50 ms after its answer, of 200. */
Test(story_track, slow_writes_explain_their_pauses_and_no_more)
{
    run(500, 200, 200);
    cr_assert_str_eq(objection(50000, 1), "");
    cr_assert(strstr(objection(50001, 1), "should have been gone"));
}

Test(story_track, the_same_writes_are_fast_for_a_longer_election_timeout)
{
    run(1000, 200, 200);
    cr_assert(strstr(objection(20001, 1), "should have been gone"));
}

Test(story_track, slow_writes_do_not_explain_an_early_expiry)
{
    run(500, 400, 400);
    cr_assert(strstr(objection(15900, -1), "gone too early"));
}

Test(story_track, slow_writes_do_not_explain_a_growing_ttl)
{
    run(500, 400, 400);
    cr_assert_str_eq(objection(16000, 1), "");
    cr_assert(strstr(objection(20000, 5), "grew without a keep-alive"));
}
