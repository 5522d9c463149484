/* The allowed moves between the stages of a cutover. Any other move is a bug. */
#include "cli/mirror/stages.h"

#include "base/check.h"

static const bool moves[CUTOVER_NSTAGES][CUTOVER_NSTAGES] = {
    [CUTOVER_NONE][CUTOVER_LEASES] = true,   /* a cutover or a failover begins */
    [CUTOVER_LEASES][CUTOVER_FROZEN] = true, /* the leases have their original TTL */
    [CUTOVER_LEASES][CUTOVER_DONE] = true,   /* a failover has no source to freeze */
    [CUTOVER_LEASES][CUTOVER_NONE] = true,   /* a planned cutover fails, or an undo */
    [CUTOVER_FROZEN][CUTOVER_DONE] = true,   /* the sides are equal, or a failover */
    [CUTOVER_FROZEN][CUTOVER_LEASES] = true, /* the source rejects the alarm */
    [CUTOVER_FROZEN][CUTOVER_NONE] = true,   /* an undo has reopened the source */
    [CUTOVER_DONE][CUTOVER_FROZEN] = true,   /* an undo demotes the target first */
};

static const struct stage_duties duties[CUTOVER_NSTAGES] = {
    [CUTOVER_NONE] = {.writes_keys = true, .closes_target = true},
    [CUTOVER_LEASES] = {.writes_keys = true, .own_ttl = true},
    [CUTOVER_FROZEN] = {.writes_keys = true, .own_ttl = true},
    [CUTOVER_DONE] = {.own_ttl = true},
};

struct stage_duties stage_duties(enum cutover_stage stage)
{
    CHECK(stage < CUTOVER_NSTAGES);
    return duties[stage];
}

bool stage_may_move(enum cutover_stage from, enum cutover_stage to)
{
    CHECK(from < CUTOVER_NSTAGES);
    CHECK(to < CUTOVER_NSTAGES);
    return moves[from][to];
}

void stage_move(struct cutover *cutover, enum cutover_stage to, const struct mark *mark)
{
    CHECK(stage_may_move(cutover->stage, to));
    CHECK(to != CUTOVER_DONE || mark->parked.n == 0);
    cutover->stage = to;
}
