/* An event updates the state and may make actions due. When none is due, the state alone
 * determines the next one: end the trial, notify the program, install the candidate, or
 * retry what does not match yet. */
#include "cli/reload/rollout.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/reload/rollout_parts.h"
#include "cli/run/child.h"

#define KILLED_BY(number) (128 + (number))
#define SIGNAL_MS         1000 /* for a signal to take effect, if there is no trial */
#define CRASHES_UNPAUSED  2    /* later trials of a failing release wait for a retry */

static void request(struct rollout *r, enum rollout_action action)
{
    r->due |= 1u << action;
}

static void request_exit(struct rollout *r, int code)
{
    r->exit_code = code;
    request(r, ROLLOUT_EXIT);
}

/* ---- verdicts ---- */

/* Does the verdict apply to the candidate? Only a switch asks for another attempt with
 * the same content. */
static bool applies(const struct rollout *r, const struct rollout_verdict *verdict)
{
    return r->now.known && verdict->state != HOST_RUNS &&
           strcmp(verdict->version.content, r->next.content) == 0 &&
           (r->refresh || same_switches(&verdict->version, &r->next));
}

static void set_verdict(struct rollout *r, struct rollout_verdict *verdict,
                        const struct config_version *version, enum host_state state,
                        const char *why)
{
    if (state == HOST_FAILED || verdict->state == HOST_FAILED) {
        request(r, ROLLOUT_REMEMBER);
    }
    r->recheck = r->recheck && verdict != &r->wanted;
    verdict->version = *version;
    verdict->state = state;
    snprintf(verdict->why, sizeof(verdict->why), "%s", why);
}

/* A trial that is resumed before the cluster responds counts as the wanted version. */
static void condemn(struct rollout *r, const struct config_version *version,
                    enum host_state state, const char *why)
{
    bool wanted = r->wanted.version.content[0] == '\0'
                      ? state == HOST_FAILED
                      : same_inputs(version, &r->wanted.version);

    set_verdict(r, wanted ? &r->wanted : &r->other, version, state, why);
}

/* Withdraws the verdicts of one kind on the candidate. */
static void acquit(struct rollout *r, enum host_state state)
{
    struct rollout_verdict *verdicts[] = {&r->wanted, &r->other};

    for (size_t i = 0; i < ARRAY_LEN(verdicts); i++) {
        if (verdicts[i]->state == state && applies(r, verdicts[i])) {
            set_verdict(r, verdicts[i], &verdicts[i]->version, HOST_RUNS, "");
        }
    }
}

/* For a new release, other key values do not renew the pardon. */
static bool was_pardoned(const struct rollout *r, const struct config_version *version)
{
    for (size_t i = 0; i < ARRAY_LEN(r->pardoned); i++) {
        if (strcmp(r->pardoned[i].switches, version->switches) == 0 &&
            (strcmp(r->pardoned[i].content, version->content) == 0 ||
             config_differs(version, &r->now))) {
            return true;
        }
    }
    return false;
}

/* The program failed with the previous configuration too, so the new one may not be to
 * blame. It gets only one more attempt, because it may have caused both failures. */
static void pardon(struct rollout *r)
{
    struct rollout_verdict *verdicts[] = {&r->wanted, &r->other};

    for (size_t i = 0; i < ARRAY_LEN(verdicts); i++) {
        if (verdicts[i]->state == HOST_FAILED &&
            !was_pardoned(r, &verdicts[i]->version)) {
            r->pardoned[i] = inputs_of(&verdicts[i]->version);
            set_verdict(r, verdicts[i], &verdicts[i]->version, HOST_RUNS, "");
        }
    }
}

static void set_failure(struct rollout *r, const struct config_version *version,
                        bool trial, const char *why)
{
    struct rollout_failure failure = {.inputs = inputs_of(version), .trial = trial};

    snprintf(failure.why, sizeof(failure.why), "%s", why); /* why may be the old one */
    r->failure = failure;
}

static void halt_others(struct rollout *r)
{
    if (r->rules.slots) {
        request(r, ROLLOUT_HALT);
    }
}

/* ---- trials ---- */

