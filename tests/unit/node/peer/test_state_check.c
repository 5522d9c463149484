#include <criterion/criterion.h>

#include "base/log.h"
#include "node/peer/state_check.h"

static const struct membership three = {
    .items = {{.id = 1}, {.id = 2, .place = 1}, {.id = 3, .place = 2}},
    .n = 3,
    .self = 1};
static const struct membership two = {
    .items = {{.id = 1}, {.id = 2, .place = 1}}, .n = 2, .self = 1};

static struct state_check d;

static void ignore(void *owner, const char *line)
{
}

static void quiet(void)
{
    log_redirect(ignore, NULL);
}

TestSuite(state_check, .init = quiet);

static void record_to(uint64_t last)
{
    for (uint64_t i = d.applied + 1; i <= last; i++) {
        state_check_record(&d, i, i * 1000);
    }
}

static void pass_seconds(int n)
{
    for (int i = 0; i < n; i++) {
        state_check_tick(&d);
    }
}

Test(state_check, members_that_agree_continue)
{
    state_check_init(&d, &three);
    record_to(10);

    state_check_receive(&d, 2, 10, 10000);
    state_check_receive(&d, 3, 9, 9000);

    cr_assert_not(state_check_stops(&d));
}

Test(state_check, a_minority_of_one_stops)
{
    state_check_init(&d, &three);
    record_to(10);

    state_check_receive(&d, 2, 10, 77);
    state_check_receive(&d, 3, 10, 77);

    cr_assert(state_check_stops(&d));
}

Test(state_check, a_diverged_member_does_not_stop_the_majority)
{
    state_check_init(&d, &three);
    record_to(10);

    state_check_receive(&d, 2, 10, 77);
    cr_assert(state_check_stops(&d), "no member agrees yet");
    state_check_receive(&d, 3, 10, 10000);

    cr_assert_not(state_check_stops(&d));
}

Test(state_check, two_members_that_differ_both_stop)
{
    state_check_init(&d, &two);
    record_to(3);

    state_check_receive(&d, 2, 3, 1);

    cr_assert(state_check_stops(&d));
}

Test(state_check, a_hash_ahead_is_compared_when_it_is_reached)
{
    state_check_init(&d, &two);
    record_to(3);
    state_check_receive(&d, 2, 5, 77);
    state_check_receive(&d, 2, 9, 9000); /* the first pending point is kept */

    cr_assert_not(state_check_stops(&d));
    record_to(4);
    cr_assert_not(state_check_stops(&d));
    record_to(5);
    cr_assert(state_check_stops(&d));
}

Test(state_check, an_index_older_than_the_ring_is_ignored)
{
    state_check_init(&d, &two);
    record_to(DIVERGE_RING + 10);

    state_check_receive(&d, 2, 5, 77);

    cr_assert_not(state_check_stops(&d));
}

Test(state_check, unknown_members_and_index_zero_are_ignored)
{
    state_check_init(&d, &two);
    record_to(3);

    state_check_receive(&d, 9, 3, 77);
    state_check_receive(&d, 2, 0, 77);

    cr_assert_not(state_check_stops(&d));
}

Test(state_check, own_damaged_rows_stop_the_member)
{
    state_check_init(&d, &three);
    record_to(3);
    state_check_receive(&d, 2, 3, 3000);
    state_check_receive(&d, 3, 3, 3000);

    state_check_set_corrupt(&d);

    cr_assert(state_check_stops(&d));
}

Test(state_check, a_reused_slot_does_not_inherit_a_verdict)
{
    state_check_init(&d, &two);
    record_to(5);
    state_check_receive(&d, 2, 5, 1);
    cr_assert(state_check_stops(&d));

    state_check_forget(&d, 1u << 1);
    cr_assert_not(state_check_stops(&d));
}

Test(state_check, a_diverged_learner_stops_only_itself)
{
    struct membership voter = two;
    struct membership learner = two;

    voter.items[1].learner = true;
    state_check_init(&d, &voter);
    record_to(5);
    state_check_receive(&d, 2, 5, 1);
    cr_expect_not(state_check_stops(&d));

    learner.items[0].learner = true;
    state_check_init(&d, &learner);
    record_to(5);
    state_check_receive(&d, 2, 5, 1);
    cr_expect(state_check_stops(&d));
}

Test(state_check, a_silent_members_agreement_expires)
{
    state_check_init(&d, &three);
    record_to(10);
    state_check_receive(&d, 2, 9, 9000);
    state_check_receive(&d, 3, 10, 77);
    cr_assert_not(state_check_stops(&d), "2 has agreed a moment ago");
    for (int i = 0; i < STATE_CHECK_OVERDUE; i++) {
        state_check_receive(&d, 2, 10, 10000);
        state_check_receive(&d, 3, 10, 77);
    }
    cr_assert_not(state_check_stops(&d), "2 agrees each time");
    for (int i = 0; i < STATE_CHECK_OVERDUE; i++) {
        state_check_receive(&d, 3, 10, 77);
    }
    cr_assert(state_check_stops(&d), "member 2 no longer reports");
}

Test(state_check, a_majority_that_agrees_on_another_state_outvotes_this_one)
{
    unsigned places;

    state_check_init(&d, &three);
    record_to(10);
    state_check_receive(&d, 2, 9, 77);
    state_check_receive(&d, 3, 10, 78);
    cr_assert_eq(state_check_outvoted(&d, &places), 0, "not at the same index");
    state_check_receive(&d, 3, 9, 78);
    cr_assert_eq(state_check_outvoted(&d, &places), 0, "all three differ");
    state_check_receive(&d, 2, 10, 78);
    cr_assert_eq(state_check_outvoted(&d, &places), 10);
    cr_assert_eq(places, 6);

    state_check_restart(&d, 20, 20000);
    cr_assert_eq(state_check_outvoted(&d, &places), 0);
}

