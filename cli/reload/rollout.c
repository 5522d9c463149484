/* An event updates the state and may make actions due. When none is due, the state alone
 * determines the next one: end the trial, notify the program, install the candidate, or
 * retry what does not match yet. */
#include "cli/reload/rollout.h"

#include <stdio.h>

#include "base/check.h"
#include "base/minmax.h"
#include "cli/reload/rollout_parts.h"

/* ---- reconciling ---- */

static void on_verified(struct rollout *r, const struct rollout_event *event)
{
    if (event->kind == ROLLOUT_MODIFIED && !r->directory.edited) {
        snprintf(r->directory.edit, sizeof(r->directory.edit), "%s", event->why);
    }
    r->directory.edited = event->kind == ROLLOUT_MODIFIED;
}

/* Could another round bring the files closer to what is wanted? It cannot after the
 * program has failed with that version on this host. */
static bool needs_round(const struct rollout *r)
{
    bool lost = r->reading.state == READING_OK && r->verdicts.wanted.state == HOST_RUNS &&
                !matches(r) && r->candidate.state == CANDIDATE_NONE;

    return lost || r->keys.postponed || is_temporary(&r->verdicts.wanted) ||
           is_temporary(&r->verdicts.other) ||
           (r->directory.unsaved && r->trial.phase == PHASE_SETTLED);
}

static bool needs_retry(const struct rollout *r)
{
    return is_started(r) && r->shutdown.signal == 0 &&
           (needs_round(r) || r->directory.edited || r->trial.phase == PHASE_BROKEN);
}

static void retry(struct rollout *r, int64_t now_ms)
{
    if (needs_round(r)) {
        verdicts_retry(r);
    }
    candidate_end_pause(r);
    if (r->directory.edited) {
        request(r, ROLLOUT_VERIFY);
    }
    if (r->directory.unsaved && r->trial.phase == PHASE_SETTLED) {
        r->directory.unsaved = false;
        request(r, ROLLOUT_SAVE);
    }
    if (r->trial.phase == PHASE_BROKEN) {
        trial_begin(r, PHASE_RECOVERY, now_ms);
        program_notify(r, now_ms);
    }
}

/* Depends only on the state, so no path that leads to a difference can omit the retry. */
static void reconcile(struct rollout *r, int64_t now_ms)
{
    int64_t pause_ms =
        i64_max(i64_min(2 * r->retry.pause_ms, ROLLOUT_RETRY_MAX_MS), ROLLOUT_RETRY_MS);

    frozen_note_unread_keys(r);
    if (matches(r) && !r->frozen.outdated) {
        r->reading.behind_ms = 0;
    } else if (r->reading.behind_ms == 0) {
        r->reading.behind_ms = now_ms;
    }
    if (r->trial.phase == PHASE_SETTLED) {
        r->reading.applied_rev = r->reading.read_rev;
    }
    if (!needs_retry(r)) {
        r->retry.at_ms = 0;
        r->retry.pause_ms =
            matches(r) && r->trial.phase == PHASE_SETTLED ? 0 : r->retry.pause_ms;
    } else if (r->retry.at_ms == 0) {
        r->retry.at_ms = now_ms + pause_ms;
    } else if (now_ms >= r->retry.at_ms) {
        r->retry.pause_ms = pause_ms;
        r->retry.at_ms = 0;
        retry(r, now_ms);
    }
}

/* ---- steps ---- */

static void check_invariants(const struct rollout *r)
{
    CHECK(!r->program.stale || is_on_trial(r));
    CHECK(is_started(r) ? r->now.known : r->program.state == PROGRAM_DOWN);
    CHECK(!r->good.known || r->trial.phase == PHASE_IDLE ||
          r->trial.phase == PHASE_TRIAL || r->trial.phase == PHASE_BROKEN);
    CHECK(r->trial.phase != PHASE_BROKEN || r->program.state == PROGRAM_DOWN);
    CHECK(r->trial.phase != PHASE_RECOVERY || r->rules.each);
    CHECK(r->slot.state == SLOT_NONE || is_ready(r));
    CHECK(!r->slot.held || r->trial.phase == PHASE_TRIAL);
    CHECK(!r->verdicts.recheck || is_temporary(&r->verdicts.wanted));
    CHECK(r->due != 0 || !needs_retry(r) || r->retry.at_ms != 0);
}

