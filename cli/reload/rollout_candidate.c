/* The way of a configuration from the read through its check and its slot to the
 * directory. */
#include <stdio.h>

#include "cli/reload/rollout_parts.h"

#define CRASHES_UNPAUSED 2 /* later trials of a failing release wait for a retry */

static void drop(struct rollout *r)
{
    candidate_move(r, CANDIDATE_NONE);
    slot_move(r, SLOT_NONE);
}

static void finish(struct rollout *r)
{
    drop(r);
    request(r, ROLLOUT_FINISH);
}

static bool can_advance(const struct rollout *r)
{
    return is_ready(r) && r->slot.state != SLOT_QUEUED;
}

/* Local edits stay until the inputs change. */
static bool is_installed(const struct rollout *r)
{
    if (r->directory.edited) {
        return r->now.verified && same_inputs(&r->candidate.version, &r->now);
    }
    return config_same_files(&r->candidate.version, &r->now) ||
           (r->now.verified && strcmp(r->candidate.version.content, r->now.content) == 0);
}

/* The candidate has the same files as `now`, so the program is not disturbed. */
static void adopt(struct rollout *r, int64_t now_ms)
{
    verdicts_acquit(r, HOST_REFUSED);
    verdicts_acquit(r, HOST_WAITS);
    if (!is_started(r) || (r->trial.phase == PHASE_BROKEN &&
                           !same_switches(&r->candidate.version, &r->now))) {
        trial_begin(r, PHASE_TRIAL, now_ms);
    }
    if (!r->now.verified || !same_inputs(&r->candidate.version, &r->now)) {
        request(r, ROLLOUT_ADOPT);
    }
    r->candidate.version.digest = r->now.digest;
    r->candidate.version.settled = r->now.settled;
    r->now = r->candidate.version;
    r->now.known = r->now.verified = true;
    r->reading.read_rev = is_assigned(r) ? r->now.revision : r->reading.read_rev;
    finish(r);
}

/* ---- changes that must wait ---- */

/* A run of --each is not interrupted. And while a new release may replace one on trial,
 * key changes may do so only for a while, and not if the trial has a slot. A candidate
 * that waited here would hide newer ones, so it is dropped and read again after the
 * trial. One that has a slot keeps it. */
static bool defer(struct rollout *r, int64_t now_ms)
{
    bool waits = same_switches(&r->candidate.version, &r->now) &&
                 (r->slot.held || now_ms >= r->keys.hold_ms);

    if (!is_on_trial(r) || !(r->rules.each || waits)) {
        return false;
    }
    if (r->slot.state != SLOT_GRANTED) {
        r->reading.deferred = true;
        finish(r);
    }
    return true;
}

/* With a busy key, refreshes of the running release could keep a trial going whenever an
 * untried assigned version is offered, so the two take turns. */
static bool yield(struct rollout *r)
{
    if (is_assigned(r) || !r->keys.yields || r->verdicts.wanted.state != HOST_RUNS ||
        matches(r)) {
        return false;
    }
    r->reading.deferred = true;
    finish(r);
    return true;
}

/* Other key values may repair files that have failed, but a busy key must not make the
 * program fail with them again and again. */
static bool must_pause(const struct rollout *r)
{
    return r->keys.crashes >= CRASHES_UNPAUSED &&
           r->verdicts.wanted.state == HOST_FAILED &&
           r->candidate.version.stored[0] != '\0' &&
           same_source(&r->candidate.version, &r->verdicts.wanted.version) &&
           !verdicts_apply(r, &r->verdicts.wanted) &&
           strcmp(r->candidate.version.content, r->now.content) != 0;
}

void candidate_end_pause(struct rollout *r)
{
    if (r->keys.postponed) {
        r->keys.postponed = false;
        r->keys.crashes = CRASHES_UNPAUSED - 1;
    }
}

/* ---- reading ---- */

static void confirm_reading(struct rollout *r)
{
    if (is_assigned(r)) {
        reading_move(r, READING_OK);
    }
}

void reading_on_found(struct rollout *r, const struct rollout_event *event)
{
    drop(r);
    r->candidate.version = *event->version;
    r->candidate.origin = event->kind == ROLLOUT_REFRESHED ? ORIGIN_REFRESH
                          : event->rollback                ? ORIGIN_ROLLBACK
                                                           : ORIGIN_ASSIGNED;
    r->reading.damaged = r->reading.damaged && is_refresh(r);
    r->candidate.rejected_before =
        !is_refresh(r) && r->verdicts.wanted.state != HOST_RUNS &&
        same_switches(&r->candidate.version, &r->verdicts.wanted.version);
    if (is_refresh(r)) {
        r->keys.refreshed = r->candidate.version;
    }
    if (is_assigned(r)) {
        r->frozen.outdated = false;
        r->keys.postponed = must_pause(r);
        if (!r->keys.postponed) {
            verdicts_want(r);
        }
    }
    if ((is_assigned(r) && r->keys.postponed) ||
        (verdicts_apply(r, &r->verdicts.wanted) && !r->verdicts.recheck) ||
        verdicts_apply(r, &r->verdicts.other)) {
        trial_fall_back(r, event);
        finish(r);
    } else if (is_installed(r)) {
        adopt(r, event->now_ms);
    } else if (!yield(r) && !defer(r, event->now_ms)) {
        candidate_move(r, CANDIDATE_STAGING);
        r->keys.yields = !is_assigned(r);
        request(r, ROLLOUT_STAGE);
    }
    if (r->reading.state != READING_FAILED || r->candidate.state == CANDIDATE_NONE ||
        !same_switches(&r->candidate.version, &r->reading.unreadable.version)) {
        confirm_reading(r);
    }
}