/* The program must see `now` and keep running with it. */
static void begin_trial(struct rollout *r, enum rollout_phase phase, int64_t now_ms)
{
    r->hold_ms = is_on_trial(r) ? r->hold_ms : now_ms + r->rules.settle_ms;
    r->phase = phase;
    r->stale = true;
}

static void finish(struct rollout *r)
{
    r->candidate = CANDIDATE_NONE;
    r->check = CHECK_OF_STAGED;
    request(r, ROLLOUT_FINISH);
}

/* A halt that this host caused ends in the round in which it finds itself settled. */
static void settle(struct rollout *r)
{
    if (r->phase == PHASE_RECOVERY) {
        pardon(r);
    }
    if (r->phase == PHASE_RECOVERY || (r->rules.slots && !r->holds)) {
        request(r, ROLLOUT_REREAD);
    }
    r->phase = PHASE_SETTLED;
    r->unsaved = r->holds = r->ambiguous = false;
    r->now.settled = r->good_proven = true;
    r->good.known = false;
    r->crashes = matches(r) ? 0 : r->crashes;
    request(r, ROLLOUT_SETTLE);
}

static void restore_good(struct rollout *r, int64_t now_ms)
{
    r->now = r->good;
    r->read_rev = r->applied_rev;
    r->good.known = r->edited = r->holds = false;
    begin_trial(r, PHASE_FALLBACK, now_ms);
    request(r, ROLLOUT_REVERT);
    request(r, ROLLOUT_VERIFY);
    request(r, ROLLOUT_REREAD); /* its templates may be out of date */
}

/* If the host could not even create a process, the configuration is not to blame. The
 * failure of the assigned files is reported even if a key has changed during its trial.
 */
static void revert(struct rollout *r, const struct rollout_event *event)
{
    bool blamed = event->kind != ROLLOUT_UNSTARTABLE || event->code >= CHILD_CANNOT_RUN;

    if (blamed && r->wanted.state != HOST_FAILED &&
        same_source(&r->now, &r->wanted.version)) {
        r->crashes++;
        set_verdict(r, &r->wanted, &r->now, HOST_FAILED, event->why);
    } else {
        condemn(r, &r->now, blamed ? HOST_FAILED : HOST_REFUSED, event->why);
    }
    restore_good(r, event->now_ms);
}

/* Nothing new can be started. Without a local copy, kvctl exits. */
static void fall_back(struct rollout *r, const struct rollout_event *event)
{
    if (is_started(r)) {
        return;
    }
    if (!r->now.known) {
        request_exit(r, event->code);
        return;
    }
    request(r, ROLLOUT_FALL_BACK);
    begin_trial(r, PHASE_TRIAL, event->now_ms);
}

/* ---- candidates ---- */

/* Local edits stay until the inputs change. */
static bool is_installed(const struct rollout *r)
{
    if (r->edited) {
        return r->now.verified && same_inputs(&r->next, &r->now);
    }
    return config_same_files(&r->next, &r->now) ||
           (r->now.verified && strcmp(r->next.content, r->now.content) == 0);
}

/* The candidate has the same files as `now`, so the program is not disturbed. */
static void adopt(struct rollout *r, int64_t now_ms)
{
    acquit(r, HOST_REFUSED);
    acquit(r, HOST_WAITS);
    if (!is_started(r) ||
        (r->phase == PHASE_BROKEN && !same_switches(&r->next, &r->now))) {
        begin_trial(r, PHASE_TRIAL, now_ms);
    }
    if (!r->now.verified || !same_inputs(&r->next, &r->now)) {
        request(r, ROLLOUT_ADOPT);
    }
    r->next.digest = r->now.digest;
    r->next.settled = r->now.settled;
    r->now = r->next;
    r->now.known = r->now.verified = true;
    r->read_rev = is_assigned(r) ? r->now.revision : r->read_rev;
    finish(r);
}

/* A run of --each is not interrupted. And while a new release may replace one on trial,
 * key changes may do so only for a while, and not if the trial has a slot. A candidate
 * that waited here would hide newer ones, so it is dropped and read again after the
 * trial. One that has a slot keeps it. */