static void apply(struct rollout *r, const struct rollout_event *event)
{
    switch (event->kind) {
    case ROLLOUT_TICK:
        break;
    case ROLLOUT_FOUND:
    case ROLLOUT_REFRESHED:
        reading_on_found(r, event);
        break;
    case ROLLOUT_UNREADABLE:
    case ROLLOUT_DAMAGED:
    case ROLLOUT_UNREACHABLE:
        reading_on_failure(r, event);
        break;
    case ROLLOUT_STAGED:
        candidate_on_staged(r, event);
        break;
    case ROLLOUT_PASSED:
    case ROLLOUT_REFUSED:
        candidate_on_checked(r, event);
        break;
    case ROLLOUT_ADMITTED:
        slot_move(r, SLOT_GRANTED);
        verdicts_acquit(r, HOST_WAITS);
        break;
    case ROLLOUT_RESUMED:
        if (r->verdicts.wanted.state == HOST_WAITS ||
            r->verdicts.other.state == HOST_WAITS) {
            verdicts_retry(r);
        }
        break;
    case ROLLOUT_UNFIT:
    case ROLLOUT_HALTED:
        candidate_on_rejected(r, event);
        break;
    case ROLLOUT_INSTALLED:
        candidate_on_installed(r, event);
        break;
    case ROLLOUT_MODIFIED:
    case ROLLOUT_INTACT:
        on_verified(r, event);
        break;
    case ROLLOUT_UNSAVED:
        r->directory.unsaved = true;
        break;
    case ROLLOUT_DRAINING:
        program_on_draining(r, event);
        break;
    case ROLLOUT_ENDED:
    case ROLLOUT_UNSTARTABLE:
        program_on_ended(r, event);
        break;
    case ROLLOUT_INTERRUPTED: /* the others wait until this attempt has succeeded */
        verdicts_set_latest(r, &r->now, true, event->why);
        halt_others(r);
        request(r, ROLLOUT_REREAD);
        break;
    case ROLLOUT_SHUTDOWN:
        program_on_shutdown(r, event);
        break;
    }
}

static void decide(struct rollout *r, int64_t now_ms)
{
    exits_expire(r);
    if (may_resume(r) && now_ms >= r->shutdown.resume_ms) {
        r->shutdown.resume_ms = r->shutdown.signal = 0;
    }
    if (r->program.kill_ms != 0 && now_ms >= r->program.kill_ms) {
        r->program.kill_ms = now_ms + r->rules.grace_ms + 1;
        request(r, ROLLOUT_KILL);
    } else if (is_settling(r) && now_ms >= r->program.notified_ms + r->rules.settle_ms) {
        trial_settle(r);
    } else if (r->shutdown.signal == 0 && r->program.stale &&
               r->candidate.state != CANDIDATE_CHECKING_IN_PLACE) {
        program_notify(r, now_ms);
    } else if (r->reading.deferred && !is_on_trial(r)) {
        r->reading.deferred = false;
        request(r, ROLLOUT_REREAD);
    }
    if (r->due == 0 && r->shutdown.signal == 0) {
        candidate_advance(r, now_ms);
    }
    if (r->due == 0) {
        reconcile(r, now_ms);
    }
}

enum rollout_action rollout_step(struct rollout *r, const struct rollout_event *event)
{
    enum rollout_action action = ROLLOUT_WAIT;

    r->step_ms = event->now_ms;
    r->reading.unread = event->unread;
    apply(r, event);
    if (r->due == 0) {
        decide(r, event->now_ms);
    }
    check_invariants(r);
    if (r->due != 0) {
        action = (enum rollout_action)__builtin_ctz(r->due);
        r->due &= ~(1u << action);
    }
    return action;
}

void rollout_abandon(struct rollout *r, const char *why, int code)
{
    trial_move(r, PHASE_BROKEN);
    r->program.stale = r->slot.held = false;
    r->due &= 1u << ROLLOUT_HALT;
    snprintf(r->trial.why, sizeof(r->trial.why), "%s", why);
    request_exit(r, code);
}
