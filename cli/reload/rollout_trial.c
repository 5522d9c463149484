/* The trial of the installed configuration: it settles, is reverted, or leaves the host
 * without a working program. */
#include <stdio.h>

#include "cli/reload/rollout_parts.h"
#include "cli/run/child.h"

/* The program must see `now` and keep running with it. */
void trial_begin(struct rollout *r, enum rollout_phase phase, int64_t now_ms)
{
    r->keys.hold_ms = is_on_trial(r) ? r->keys.hold_ms : now_ms + r->rules.settle_ms;
    trial_move(r, phase);
    r->program.stale = true;
}

/* Nothing new can be started. Without a local copy, kvctl exits. */
void trial_fall_back(struct rollout *r, const struct rollout_event *event)
{
    if (is_started(r)) {
        return;
    }
    if (!r->now.known) {
        request_exit(r, event->code);
        return;
    }
    request(r, ROLLOUT_FALL_BACK);
    trial_begin(r, PHASE_TRIAL, event->now_ms);
}

/* A restart of kvctl may have interrupted the retries of --each. */
static bool is_recovery(const struct rollout *r)
{
    const struct rollout_verdict *wanted = &r->verdicts.wanted;

    return r->trial.phase == PHASE_RECOVERY ||
           (r->rules.each && r->trial.phase == PHASE_TRIAL && !r->good.known &&
            wanted->state == HOST_FAILED &&
            strcmp(r->exits.reverted, wanted->version.content) == 0);
}

/* A halt that this host caused ends in the round in which it finds itself settled. */
void trial_settle(struct rollout *r)
{
    bool recovered = is_recovery(r);

    if (recovered) {
        verdicts_pardon(r);
    }
    if (recovered || (r->rules.slots && !r->slot.held)) {
        request(r, ROLLOUT_REREAD);
    }
    trial_move(r, PHASE_SETTLED);
    r->directory.unsaved = r->slot.held = false;
    frozen_on_settled(r);
    r->now.settled = r->trial.good_proven = true;
    r->good.known = false;
    r->keys.crashes = matches(r) ? 0 : r->keys.crashes;
    request(r, ROLLOUT_SETTLE);
}

static void restore_good(struct rollout *r, int64_t now_ms)
{
    r->now = r->good;
    r->reading.read_rev = r->reading.applied_rev;
    r->good.known = r->directory.edited = r->slot.held = false;
    trial_begin(r, PHASE_FALLBACK, now_ms);
    request(r, ROLLOUT_REVERT);
    request(r, ROLLOUT_VERIFY);
    request(r, ROLLOUT_REREAD); /* its templates may be out of date */
}

/* If the host could not even create a process, the configuration is not to blame. The
 * failure of the assigned files is reported even if a key has changed during its trial.
 */
void trial_revert(struct rollout *r, const struct rollout_event *event)
{
    bool blamed = event->kind != ROLLOUT_UNSTARTABLE || event->code >= CHILD_CANNOT_RUN;

    if (blamed && r->verdicts.wanted.state != HOST_FAILED &&
        same_source(&r->now, &r->verdicts.wanted.version)) {
        r->keys.crashes++;
        verdicts_set(r, &r->verdicts.wanted, &r->now, HOST_FAILED, event->why);
    } else {
        verdicts_condemn(r, &r->now, blamed ? HOST_FAILED : HOST_REFUSED, event->why);
    }
    restore_good(r, event->now_ms);
}

/* A program that has not seen the rejected files is not disturbed. */
void trial_undo_install(struct rollout *r, int64_t now_ms)
{
    restore_good(r, now_ms);
    if (r->trial.undisturbed && (r->rules.each || r->program.state == PROGRAM_RUNS)) {
        trial_move(r, PHASE_SETTLED);
        r->program.stale = false;
    }
}

/* If the fallback does not stay up either, the next start of kvctl may try the new
 * release again. */
void trial_give_up(struct rollout *r, const struct rollout_event *event)
{
    bool exits = !r->rules.each || event->kind == ROLLOUT_UNSTARTABLE;

    if (exits && is_on_trial(r)) {
        verdicts_pardon(r);
    }
    trial_move(r, PHASE_BROKEN);
    r->slot.held = false;
    snprintf(r->trial.why, sizeof(r->trial.why), "%s", event->why);
    if (exits) {
        request_exit(r, event->code);
    }
}