static bool defer(struct rollout *r, int64_t now_ms)
{
    bool waits = same_switches(&r->next, &r->now) && (r->holds || now_ms >= r->hold_ms);

    if (!is_on_trial(r) || !(r->rules.each || waits)) {
        return false;
    }
    if (r->candidate != CANDIDATE_ADMITTED) {
        r->deferred = true;
        finish(r);
    }
    return true;
}

/* The candidate is the version that this host should have. */
static void want(struct rollout *r)
{
    if (!same_switches(&r->next, &r->wanted.version)) {
        r->retry_ms = r->pause_ms = 0;
    }
    if (!same_source(&r->next, &r->wanted.version)) {
        r->crashes = 0;
    }
    if (!applies(r, &r->wanted)) {
        set_verdict(r, &r->wanted, &r->next,
                    applies(r, &r->other) ? r->other.state : HOST_RUNS, r->other.why);
    }
    r->wanted.version = r->next; /* a saved verdict lacks the names of the releases */
}

/* With a busy key, refreshes of the running release could keep a trial going whenever an
 * untried assigned version is offered, so the two take turns. */
static bool yield(struct rollout *r)
{
    if (is_assigned(r) || !r->yields || r->wanted.state != HOST_RUNS || matches(r)) {
        return false;
    }
    r->deferred = true;
    finish(r);
    return true;
}

/* Other key values may repair files that have failed, but a busy key must not make the
 * program fail with them again and again. */
static bool must_pause(const struct rollout *r)
{
    return r->crashes >= CRASHES_UNPAUSED && r->wanted.state == HOST_FAILED &&
           r->next.stored[0] != '\0' && same_source(&r->next, &r->wanted.version) &&
           !applies(r, &r->wanted) && strcmp(r->next.content, r->now.content) != 0;
}

static void on_found(struct rollout *r, const struct rollout_event *event)
{
    r->next = *event->version;
    r->refresh = event->kind == ROLLOUT_REFRESHED;
    r->damaged = r->damaged && r->refresh;
    r->retry = !r->refresh && r->wanted.state != HOST_RUNS &&
               same_switches(&r->next, &r->wanted.version);
    r->rollback = event->rollback;
    r->check = CHECK_OF_STAGED;
    if (r->refresh) {
        r->refreshed = r->next;
    }
    if (is_assigned(r)) {
        r->outdated = false;
        r->postponed = must_pause(r);
        if (!r->postponed) {
            want(r);
        }
    }
    if ((is_assigned(r) && r->postponed) || (applies(r, &r->wanted) && !r->recheck) ||
        applies(r, &r->other)) {
        fall_back(r, event);
        finish(r);
    } else if (is_installed(r)) {
        adopt(r, event->now_ms);
    } else if (!yield(r) && !defer(r, event->now_ms)) {
        r->candidate = CANDIDATE_PENDING;
        r->yields = !is_assigned(r);
        request(r, ROLLOUT_STAGE);
    }
    if (is_assigned(r) &&
        (r->reading != READING_FAILED || r->candidate == CANDIDATE_NONE ||
         !same_switches(&r->next, &r->unreadable.version))) {
        r->reading = READING_OK;
    }
}

static void on_unreadable(struct rollout *r, const struct rollout_event *event)
{
    r->damaged = event->kind == ROLLOUT_DAMAGED;
    r->yields = r->outdated = false;
    if (event->kind == ROLLOUT_UNREADABLE) {
        r->reading = READING_FAILED;
        set_verdict(r, &r->unreadable, event->version, HOST_REFUSED, event->why);
    } else if (event->kind == ROLLOUT_UNREACHABLE && r->reading == READING_OK) {
        r->reading = READING_UNREACHABLE;
    }
    fall_back(r, event);
    finish(r);
}

static void on_staged(struct rollout *r, const struct rollout_event *event)
{
    r->next = *event->version;
    r->reading = is_assigned(r) ? READING_OK : r->reading;
    if (is_installed(r)) {
        adopt(r, event->now_ms);
    } else if (r->unread >= CHANGE_POINTER) {
        finish(r);
    } else {
        request(r, ROLLOUT_CHECK);
    }
}

