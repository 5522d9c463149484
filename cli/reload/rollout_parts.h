/* Shared by the files of the state machine (rollout.h). */
#ifndef KVD_CLI_RELOAD_ROLLOUT_PARTS_H
#define KVD_CLI_RELOAD_ROLLOUT_PARTS_H

#include <string.h>

#include "cli/reload/rollout.h"

#define KILLED_BY(number) (128 + (number))

/* rollout_moves.c: the only functions that change the state of a machine */
void reading_move(struct rollout *r, enum reading_state to);
void candidate_move(struct rollout *r, enum candidate_state to);
void slot_move(struct rollout *r, enum slot_state to);
void trial_move(struct rollout *r, enum rollout_phase to);
void program_move(struct rollout *r, enum program_state to);

/* rollout_verdicts.c */
bool verdicts_apply(const struct rollout *r, const struct rollout_verdict *verdict);
void verdicts_set(struct rollout *r, struct rollout_verdict *verdict,
                  const struct config_version *version, enum host_state state,
                  const char *why);
void verdicts_want(struct rollout *r);
void verdicts_condemn(struct rollout *r, const struct config_version *version,
                      enum host_state state, const char *why);
void verdicts_acquit(struct rollout *r, enum host_state state);
void verdicts_pardon(struct rollout *r);
void verdicts_retry(struct rollout *r);
void verdicts_set_latest(struct rollout *r, const struct config_version *version,
                         bool trial, const char *why);

/* rollout_trial.c */
void trial_begin(struct rollout *r, enum rollout_phase phase, int64_t now_ms);
void trial_fall_back(struct rollout *r, const struct rollout_event *event);
void trial_settle(struct rollout *r);
void trial_revert(struct rollout *r, const struct rollout_event *event);
void trial_undo_install(struct rollout *r, int64_t now_ms);
void trial_give_up(struct rollout *r, const struct rollout_event *event);

/* rollout_candidate.c */
void candidate_end_pause(struct rollout *r);
void reading_on_found(struct rollout *r, const struct rollout_event *event);
void reading_on_failure(struct rollout *r, const struct rollout_event *event);
void candidate_on_staged(struct rollout *r, const struct rollout_event *event);
void candidate_on_rejected(struct rollout *r, const struct rollout_event *event);
void candidate_on_checked(struct rollout *r, const struct rollout_event *event);
void candidate_advance(struct rollout *r, int64_t now_ms);
void candidate_on_installed(struct rollout *r, const struct rollout_event *event);

/* rollout_program.c */
void program_notify(struct rollout *r, int64_t now_ms);
void program_on_draining(struct rollout *r, const struct rollout_event *event);
void program_on_ended(struct rollout *r, const struct rollout_event *event);
void program_on_shutdown(struct rollout *r, const struct rollout_event *event);

/* rollout_exits.c */
int exits_of_installed(const struct rollout *r);
void exits_add(struct rollout *r);
void exits_clear(struct rollout *r);
int64_t exits_expiry_ms(const struct rollout *r); /* 0: the count stays */
void exits_expire(struct rollout *r);

/* rollout_frozen.c */
bool frozen_signal_instead(struct rollout *r);
void frozen_before_install(struct rollout *r);
void frozen_on_settled(struct rollout *r);
bool frozen_on_ended(struct rollout *r, const struct rollout_event *event, bool failed);
void frozen_note_unread_keys(struct rollout *r);

static inline void request(struct rollout *r, enum rollout_action action)
{
    r->due |= 1u << action;
}

static inline void request_exit(struct rollout *r, int code)
{
    r->shutdown.exit_code = code;
    request(r, ROLLOUT_EXIT);
}

static inline void halt_others(struct rollout *r)
{
    if (r->rules.slots) {
        request(r, ROLLOUT_HALT);
    }
}

static inline bool is_started(const struct rollout *r)
{
    return r->trial.phase != PHASE_IDLE;
}

static inline bool is_on_trial(const struct rollout *r)
{
    return r->trial.phase == PHASE_TRIAL || r->trial.phase == PHASE_FALLBACK ||
           r->trial.phase == PHASE_RECOVERY;
}

static inline bool is_ready(const struct rollout *r)
{
    return r->candidate.state == CANDIDATE_READY ||
           r->candidate.state == CANDIDATE_READY_UNCHECKED;
}

static inline bool is_refresh(const struct rollout *r)
{
    return r->candidate.origin == ORIGIN_REFRESH;
}

/* Is the candidate the assigned configuration? */
static inline bool is_assigned(const struct rollout *r)
{
    return !is_refresh(r) || r->reading.damaged;
}

/* Is the wanted version known, and installed? */
static inline bool matches(const struct rollout *r)
{
    return r->reading.state == READING_OK && r->now.verified &&
           strcmp(r->verdicts.wanted.version.content, r->now.content) == 0;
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
    return r->shutdown.resume_ms != 0 && r->program.state == PROGRAM_RUNS;
}

static inline bool is_settling(const struct rollout *r)
{
    return is_on_trial(r) && !r->program.stale && !r->rules.each &&
           r->program.state == PROGRAM_RUNS && r->shutdown.signal == 0;
}

#endif
