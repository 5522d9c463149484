/* Members take turns to rewrite, but none waits long for a member in trouble. */
#include "node/maintenance/defrag.h"

#include "tests/unit/node/hung_lane.h"
#include "tests/unit/node/members.h"

static uint32_t stuck;
static uint32_t healthy;
static uint64_t ticket;

static const struct err *result(void)
{
    return defrag_result(&members[healthy].node->defrag, ticket);
}

/* One follower is in a rewrite that does not end, and the other one waits for it. */
static void set_up(void)
{
    open_world(3);
    run_until_ready();
    stuck = leader_number() % 3 + 1;
    healthy = stuck % 3 + 1;
    hang_lane(stuck, ENV_LANE_STATE);
    defrag_request(&members[stuck].node->defrag);
    run_ms(1000);
    cr_assert_eq(members[stuck].node->defrag.phase, DEFRAG_RUNNING);
    ticket = defrag_request(&members[healthy].node->defrag);
    run_ms(5000);
    cr_assert_null(result());
}

static void tear_down(void)
{
    resume_lane();
    run_ms(1000);
    close_world();
}

TestSuite(defrag, .init = set_up, .fini = tear_down);

static void expect_rewritten(void)
{
    cr_assert_not_null(result());
    cr_expect_eq(result()->code, 0, "%s", result()->text);
    cr_expect_eq(members[stuck].node->defrag.phase, DEFRAG_RUNNING);
}

Test(defrag, a_rewrite_that_never_ends_delays_the_others_by_one_turn)
{
    run_ms(26000);
    expect_rewritten();
}

Test(defrag, nobody_waits_for_a_member_whose_disk_is_stalled)
{
    run_stalled_ms(stuck, 5000);
    expect_rewritten();
}