/* A program that has not seen the rejected files is not disturbed. */
static void undo_install(struct rollout *r, int64_t now_ms)
{
    restore_good(r, now_ms);
    if (r->undisturbed && (r->rules.each || r->program == PROGRAM_RUNS)) {
        r->phase = PHASE_SETTLED;
        r->stale = false;
    }
}

/* A check that has rejected the replaced files too says nothing about the candidate. */
static void on_rejected(struct rollout *r, const struct rollout_event *event)
{
    if (r->check == CHECK_IN_PLACE) {
        undo_install(r, event->now_ms);
    } else if (r->candidate != CANDIDATE_PENDING && r->rules.files && r->now.known) {
        request(r, ROLLOUT_VERIFY); /* the installation may have stopped halfway */
    }
    r->reading = is_assigned(r) ? READING_OK : r->reading;
    condemn(r, &r->next, event->kind == ROLLOUT_HALTED ? HOST_WAITS : HOST_REFUSED,
            event->why);
    set_failure(r, &r->next, false, event->why);
    fall_back(r, event);
    request(r, ROLLOUT_REJECT);
    if (event->kind == ROLLOUT_REFUSED && is_started(r) && r->check != CHECK_IN_PLACE) {
        halt_others(r);
    }
    finish(r);
}

static void on_checked(struct rollout *r, const struct rollout_event *event)
{
    bool passed = event->kind == ROLLOUT_PASSED;

    CHECK(r->candidate == CANDIDATE_PENDING);
    if (r->check == CHECK_OF_REPLACED && passed) {
        struct rollout_event refusal = *event;

        refusal.kind = ROLLOUT_REFUSED;
        refusal.why = r->refusal;
        on_rejected(r, &refusal);
    } else if (r->check == CHECK_OF_REPLACED) {
        r->check = CHECK_POSTPONED;
        r->candidate = CANDIDATE_READY;
    } else if (passed) {
        acquit(r, HOST_REFUSED);
        r->candidate = CANDIDATE_READY;
        if (r->check == CHECK_IN_PLACE) {
            finish(r);
        }
    } else if (r->check == CHECK_OF_STAGED && r->rollback && r->now.known) {
        snprintf(r->refusal, sizeof(r->refusal), "%s", event->why);
        r->check = CHECK_OF_REPLACED;
        request(r, ROLLOUT_CHECK);
    } else {
        on_rejected(r, event);
    }
}

static void on_installed(struct rollout *r, const struct rollout_event *event)
{
    /* A host's first configuration has no predecessor to return to. */
    bool cuts_trial = r->good.known || (is_on_trial(r) && !r->now.settled);

    r->ambiguous |= cuts_trial && r->rules.signal != 0 && r->program == PROGRAM_RUNS;
    if (!r->good.known && r->rules.files) {
        r->good = r->now;
    }
    r->now = r->next;
    r->now.verified = true;
    r->now.settled = r->edited = false;
    r->read_rev = is_assigned(r) ? r->now.revision : r->read_rev;
    r->holds = r->candidate == CANDIDATE_ADMITTED && is_started(r);
    r->undisturbed = r->phase == PHASE_SETTLED;
    begin_trial(r, PHASE_TRIAL, event->now_ms);
    if (r->check == CHECK_POSTPONED) {
        r->check = CHECK_IN_PLACE;
        r->candidate = CANDIDATE_PENDING;
        request(r, ROLLOUT_CHECK);
    } else {
        finish(r);
    }
}

static void on_verified(struct rollout *r, const struct rollout_event *event)
{
    if (event->kind == ROLLOUT_MODIFIED && !r->edited) {
        snprintf(r->edit, sizeof(r->edit), "%s", event->why);
    }
    r->edited = event->kind == ROLLOUT_MODIFIED;
}

/* A failure must be attributed to the configuration that caused it. */
static bool must_hold(const struct rollout *r)
{
    return r->program == PROGRAM_DRAINING || (is_on_trial(r) && r->retry);
}

/* The host's pointer has changed, or a revert has overtaken the candidate. In both cases
 * another round follows. */
