#include "cli/setup/container_plan.h"

#include <criterion/criterion.h>

Test(container_plan, each_cell_of_the_duties)
{
    /* Waiting is in lower case. */
    static const char letters[N_DUTIES] = {
        [DUTY_RUN] = 'R',
        [DUTY_JOIN] = 'J',
        [DUTY_RETIRE] = 'X',
        [WAIT_FOR_SETUP] = 's',
        [WAIT_FOR_REPETITION] = 'r',
        [WAIT_AS_FORMER] = 'f',
        [WAIT_AS_UNUSABLE] = 'u',
        [WAIT_FOR_ONE_CLUSTER] = '1',
        [WAIT_FOR_QUORUM] = 'q',
        [WAIT_FOR_PROOF] = 'p',
        [WAIT_FOR_OTHER] = 'o',
        [WAIT_FOR_RESPONSE] = 'n',
        [WAIT_FOR_RESTORE] = 'b',
        [WAIT_FOR_INIT] = 'i',
    };
    /* Removed, several, quorum, setup, no quorum, unverified, files, silent, backups and
     * empty. */
    static const char *const expected[N_VOLUME_STATES] = {
        [CONTAINER_EMPTY] = "p1Joqponbi",       [CONTAINER_BACKUPS] = "p1Joqponbb",
        [CONTAINER_JOINING] = "p1Joqponbb",     [CONTAINER_MEMBER] = "XRRRRRRRRR",
        [CONTAINER_FORMER] = "ffffffffff",      [CONTAINER_SETUP] = "ssssssssss",
        [CONTAINER_INTERRUPTED] = "rrrrrrrrrr", [CONTAINER_UNUSABLE] = "uuuuuuuuuu",
    };

    for (enum container_state volume = 0; volume < N_VOLUME_STATES; volume++) {
        char row[N_OUTLOOKS + 1] = "";
        bool varies = false;

        for (enum container_outlook outlook = 0; outlook < N_OUTLOOKS; outlook++) {
            row[outlook] = letters[container_plan_duty(volume, outlook)];
            varies |= row[outlook] != row[0];
        }
        cr_expect_str_eq(row, expected[volume], "volume %d: %s", volume, row);
        cr_expect_eq(container_plan_asks(volume), varies, "volume %d", volume);
    }
}

Test(container_plan, each_cell_of_the_consent)
{
    static const enum setup_goal goals[] = {GOAL_CREATE, GOAL_RESTORE, GOAL_SURVIVOR};
    static const char *const expected[N_CONTAINER_STATES] = {
        [CONTAINER_EMPTY] = "yyy",       [CONTAINER_BACKUPS] = "fyy",
        [CONTAINER_JOINING] = "nyy",     [CONTAINER_MEMBER] = "nff",
        [CONTAINER_FORMER] = "nyy",      [CONTAINER_SETUP] = "nnn",
        [CONTAINER_INTERRUPTED] = "nff", [CONTAINER_UNUSABLE] = "nyy",
        [CONTAINER_RUNNING] = "nff",     [CONTAINER_QUORUM] = "nnn",
        [CONTAINER_UNVERIFIED] = "nff",  [CONTAINER_SILENT] = "fyy",
    };

    for (enum container_state state = 0; state < N_CONTAINER_STATES; state++) {
        const struct sighting other = {.state = state};
        const struct sighting rescaled = {.state = state, .has_other_list = true};

        for (size_t i = 0; i < 3; i++) {
            cr_expect_eq("?yfn"[container_plan_consent(goals[i], &other)],
                         expected[state][i], "state %d, goal %d", state, goals[i]);
            cr_expect_eq("?yfn"[container_plan_consent(goals[i], &rescaled)],
                         i == 0 ? 'n' : expected[state][i], "state %d", state);
        }
    }
}

Test(container_plan, a_comparison_counts_only_for_a_survivor_beside_a_member)
{
    for (enum container_state state = 0; state < N_CONTAINER_STATES; state++) {
        const struct sighting other = {.state = state};
        const struct sighting compared = {.state = state, .is_compared = true};
        bool is_member = state == CONTAINER_MEMBER || state == CONTAINER_RUNNING ||
                         state == CONTAINER_UNVERIFIED;

        cr_expect_eq(container_plan_consent(GOAL_SURVIVOR, &compared),
                     is_member ? CONSENT_YES
                               : container_plan_consent(GOAL_SURVIVOR, &other));
        cr_expect_eq(container_plan_consent(GOAL_RESTORE, &compared),
                     container_plan_consent(GOAL_RESTORE, &other));
    }
}

