#include "cli/rolling/rounds.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/limits.h"
#include "cli/rolling/member_host.h"

static const char *const names[] = {"a", "b", "c", "d", "e", "f", "g"};
static struct surveyed members[ARRAY_LEN(names)];

static struct survey make_survey(size_t n)
{
    for (size_t i = 0; i < n; i++) {
        members[i] = (struct surveyed){.id = i + 1, .name = names[i], .label = names[i]};
    }
    return (struct survey){.members = members, .n = n, .leader = members};
}

/* Changes one member's health or role, or the leader. Member 0 stays a voter. */
static void disturb(struct survey *survey, unsigned *seed)
{
    struct surveyed *member = &members[(size_t)rand_r(seed) % survey->n];

    switch (rand_r(seed) % 4) {
    case 0:
        member->problem = member->problem == NULL ? "down" : NULL;
        break;
    case 1:
        member->learner =
            member != members && member != survey->leader && !member->learner;
        break;
    case 2:
        survey->leader = member->learner ? NULL : member;
        break;
    default:
        member->problem = NULL;
    }
}

/* Also for a learner: the voters must have a quorum while it is away. */
static bool is_safe(const struct survey *survey, const struct surveyed *stopped,
                    bool downtime)
{
    size_t up = 0, down = 0, failed = 0;

    for (const struct surveyed *member = members; member < members + survey->n;
         member++) {
        if (!member->learner) {
            up += member != stopped && member->problem == NULL;
            down += member == stopped || member->problem != NULL;
            failed += member != stopped && member->problem != NULL;
        }
    }
    return survey->leader != NULL &&
           (up > down || (downtime && up + down <= 2 && failed == 0));
}

Test(rounds, a_step_is_allowed_exactly_if_it_is_safe)
{
    size_t steps = 0;

    for (unsigned run = 0; run < 3000; run++) {
        unsigned seed = run;
        struct survey survey = make_survey(1 + run % ARRAY_LEN(names));
        struct arena arena = {.max = MIB};
        struct rounds rounds = {.arena = &arena, .allow_downtime = run % 2};
        bool done[ARRAY_LEN(names)] = {0};
        const struct surveyed *next;
        struct err err;

        for (int i = 0; i < 30; i++) {
            size_t pending = 0;
            bool relapsed = false;

            disturb(&survey, &seed);
            for (size_t k = 0; k < survey.n; k++) {
                pending += !done[k];
                relapsed |= done[k] && members[k].problem != NULL;
            }
            next = rounds_next(&rounds, &survey);
            cr_assert_eq(next == NULL, pending == 0, "run %u", run);
            if (next == NULL) {
                break;
            }
            cr_assert(!done[next - members] && (next != survey.leader || pending == 1));
            if (rounds_check(&rounds, &survey, next, &err) != 0) {
                cr_assert(relapsed || !is_safe(&survey, next, rounds.allow_downtime),
                          "run %u", run);
                continue;
            }
            cr_assert(!relapsed && is_safe(&survey, next, rounds.allow_downtime),
                      "run %u", run);
            members[next - members].problem = NULL;
            done[next - members] = true;
            rounds_add(&rounds, &survey, next, false);
            steps++;
        }
        arena_close(&arena);
    }
    cr_assert_gt(steps, 3000);
}

Test(rounds, a_rejoined_member_is_known_by_its_name_if_that_is_unique)
{
    struct survey survey = make_survey(3);
    struct arena arena = {.max = MIB};
    struct rounds rounds = {.arena = &arena};

    members[2].name = members[1].name;
    rounds_add(&rounds, &survey, &members[0], false);
    rounds_add(&rounds, &survey, &members[2], false);
    members[0].id = 99;
    survey.n = 2;
    cr_assert_not(rounds_is_pending(&rounds, &survey, &members[0]));
    cr_assert(rounds_is_pending(&rounds, &survey, &members[1]));
    arena_close(&arena);
}

Test(rounds, the_host_is_one_that_another_machine_can_use)
{
    static const char *const rows[][3] = {
        {"https://[2001:db8::1]:2379", "https://10.0.0.1:2380", "2001:db8::1"},
        {"http://localhost:2379", "http://m1.example.com:2380", "m1.example.com"},
        {"http://[::]:2379", "http://[::1]:2380", "::1"},
        {"http://0.0.0.0:2379", "unix://m1:2380", ""},
    };
    struct arena arena = {.max = MIB};

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        Etcdserverpb__Member member = {.n_clienturls = 1,
                                       .clienturls = (char **)&rows[i][0],
                                       .n_peerurls = 1,
                                       .peerurls = (char **)&rows[i][1]};

        cr_expect_str_eq(member_host(&member, &arena), rows[i][2]);
    }
    arena_close(&arena);
}
