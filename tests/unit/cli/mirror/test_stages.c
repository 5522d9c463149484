#include <criterion/criterion.h>
#include <signal.h>

#include "base/mem.h"
#include "cli/mirror/stages.h"

Test(mirror_stages, only_the_moves_of_the_commands_are_allowed)
{
    static const enum cutover_stage path[] = {
        CUTOVER_LEASES, CUTOVER_FROZEN, CUTOVER_LEASES, CUTOVER_NONE, /* no alarm */
        CUTOVER_LEASES, CUTOVER_FROZEN, CUTOVER_DONE,                 /* planned */
        CUTOVER_FROZEN, CUTOVER_NONE,                                 /* undo */
        CUTOVER_LEASES, CUTOVER_DONE,                                 /* failover */
    };
    bool used[CUTOVER_NSTAGES][CUTOVER_NSTAGES] = {0};
    struct cutover cutover = {0};

    for (size_t i = 0; i < ARRAY_LEN(path); i++) {
        used[cutover.stage][path[i]] = true;
        stage_move(&cutover, path[i], &(struct mark){0});
        cr_assert_eq(cutover.stage, path[i]);
    }

    for (enum cutover_stage from = 0; from < CUTOVER_NSTAGES; from++) {
        for (enum cutover_stage to = 0; to < CUTOVER_NSTAGES; to++) {
            cr_assert_eq(stage_may_move(from, to), used[from][to], "%d to %d", from, to);
        }
    }
}

Test(mirror_stages, the_mirror_prepares_a_target_that_may_open_and_then_leaves_it_alone)
{
    for (enum cutover_stage stage = 0; stage < CUTOVER_NSTAGES; stage++) {
        bool may_be_open = stage == CUTOVER_DONE || stage_may_move(stage, CUTOVER_DONE);

        cr_assert_eq(stage_duties(stage).closes_target, !may_be_open);
        cr_assert_eq(stage_duties(stage).own_ttl, may_be_open);
        cr_assert_eq(stage_duties(stage).writes_keys, stage != CUTOVER_DONE);
    }
}

Test(mirror_stages, a_forbidden_move_aborts, .signal = SIGABRT)
{
    stage_move(&(struct cutover){.stage = CUTOVER_DONE}, CUTOVER_NONE, &(struct mark){0});
}

Test(mirror_stages, opening_with_parked_keys_aborts, .signal = SIGABRT)
{
    stage_move(&(struct cutover){.stage = CUTOVER_LEASES}, CUTOVER_DONE,
               &(struct mark){.parked.n = 1});
}