Test(container_plan, a_member_yields_to_an_unrelated_quorum_unless_its_own_cluster_runs)
{
    const struct sighting others[] = {{.state = CONTAINER_SILENT},
                                      {.state = CONTAINER_QUORUM, .cluster_id = 1},
                                      {.state = CONTAINER_RUNNING, .cluster_id = 2}};

    cr_expect(container_plan_yields(others, 3, 3, 0, false));
    cr_expect(container_plan_yields(others, 3, 3, 2, false));
    cr_expect_not(container_plan_yields(others, 3, 3, 1, false), "its predecessor");
    cr_expect_not(container_plan_yields(others, 3, 1, 0, false), "its own quorum");
    cr_expect_not(container_plan_yields(others, 3, 2, 0, false), "its own cluster runs");
    cr_expect_not(container_plan_yields(others, 3, 0, 0, false), "it has no data yet");
    cr_expect_not(container_plan_yields(others + 2, 1, 3, 0, false), "no quorum");
    cr_expect(container_plan_yields(others, 1, 3, 0, true), "the other one restarts");
    cr_expect_not(container_plan_yields(others, 3, 2, 0, true),
                  "its own cluster is back");
    cr_expect_eq(container_plan_rival(others, 3, 2), &others[1]);
    cr_expect_null(container_plan_rival(others, 3, 1));
}

/* Each state, and each running one also in a second cluster and with a removal. */
#define N_KINDS (N_CONTAINER_STATES + 4)

static struct sighting sighting_of(int kind)
{
    int extra = kind - N_CONTAINER_STATES;
    struct sighting one = {.state = extra < 0 ? kind : CONTAINER_RUNNING + extra % 2,
                           .is_removed = extra >= 2};

    if (one.state == CONTAINER_RUNNING || one.state == CONTAINER_QUORUM) {
        one.cluster_id = extra < 0 ? 1 : 2;
    }
    return one;
}

static enum container_outlook model(const struct sighting *others, size_t n)
{
    bool has[N_CONTAINER_STATES] = {0};
    uint64_t clusters = 0;

    for (size_t i = 0; i < n; i++) {
        if (others[i].is_removed) {
            return OUTLOOK_REMOVED;
        }
        has[others[i].state] = true;
        clusters |= others[i].cluster_id;
    }
    return clusters == 3                                           ? OUTLOOK_SEVERAL
           : has[CONTAINER_QUORUM]                                 ? OUTLOOK_QUORUM
           : has[CONTAINER_SETUP]                                  ? OUTLOOK_SETUP
           : has[CONTAINER_RUNNING] || has[CONTAINER_MEMBER]       ? OUTLOOK_NO_QUORUM
           : has[CONTAINER_UNVERIFIED]                             ? OUTLOOK_UNVERIFIED
           : has[CONTAINER_INTERRUPTED] || has[CONTAINER_UNUSABLE] ? OUTLOOK_FILES
           : has[CONTAINER_SILENT]                                 ? OUTLOOK_SILENT
           : has[CONTAINER_BACKUPS] || has[CONTAINER_JOINING] || has[CONTAINER_FORMER]
               ? OUTLOOK_BACKUPS
               : OUTLOOK_EMPTY;
}

Test(container_plan, the_outlook_of_any_three_answers_matches_a_model)
{
    const struct sighting *cause;

    for (int i = 0; i < N_KINDS * N_KINDS * N_KINDS; i++) {
        const struct sighting others[] = {sighting_of(i % N_KINDS),
                                          sighting_of(i / N_KINDS % N_KINDS),
                                          sighting_of(i / N_KINDS / N_KINDS)};
        enum container_outlook outlook = container_plan_outlook(others, 3, &cause);

        if (outlook != model(others, 3) ||
            (outlook != OUTLOOK_SEVERAL && outlook != model(cause, 1))) {
            cr_assert_fail("combination %d has the outlook %d", i, outlook);
        }
    }
    cr_expect_eq(container_plan_outlook(NULL, 0, &cause), OUTLOOK_EMPTY);
    cr_expect_null(cause);
}