static bool is_superseded(const struct rollout *r)
{
    return r->unread >= CHANGE_POINTER ||
           (r->wanted.state == HOST_FAILED && applies(r, &r->wanted)) ||
           (r->refresh ? strcmp(r->next.stored, r->now.stored) != 0
                       : !same_inputs(&r->next, &r->wanted.version));
}

/* A host that starts needs no slot, but it honors a halt if it has a local copy. */
static void advance_candidate(struct rollout *r, int64_t now_ms)
{
    bool queues = r->candidate == CANDIDATE_READY && r->rules.slots && r->now.known;

    if (r->candidate != CANDIDATE_READY && r->candidate != CANDIDATE_ADMITTED) {
        return;
    }
    if (is_superseded(r)) {
        finish(r);
    } else if (!must_hold(r) && !defer(r, now_ms)) {
        r->candidate = queues ? CANDIDATE_PENDING : r->candidate;
        request(r, queues ? ROLLOUT_QUEUE : ROLLOUT_INSTALL);
    }
}

/* ---- the program ---- */

static void stop_program(struct rollout *r, int64_t now_ms)
{
    r->kill_ms = now_ms + r->rules.grace_ms;
    request(r, ROLLOUT_STOP);
}

static void on_draining(struct rollout *r, const struct rollout_event *event)
{
    r->program = r->program == PROGRAM_RUNS ? PROGRAM_DRAINING : r->program;
    if (r->kill_ms == 0 && r->shutdown_signal != SIGTERM) {
        stop_program(r, event->now_ms);
    }
}

/* Does this exit of a program on trial speak against its configuration? Exit code 0 does
 * if the program stayed up with the previous one: a start script may hide the real code.
 * Being killed, as by the OOM killer, does if the alternative is known to work. Ctrl-C
 * never does. */
static bool is_failure(const struct rollout *r, int code)
{
    if (r->rules.each) {
        return code != 0;
    }
    if (code == KILLED_BY(SIGKILL) || code == KILLED_BY(SIGTERM)) {
        return r->good_proven;
    }
    return code == 0 ? r->good.settled : code != KILLED_BY(SIGINT);
}

/* If the fallback does not stay up either, the next start of kvctl may try the new
 * release again. */
static void give_up(struct rollout *r, const struct rollout_event *event)
{
    bool exits = !r->rules.each || event->kind == ROLLOUT_UNSTARTABLE;

    if (exits && is_on_trial(r)) {
        pardon(r);
    }
    r->phase = PHASE_BROKEN;
    r->holds = false;
    snprintf(r->why, sizeof(r->why), "%s", event->why);
    if (exits) {
        request_exit(r, event->code);
    }
}

/* A program that is still starting may have no handler for --signal yet. */
static bool died_of_signal(const struct rollout *r, const struct rollout_event *event)
{
    return r->signaled && event->code == KILLED_BY(r->rules.signal) &&
           (is_on_trial(r) || event->now_ms < r->notified_ms + SIGNAL_MS);
}

static void on_ended(struct rollout *r, const struct rollout_event *event)
{
    bool failed = is_on_trial(r) && is_failure(r, event->code);
    bool unexplained = failed && r->ambiguous; /* a new process must show the cause */

    r->ambiguous = false;
    r->program = PROGRAM_DOWN;
    r->kill_ms = 0;
    if (r->shutdown_signal != 0) {
        request_exit(r, r->rules.each ? KILLED_BY(r->shutdown_signal) : event->code);
        return;
    }
    if (r->stale) {
        return;
    }
    if (unexplained || died_of_signal(r, event)) {
        begin_trial(r, is_on_trial(r) ? r->phase : PHASE_TRIAL, event->now_ms);
        return;
    }
    if (r->rules.each && !failed) {
        settle(r);
        return;
    }
    if (failed && (r->holds || r->good.known)) {
        set_failure(r, &r->now, true, event->why);
        halt_others(r);
    }
    if (failed && r->good.known) {
        revert(r, event);
        return;
    }
    if (is_on_trial(r) && event->code == 0 && r->good.known) {
        r->good.known = false; /* a job that never stays up has succeeded with `now` */
        request(r, ROLLOUT_SETTLE);
    }
    give_up(r, event);
}