void reading_on_failure(struct rollout *r, const struct rollout_event *event)
{
    r->reading.damaged = event->kind == ROLLOUT_DAMAGED;
    r->keys.yields = r->frozen.outdated = false;
    if (event->kind == ROLLOUT_UNREADABLE) {
        reading_move(r, READING_FAILED);
        verdicts_set(r, &r->reading.unreadable, event->version, HOST_REFUSED, event->why);
    } else if (event->kind == ROLLOUT_UNREACHABLE && r->reading.state == READING_OK) {
        reading_move(r, READING_UNREACHABLE);
    }
    trial_fall_back(r, event);
    finish(r);
}

/* ---- checking ---- */

static void begin_check(struct rollout *r, enum candidate_state state)
{
    candidate_move(r, state);
    request(r, ROLLOUT_CHECK);
}

void candidate_on_staged(struct rollout *r, const struct rollout_event *event)
{
    r->candidate.version = *event->version;
    confirm_reading(r);
    if (is_installed(r)) {
        adopt(r, event->now_ms);
    } else if (r->reading.unread >= CHANGE_POINTER) {
        finish(r);
    } else {
        begin_check(r, CANDIDATE_CHECKING);
    }
}

/* A check that has rejected the replaced files too says nothing about the candidate. */
void candidate_on_rejected(struct rollout *r, const struct rollout_event *event)
{
    if (r->candidate.state == CANDIDATE_CHECKING_IN_PLACE) {
        trial_undo_install(r, event->now_ms);
    } else if (can_advance(r) && r->rules.files && r->now.known) {
        request(r, ROLLOUT_VERIFY); /* the installation may have stopped halfway */
    }
    confirm_reading(r);
    verdicts_condemn(r, &r->candidate.version,
                     event->kind == ROLLOUT_HALTED ? HOST_WAITS : HOST_REFUSED,
                     event->why);
    verdicts_set_latest(r, &r->candidate.version, false, event->why);
    trial_fall_back(r, event);
    request(r, ROLLOUT_REJECT);
    if (event->kind == ROLLOUT_REFUSED && is_started(r) &&
        r->candidate.state != CANDIDATE_CHECKING_IN_PLACE) {
        halt_others(r);
    }
    finish(r);
}

void candidate_on_checked(struct rollout *r, const struct rollout_event *event)
{
    bool passed = event->kind == ROLLOUT_PASSED;

    if (r->candidate.state == CANDIDATE_CHECKING_REPLACED && passed) {
        struct rollout_event refusal = *event;

        refusal.kind = ROLLOUT_REFUSED;
        refusal.why = r->candidate.refusal;
        candidate_on_rejected(r, &refusal);
    } else if (r->candidate.state == CANDIDATE_CHECKING_REPLACED) {
        candidate_move(r, CANDIDATE_READY_UNCHECKED);
    } else if (passed) {
        verdicts_acquit(r, HOST_REFUSED);
        if (r->candidate.state == CANDIDATE_CHECKING_IN_PLACE) {
            finish(r);
        } else {
            candidate_move(r, CANDIDATE_READY);
        }
    } else if (r->candidate.state == CANDIDATE_CHECKING &&
               r->candidate.origin == ORIGIN_ROLLBACK && r->now.known) {
        snprintf(r->candidate.refusal, sizeof(r->candidate.refusal), "%s", event->why);
        begin_check(r, CANDIDATE_CHECKING_REPLACED);
    } else {
        candidate_on_rejected(r, event);
    }
}

/* ---- installing ---- */

/* A failure must be attributed to the configuration that caused it. */
static bool must_hold(const struct rollout *r)
{
    return r->program.state == PROGRAM_DRAINING ||
           (is_on_trial(r) && r->candidate.rejected_before);
}

/* The host's pointer has changed, or a revert has overtaken the candidate. In both cases
 * another round follows. */
static bool is_superseded(const struct rollout *r)
{
    return r->reading.unread >= CHANGE_POINTER ||
           (r->verdicts.wanted.state == HOST_FAILED &&
            verdicts_apply(r, &r->verdicts.wanted)) ||
           (is_refresh(r)
                ? strcmp(r->candidate.version.stored, r->now.stored) != 0
                : !same_inputs(&r->candidate.version, &r->verdicts.wanted.version));
}

/* A host that starts needs no slot, but it honors a halt if it has a local copy. */
void candidate_advance(struct rollout *r, int64_t now_ms)
{
    bool queues = r->slot.state == SLOT_NONE && r->rules.slots && r->now.known;

    if (!can_advance(r)) {
        return;
    }
    if (is_superseded(r)) {
        finish(r);
    } else if (!must_hold(r) && !defer(r, now_ms)) {
        if (queues) {
            slot_move(r, SLOT_QUEUED);
        }
        request(r, queues ? ROLLOUT_QUEUE : ROLLOUT_INSTALL);
    }
}

void candidate_on_installed(struct rollout *r, const struct rollout_event *event)
{
    frozen_before_install(r);
    if (!r->good.known && r->rules.files) {
        r->good = r->now;
    }
    r->now = r->candidate.version;
    r->now.verified = true;
    r->now.settled = r->directory.edited = false;
    r->reading.read_rev = is_assigned(r) ? r->now.revision : r->reading.read_rev;
    r->slot.held = r->slot.state == SLOT_GRANTED && is_started(r);
    slot_move(r, SLOT_NONE);
    r->trial.undisturbed = r->trial.phase == PHASE_SETTLED;
    trial_begin(r, PHASE_TRIAL, event->now_ms);
    if (r->candidate.state == CANDIDATE_READY_UNCHECKED) {
        begin_check(r, CANDIDATE_CHECKING_IN_PLACE);
    } else {
        finish(r);
    }
}