Test(state_check, a_learner_does_not_help_to_outvote_a_member)
{
    struct membership members = three;
    unsigned places;

    members.items[members.n++] = (struct member){.id = 4, .place = 3, .learner = true};
    state_check_init(&d, &members);
    record_to(10);
    state_check_receive(&d, 4, 10, 77);
    state_check_receive(&d, 2, 10, 77);
    state_check_receive(&d, 4, 10, 77);
    cr_assert_eq(state_check_outvoted(&d, &places), 0);

    state_check_receive(&d, 3, 10, 77);
    cr_assert_eq(state_check_outvoted(&d, &places), 10);
    cr_assert_eq(places, 6);
}

Test(state_check, neither_of_two_members_is_outvoted)
{
    unsigned places;

    state_check_init(&d, &two);
    record_to(10);
    state_check_receive(&d, 2, 10, 77);
    cr_assert_eq(state_check_outvoted(&d, &places), 0);
}

Test(state_check, votes_ahead_count_when_they_are_reached)
{
    unsigned places;

    state_check_init(&d, &three);
    record_to(10);
    state_check_receive(&d, 2, 20, 77);
    state_check_receive(&d, 3, 20, 77);
    record_to(19);
    cr_assert_eq(state_check_outvoted(&d, &places), 0);
    record_to(20);
    cr_assert_eq(state_check_outvoted(&d, &places), 20);
}

Test(state_check, all_members_vote_on_the_same_indexes)
{
    state_check_init(&d, &three);
    record_to(STATE_CHECK_STEP - 1);
    cr_assert_eq(state_check_vote(&d).index, 0);
    record_to(STATE_CHECK_STEP + 7);
    cr_assert_eq(state_check_vote(&d).index, STATE_CHECK_STEP);
    cr_assert_eq(state_check_vote(&d).hash, STATE_CHECK_STEP * 1000);
}

Test(state_check, an_agreement_before_the_mismatch_expires)
{
    state_check_init(&d, &three);
    record_to(10);
    for (int i = 0; i <= STATE_CHECK_OVERDUE; i++) {
        state_check_receive(&d, 2, 4, 4000);
        state_check_receive(&d, 3, 10, 77);
    }
    state_check_receive(&d, 2, 4, 4000);
    cr_assert(state_check_stops(&d), "this member may have diverged after index 4");

    state_check_receive(&d, 2, 10, 10000);
    cr_assert_not(state_check_stops(&d));
}

Test(state_check, a_vote_before_the_mismatch_does_not_clear_it)
{
    state_check_init(&d, &two);
    record_to(STATE_CHECK_STEP + 9);
    state_check_receive(&d, 2, STATE_CHECK_STEP + 9, 77);

    state_check_receive(&d, 2, STATE_CHECK_STEP, STATE_CHECK_STEP * 1000);
    state_check_receive(&d, 2, STATE_CHECK_STEP + 20, 78); /* not applied here yet */

    cr_assert(state_check_stops(&d));
}

/* A member that needs a snapshot must not decide the dispute by receiving one. */
Test(state_check, a_state_is_disputed_until_a_majority_agrees_after_the_mismatch)
{
    state_check_init(&d, &three);
    record_to(10);
    state_check_receive(&d, 2, 4, 4000);
    cr_assert_not(state_check_is_disputed(&d));

    state_check_receive(&d, 3, 9, 77);
    cr_assert(state_check_is_disputed(&d));

    state_check_receive(&d, 2, 9, 9000);
    state_check_receive(&d, 3, 10, 78);
    state_check_receive(&d, 2, 4, 4000); /* its vote */
    cr_assert_not(state_check_is_disputed(&d));
}

Test(state_check, a_confirmation_outlasts_silence_but_not_a_new_mismatch)
{
    state_check_init(&d, &three);
    record_to(10);
    state_check_receive(&d, 2, 4, 4000);
    state_check_receive(&d, 3, 9, 77);
    cr_assert_not(state_check_was_confirmed(&d));

    state_check_receive(&d, 2, 9, 9000);
    for (int i = 0; i <= STATE_CHECK_OVERDUE; i++) {
        state_check_receive(&d, 3, 10, 78);
    }
    cr_assert(state_check_stops(&d));
    cr_assert(state_check_was_confirmed(&d));

    state_check_receive(&d, 2, 10, 79);
    cr_assert_not(state_check_was_confirmed(&d));
}

Test(state_check, a_lasting_dispute_stops_the_member_although_the_others_are_silent)
{
    state_check_init(&d, &three);
    record_to(10);
    state_check_receive(&d, 2, 4, 4000);
    state_check_receive(&d, 3, 10, 77);
    pass_seconds(STATE_CHECK_OVERDUE);
    cr_assert_not(state_check_stops(&d));
    pass_seconds(1);
    cr_assert(state_check_stops(&d));

    state_check_receive(&d, 2, 10, 10000);
    cr_assert_not(state_check_stops(&d));
    pass_seconds(2 * STATE_CHECK_OVERDUE);
    cr_assert_not(state_check_stops(&d));
}

/* A restart forgets a mismatch. */
Test(state_check, a_new_state_waits_for_its_first_comparisons)
{
    state_check_init(&d, &three);
    record_to(10);
    pass_seconds(STATE_CHECK_FIRST_S);
    cr_assert(state_check_is_untested(&d));
    pass_seconds(1);
    cr_assert_not(state_check_is_untested(&d), "the others may be down or lag");

    state_check_restart(&d, 20, 20000);
    cr_assert(state_check_is_untested(&d));
    state_check_receive(&d, 2, 20, 20000);
    cr_assert_not(state_check_is_untested(&d));
}