/* Some programs survive SIGQUIT: a JVM only prints its threads. */
static void on_shutdown(struct rollout *r, const struct rollout_event *event)
{
    bool final = event->code != SIGQUIT || (r->shutdown_signal != 0 && r->resume_ms == 0);

    r->shutdown_signal = event->code;
    r->resume_ms = final ? 0 : event->now_ms + r->rules.grace_ms;
    if (r->program == PROGRAM_DOWN) {
        request_exit(r, KILLED_BY(event->code));
    }
}

static void notify_program(struct rollout *r, int64_t now_ms)
{
    if (r->program == PROGRAM_DOWN ||
        (r->program == PROGRAM_RUNS && r->rules.signal != 0)) {
        r->signaled = r->program == PROGRAM_RUNS;
        request(r, r->signaled ? ROLLOUT_SIGNAL : ROLLOUT_START);
        r->program = PROGRAM_RUNS;
        r->stale = false;
        r->notified_ms = now_ms;
    } else if (r->program == PROGRAM_RUNS) {
        r->program = PROGRAM_STOPPING;
        stop_program(r, now_ms);
    }
}

/* ---- reconciling ---- */

/* Could another round bring the files closer to what is wanted? It cannot after the
 * program has failed with that version on this host. */
static bool needs_round(const struct rollout *r)
{
    bool lost = r->reading == READING_OK && r->wanted.state == HOST_RUNS && !matches(r) &&
                r->candidate == CANDIDATE_NONE;

    return lost || r->postponed || is_temporary(&r->wanted) || is_temporary(&r->other) ||
           (r->unsaved && r->phase == PHASE_SETTLED);
}

static bool needs_retry(const struct rollout *r)
{
    return is_started(r) && r->shutdown_signal == 0 &&
           (needs_round(r) || r->edited || r->phase == PHASE_BROKEN);
}

static void retry_verdicts(struct rollout *r)
{
    request(r, ROLLOUT_REREAD);
    r->recheck = is_temporary(&r->wanted);
    if (is_temporary(&r->other)) {
        r->other.state = HOST_RUNS; /* it is not reported, so it need not be kept */
    }
}

static void retry(struct rollout *r, int64_t now_ms)
{
    if (needs_round(r)) {
        retry_verdicts(r);
    }
    if (r->postponed) {
        r->postponed = false;
        r->crashes = CRASHES_UNPAUSED - 1;
    }
    if (r->edited) {
        request(r, ROLLOUT_VERIFY);
    }
    if (r->unsaved && r->phase == PHASE_SETTLED) {
        r->unsaved = false;
        request(r, ROLLOUT_SAVE);
    }
    if (r->phase == PHASE_BROKEN) {
        begin_trial(r, PHASE_RECOVERY, now_ms);
        notify_program(r, now_ms);
    }
}

/* Depends only on the state, so no path that leads to a difference can omit the retry. */
static void reconcile(struct rollout *r, int64_t now_ms)
{
    int64_t pause_ms =
        i64_max(i64_min(2 * r->pause_ms, ROLLOUT_RETRY_MAX_MS), ROLLOUT_RETRY_MS);

    if (r->holds && r->unread >= CHANGE_KEYS) {
        r->outdated = r->deferred = true; /* keys are not read during such a trial */
    }
    if (matches(r) && !r->outdated) {
        r->behind_ms = 0;
    } else if (r->behind_ms == 0) {
        r->behind_ms = now_ms;
    }
    if (r->phase == PHASE_SETTLED) {
        r->applied_rev = r->read_rev;
    }
    if (!needs_retry(r)) {
        r->retry_ms = 0;
        r->pause_ms = matches(r) && r->phase == PHASE_SETTLED ? 0 : r->pause_ms;
    } else if (r->retry_ms == 0) {
        r->retry_ms = now_ms + pause_ms;
    } else if (now_ms >= r->retry_ms) {
        r->pause_ms = pause_ms;
        r->retry_ms = 0;
        retry(r, now_ms);
    }
}

/* ---- steps ---- */

