/* The allowed moves of the machines in rollout_state.h. A machine may also stay in its
 * state. Any other move is a bug. */
#include "base/check.h"
#include "base/mem.h"
#include "cli/reload/rollout_parts.h"

#define ANY (-1)

struct move {
    int from;
    int to;
};

static const struct move reading_moves[] = {
    {READING_NONE, READING_OK},            /* the assigned version is found */
    {READING_NONE, READING_FAILED},        /* it cannot be read */
    {READING_OK, READING_FAILED},          /* it cannot be read */
    {READING_OK, READING_UNREACHABLE},     /* the cluster does not respond */
    {READING_UNREACHABLE, READING_OK},     /* the assigned version is found */
    {READING_UNREACHABLE, READING_FAILED}, /* it cannot be read */
    {READING_FAILED, READING_OK},          /* it is staged, or another one is found */
};

static const struct move candidate_moves[] = {
    {CANDIDATE_NONE, CANDIDATE_STAGING},               /* other files are offered */
    {CANDIDATE_STAGING, CANDIDATE_CHECKING},           /* they are written */
    {CANDIDATE_CHECKING, CANDIDATE_READY},             /* the check passes */
    {CANDIDATE_CHECKING, CANDIDATE_CHECKING_REPLACED}, /* it rejects a rollback */
    {CANDIDATE_CHECKING_REPLACED, CANDIDATE_READY_UNCHECKED}, /* and `now` too */
    {CANDIDATE_READY_UNCHECKED, CANDIDATE_CHECKING_IN_PLACE}, /* it is installed */
    {ANY, CANDIDATE_NONE}, /* it is installed, rejected, deferred or superseded */
};

static const struct move slot_moves[] = {
    {SLOT_NONE, SLOT_QUEUED},    /* the candidate is ready */
    {SLOT_QUEUED, SLOT_GRANTED}, /* a slot is free, and no halt applies */
    {SLOT_QUEUED, SLOT_NONE},    /* the candidate is halted or superseded */
    {SLOT_GRANTED, SLOT_NONE},   /* it is dropped, or its trial now holds the slot */
};

static const struct move trial_moves[] = {
    {ANY, PHASE_TRIAL},              /* the program gets new files, or another attempt */
    {PHASE_TRIAL, PHASE_SETTLED},    /* it stays up, or --each succeeds */
    {PHASE_TRIAL, PHASE_FALLBACK},   /* it fails, and `good` exists */
    {PHASE_TRIAL, PHASE_BROKEN},     /* it fails without a way back */
    {PHASE_FALLBACK, PHASE_SETTLED}, /* it works with the restored files */
    {PHASE_FALLBACK, PHASE_BROKEN},  /* it fails with them too */
    {PHASE_SETTLED, PHASE_BROKEN},   /* it exits */
    {PHASE_BROKEN, PHASE_RECOVERY},  /* a retry of --each is due */
    {PHASE_RECOVERY, PHASE_SETTLED}, /* the command succeeds */
    {PHASE_RECOVERY, PHASE_BROKEN},  /* the command fails */
};

static const struct move program_moves[] = {
    {PROGRAM_DOWN, PROGRAM_RUNS},     /* kvctl starts it */
    {PROGRAM_RUNS, PROGRAM_STOPPING}, /* kvctl stops the job for a restart */
    {PROGRAM_RUNS, PROGRAM_DRAINING}, /* it exits and leaves processes behind */
    {ANY, PROGRAM_DOWN},              /* all processes of the job have exited */
};

static bool allows(const struct move *moves, size_t n, int from, int to)
{
    for (size_t i = 0; i < n; i++) {
        if ((moves[i].from == from || moves[i].from == ANY) && moves[i].to == to) {
            return true;
        }
    }
    return from == to;
}

void reading_move(struct rollout *r, enum reading_state to)
{
    CHECK(
        allows(reading_moves, ARRAY_LEN(reading_moves), (int)r->reading.state, (int)to));
    r->reading.state = to;
}

void candidate_move(struct rollout *r, enum candidate_state to)
{
    CHECK(allows(candidate_moves, ARRAY_LEN(candidate_moves), (int)r->candidate.state,
                 (int)to));
    r->candidate.state = to;
}

void slot_move(struct rollout *r, enum slot_state to)
{
    CHECK(allows(slot_moves, ARRAY_LEN(slot_moves), (int)r->slot.state, (int)to));
    r->slot.state = to;
}

void trial_move(struct rollout *r, enum rollout_phase to)
{
    CHECK(allows(trial_moves, ARRAY_LEN(trial_moves), (int)r->trial.phase, (int)to));
    r->trial.phase = to;
}

void program_move(struct rollout *r, enum program_state to)
{
    CHECK(
        allows(program_moves, ARRAY_LEN(program_moves), (int)r->program.state, (int)to));
    r->program.state = to;
}
