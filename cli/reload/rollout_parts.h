/* Helpers shared by the files of the state machine: rollout.c changes the state, and
 * rollout_status.c describes it. */
#ifndef KVD_CLI_RELOAD_ROLLOUT_PARTS_H
#define KVD_CLI_RELOAD_ROLLOUT_PARTS_H

#include <string.h>

#include "cli/reload/rollout.h"

static inline bool is_started(const struct rollout *r)
{
    return r->phase != PHASE_IDLE;
}

static inline bool is_on_trial(const struct rollout *r)
{
    return r->phase == PHASE_TRIAL || r->phase == PHASE_FALLBACK ||
           r->phase == PHASE_RECOVERY;
}

/* Is the candidate the assigned configuration? */
static inline bool is_assigned(const struct rollout *r)
{
    return !r->refresh || r->damaged;
}

/* Is the wanted version known, and installed? */
static inline bool matches(const struct rollout *r)
{
    return r->reading == READING_OK && r->now.verified &&
           strcmp(r->wanted.version.content, r->now.content) == 0;
}

static inline bool same_switches(const struct config_version *a,
                                 const struct config_version *b)
{
    return strcmp(a->switches, b->switches) == 0;
}

static inline bool same_inputs(const struct config_version *a,
                               const struct config_version *b)
{
    return strcmp(a->content, b->content) == 0 && same_switches(a, b);
}

/* Do they differ at most in the values of keys? */
static inline bool same_source(const struct config_version *a,
                               const struct config_version *b)
{
    return strcmp(a->stored, b->stored) == 0 && same_switches(a, b);
}

static inline struct rollout_inputs inputs_of(const struct config_version *version)
{
    struct rollout_inputs inputs;

    memcpy(inputs.switches, version->switches, RELEASE_SUM_TEXT);
    memcpy(inputs.content, version->content, RELEASE_SUM_TEXT);
    return inputs;
}

/* Can the verdict change while its inputs stay the same? */
static inline bool is_temporary(const struct rollout_verdict *verdict)
{
    return verdict->state == HOST_REFUSED || verdict->state == HOST_WAITS;
}

static inline bool may_resume(const struct rollout *r)
{
    return r->resume_ms != 0 && r->program == PROGRAM_RUNS;
}

static inline bool is_settling(const struct rollout *r)
{
    return is_on_trial(r) && !r->stale && !r->rules.each && r->program == PROGRAM_RUNS &&
           r->shutdown_signal == 0;
}

#endif