static void check_invariants(const struct rollout *r)
{
    CHECK(!r->stale || is_on_trial(r));
    CHECK(is_started(r) ? r->now.known : r->program == PROGRAM_DOWN);
    CHECK(!r->good.known || r->phase == PHASE_IDLE || r->phase == PHASE_TRIAL ||
          r->phase == PHASE_BROKEN);
    CHECK(r->phase != PHASE_BROKEN || r->program == PROGRAM_DOWN);
    CHECK(r->phase != PHASE_RECOVERY || r->rules.each);
    CHECK(!r->holds || r->phase == PHASE_TRIAL);
    CHECK(!r->recheck || is_temporary(&r->wanted));
    CHECK(r->due != 0 || !needs_retry(r) || r->retry_ms != 0);
}

static void apply(struct rollout *r, const struct rollout_event *event)
{
    switch (event->kind) {
    case ROLLOUT_TICK:
        break;
    case ROLLOUT_FOUND:
    case ROLLOUT_REFRESHED:
        on_found(r, event);
        break;
    case ROLLOUT_UNREADABLE:
    case ROLLOUT_DAMAGED:
    case ROLLOUT_UNREACHABLE:
        on_unreadable(r, event);
        break;
    case ROLLOUT_STAGED:
        on_staged(r, event);
        break;
    case ROLLOUT_PASSED:
    case ROLLOUT_REFUSED:
        on_checked(r, event);
        break;
    case ROLLOUT_ADMITTED:
        CHECK(r->candidate == CANDIDATE_PENDING);
        acquit(r, HOST_WAITS);
        r->candidate = CANDIDATE_ADMITTED;
        break;
    case ROLLOUT_RESUMED:
        if (r->wanted.state == HOST_WAITS || r->other.state == HOST_WAITS) {
            retry_verdicts(r);
        }
        break;
    case ROLLOUT_UNFIT:
    case ROLLOUT_HALTED:
        on_rejected(r, event);
        break;
    case ROLLOUT_INSTALLED:
        on_installed(r, event);
        break;
    case ROLLOUT_MODIFIED:
    case ROLLOUT_INTACT:
        on_verified(r, event);
        break;
    case ROLLOUT_UNSAVED:
        r->unsaved = true;
        break;
    case ROLLOUT_DRAINING:
        on_draining(r, event);
        break;
    case ROLLOUT_ENDED:
    case ROLLOUT_UNSTARTABLE:
        on_ended(r, event);
        break;
    case ROLLOUT_INTERRUPTED: /* the others wait until this attempt has succeeded */
        set_failure(r, &r->now, true, event->why);
        halt_others(r);
        request(r, ROLLOUT_REREAD);
        break;
    case ROLLOUT_SHUTDOWN:
        on_shutdown(r, event);
        break;
    }
}

static void decide(struct rollout *r, int64_t now_ms)
{
    if (may_resume(r) && now_ms >= r->resume_ms) {
        r->resume_ms = r->shutdown_signal = 0;
    }
    if (r->kill_ms != 0 && now_ms >= r->kill_ms) {
        r->kill_ms = now_ms + r->rules.grace_ms + 1;
        request(r, ROLLOUT_KILL);
    } else if (is_settling(r) && now_ms >= r->notified_ms + r->rules.settle_ms) {
        settle(r);
    } else if (r->shutdown_signal == 0 && r->stale && r->check != CHECK_IN_PLACE) {
        notify_program(r, now_ms);
    } else if (r->deferred && !is_on_trial(r)) {
        r->deferred = false;
        request(r, ROLLOUT_REREAD);
    }
    if (r->due == 0 && r->shutdown_signal == 0) {
        advance_candidate(r, now_ms);
    }
    if (r->due == 0) {
        reconcile(r, now_ms);
    }
}

enum rollout_action rollout_step(struct rollout *r, const struct rollout_event *event)
{
    enum rollout_action action = ROLLOUT_WAIT;

    r->step_ms = event->now_ms;
    r->unread = event->unread;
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
    r->phase = PHASE_BROKEN;
    r->stale = r->holds = false;
    r->due &= 1u << ROLLOUT_HALT;
    snprintf(r->why, sizeof(r->why), "%s", why);
    request_exit(r, code);
}
